package attach

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestOnlyAnArrivalEndsAFailure(t *testing.T) {
	for name, fail := range map[string]func(*world){
		"a timeout":               func(w *world) { w.denied[vip1] = true; w.pass(timeout + time.Second) },
		"a refusal, cut short":    func(w *world) { w.denied[vip1] = true; w.pass(time.Second) },
		"a wait, cut short":       func(w *world) { w.slow = true; w.pass(2 * settleTime) },
		"a hanging run":           func(w *world) { w.hangs = true; w.pass(2 * settleTime) },
		"an address that is lost": func(w *world) { w.pass(time.Second); w.here[vip1], w.denied[vip1] = false, true; w.pass(time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, vip1, vip2)
			w.own(true)
			fail(w)
			w.own(false)
			w.denied[vip1], w.slow, w.hangs = false, false, false
			w.pass(2 * time.Hour)
			w.want(fault.AttachFailedBefore)

			all := w.claims
			w.claims = all[1:] // its interface is missing for a while
			w.pass(time.Minute)
			w.claims = all
			w.pass(time.Minute)
			w.want(fault.AttachFailedBefore)

			w.own(true)
			w.pass(time.Second)
			w.own(false)
			w.pass(time.Second)
			w.want()
		})
	}
}

func TestWhatIsNoFailure(t *testing.T) {
	for name, tenure := range map[string]func(*world){
		"a moment":             func(w *world) { w.slow = true; w.pass(time.Second); w.own(false) },
		"a late arrival":       func(w *world) { w.slow = true; w.pass(time.Minute); w.slow = false; w.pass(time.Minute) },
		"a VIP that is gone":   func(w *world) { w.denied[vip1] = true; w.pass(time.Hour); w.claims = w.claims[1:] },
		"an outage of the API": func(w *world) { w.pass(time.Second); w.down = true; w.pass(time.Hour); w.down = false },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, vip1, vip2)
			w.own(true)
			tenure(w)
			w.pass(time.Second)
			if got := w.rules.failures(); len(got) > 0 {
				t.Errorf("%v have failed", got)
			}
		})
	}
}

type fixedRole struct{ role.Reader }

func (fixedRole) Changed() <-chan struct{} { return nil }
func (fixedRole) Get() role.Role {
	return role.Role{VIPs: &ingress.Placement{Addresses: []vip.Address{{Prefix: netip.PrefixFrom(vip1, 32)}}}}
}

func TestFailureSurvivesARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := settings()
		cfg.DataDir = t.TempDir()
		// life runs an agent for a second, and reports whether it knows of a failure.
		life := func(owner bool, answer error) bool {
			a := New(cfg, fixedHost{Owner: owner, Held: []netip.Addr{vip1}, HeldCount: 1}, fixedRole{}, nil, slog.New(slog.DiscardHandler))
			a.checker = checkerFunc(func(string, []string) (int, error) { return 1, answer })
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := a.Run(ctx); err != nil {
				t.Fatal(err)
			}
			return slices.ContainsFunc(a.Faults(), func(f fault.Fault) bool { return f.Code == fault.AttachFailedBefore })
		}
		denied := errors.New("exit status 1")
		life(true, denied)
		if !life(false, denied) || !life(false, nil) {
			t.Error("a restart has ended the failure")
		}
		life(true, nil)
		if life(false, denied) {
			t.Error("a restart has brought the failure back")
		}
	})
}
