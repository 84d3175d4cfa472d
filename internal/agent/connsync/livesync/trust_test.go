package livesync

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// TestTrustOfPaths: only a stream with probes reports each loss, whether the director is busy or idle.
func TestTrustOfPaths(t *testing.T) {
	for name, c := range map[string]struct {
		iface  string
		sync   ipvs.Sync
		faults []fault.Fault
		down   bool
		want   conns.Trust
	}{
		"stream":        {iface: "lo", want: conns.Watched},
		"multicast":     {iface: "eth0", want: conns.Unwatched},
		"not prompt":    {iface: "lo", sync: ipvs.Sync{NoPrompt: true}, want: conns.Unwatched},
		"other sysctls": {iface: "lo", faults: []fault.Fault{{Code: fault.Sysctl}}, want: conns.Unwatched},
		"no link":       {iface: "eth0", down: true, want: conns.Doubted},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, began := newLab(t, c.iface, c.sync), time.Now()
				l.faults = c.faults
				l.hosts["d2"].down = c.down
				l.start()

				settled := time.Now()
				l.open(10)
				time.Sleep(time.Minute)
				r := l.hosts["d2"].receiver
				if got := r.Trust(settled, "d1"); got != c.want || r.Trust(began, "d1") != conns.Doubted {
					t.Errorf("%v, want %v; since the start: %v", got, c.want, r.Trust(began, "d1"))
				}
			})
		})
	}
}

// TestSignsOfALoss: a Receiver remembers each sign, also after the path has recovered.
func TestSignsOfALoss(t *testing.T) {
	briefly := func(l *lab, broken *bool) {
		l.do(func() { *broken = true })
		for range 30 {
			l.open(1)
			time.Sleep(100 * time.Millisecond)
		}
		l.do(func() { *broken = false })
	}
	for name, sign := range map[string]func(*lab, *host){
		"gap":      func(l *lab, _ *host) { l.Gap() },
		"firewall": func(l *lab, h *host) { briefly(l, &h.firewalled) },
		"no daemon": func(l *lab, h *host) {
			l.do(func() { h.unplugged = true })
			time.Sleep(beat + time.Millisecond)
			l.do(func() { h.unplugged = false })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, "lo", ipvs.Sync{})
				l.start()

				h, before := l.hosts["d2"], time.Now()
				sign(l, h)
				time.Sleep(5 * time.Second)
				if got := h.receiver.Trust(before, "d1"); got != conns.Doubted {
					t.Errorf("since before the sign: %v", got)
				}
				if got := h.receiver.Trust(time.Now().Add(-time.Second), "d1"); got != conns.Watched {
					t.Errorf("afterwards: %v", got)
				}
			})
		})
	}
}

// TestClosedLinkIsASign: the last records of a director that has gone may have reached only some of the others.
func TestClosedLinkIsASign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "lo", ipvs.Sync{})
		l.start()

		h, before := l.hosts["d2"], time.Now()
		l.do(func() { h.down = true })
		h.receiver.mu.Lock()
		_ = h.receiver.callers["d1"].conn.Close()
		h.receiver.mu.Unlock()
		time.Sleep(5 * time.Second)
		if others, gone := h.receiver.Trust(before), h.receiver.Trust(time.Now(), "d1"); others != conns.Doubted || gone != conns.Doubted {
			t.Errorf("the remaining directors: %v; the one without a link: %v", others, gone)
		}
	})
}
