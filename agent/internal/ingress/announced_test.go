package ingress

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/slot"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

// A latePath announces the VIPs of slot 1 when its channel is closed.
type latePath struct {
	None
	announced chan struct{}
}

func (p latePath) Changed() <-chan struct{} { return p.announced }

func (p latePath) Status() vip.Status {
	select {
	case <-p.announced:
		return vip.Status{}
	default:
		return vip.Status{Unannounced: slot.Of(1)}
	}
}

func TestAwaitAnnounced(t *testing.T) {
	for _, c := range []struct {
		id          slot.ID
		late, waits time.Duration
	}{
		{1, time.Second, time.Second},
		{1, time.Hour, maxAnnounceWait},
		{2, time.Second, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, began := latePath{announced: make(chan struct{})}, time.Now()
			defer time.AfterFunc(c.late, func() { close(p.announced) }).Stop()

			AwaitAnnounced(t.Context(), p, slot.Of(c.id))
			if waited := time.Since(began); waited != c.waits {
				t.Errorf("%+v: it has waited for %v", c, waited)
			}
		})
	}
}
