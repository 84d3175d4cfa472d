package reconcile

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// fakeRules note how many services the kernel has at each call.
type fakeRules struct {
	noRules
	kernel         *memkernel.Kernel
	due            notify.Ping
	calls          []string
	refused, unfit []fault.Fault
}

func (r *fakeRules) note(call string) {
	have, _ := r.kernel.ByHand().Table(context.Background())
	r.calls = slices.Compact(append(r.calls, fmt.Sprint(call, " with ", have.Len())))
}

func (r *fakeRules) Extend(t ipvs.Table, _ ipvs.Timeouts) { r.note(fmt.Sprint("extend to ", t.Len())) }
func (r *fakeRules) Trim()                                { r.note("trim") }
func (r *fakeRules) Due() <-chan struct{}                 { return r.due }
func (r *fakeRules) Check() (int, bool)                   { return 1, true }
func (r *fakeRules) Faults() (_, _, _ []fault.Fault)      { return r.refused, r.unfit, nil }

func TestRules(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRules{kernel: memkernel.New(), due: notify.NewPing()}
		l, stop := runLoop(t, Config{Kernel: r.kernel, Interfaces: interfaces{"eth0": 2}, Rules: r, DataDir: dir})
		defer stop()
		const service = "tcp://10.9.0.1:80,rr,10.8.0.1"
		set := func(revision uint64, services ...string) error {
			d := desired(t, revision, services...)
			d.Written, r.calls = d.Table, nil
			l.Set(d)
			synctest.Wait()
			return l.WaitApplied(t.Context(), revision, parseService(t, service).Key)
		}
		if err := set(1, service); err != nil || r.calls[0] != "extend to 1 with 0" || slices.Contains(r.calls, "trim with 0") {
			t.Errorf("a new service: %v, %q", err, r.calls)
		}
		if err := set(2); err != nil || !slices.Equal(r.calls, []string{"extend to 0 with 1", "trim with 0"}) {
			t.Errorf("a deleted service: %v, %q", err, r.calls)
		}

		broken := []fault.Fault{{Code: fault.NATRules, Subject: fault.Subject{Service: parseService(t, service).Key}}}
		r.refused = broken
		if err := set(3, service); err == nil || l.Status().AppliedRevision != 2 {
			t.Errorf("without its rules: %v, revision %d", err, l.Status().AppliedRevision)
		}
		r.refused, r.unfit = nil, broken
		r.due.Send()
		synctest.Wait()
		if s := l.Status(); s.AppliedRevision != 3 || s.ErrorCount != 1 || s.DriftRepaired != 1 {
			t.Errorf("repaired, but unfit: %+v", s)
		}
	})
}
