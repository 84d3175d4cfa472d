package ingress

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A latePath gets the VIPs of slot 1 at a certain time, and announces them when its channel is closed.
type latePath struct {
	None
	arrival   time.Time
	announced chan struct{}
}

func (p latePath) Changed() <-chan struct{} { return p.announced }

func (p latePath) Status() vip.Status {
	select {
	case <-p.announced:
		return vip.Status{}
	default:
		return vip.Status{Unannounced: slot.Set(0).With(1, !time.Now().Before(p.arrival))}
	}
}

func TestProveAnnounced(t *testing.T) {
	const proofTime = 100 * time.Millisecond
	for _, c := range []struct {
		id                 slot.ID
		arrives, announces time.Duration
		proofs             []time.Duration
	}{
		{1, 0, time.Second, []time.Duration{time.Second}},
		{1, 0, time.Hour, []time.Duration{maxAnnounceWait}},
		{2, 0, time.Second, []time.Duration{0}},
		{1, proofTime / 2, time.Second, []time.Duration{0, time.Second}},
		{1, proofTime / 2, time.Hour, []time.Duration{0, maxAnnounceWait}},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			p := latePath{arrival: began.Add(c.arrives), announced: make(chan struct{})}
			defer time.AfterFunc(c.announces, func() { close(p.announced) }).Stop()

			var proofs []time.Duration
			err := ProveAnnounced(t.Context(), p, slot.Of(c.id), func() error {
				proofs = append(proofs, time.Since(began))
				time.Sleep(proofTime)
				return nil
			})
			if err != nil || !slices.Equal(proofs, c.proofs) {
				t.Errorf("%+v: %v, with proofs after %v", c, err, proofs)
			}
		})
	}
}
