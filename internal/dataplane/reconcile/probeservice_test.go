package reconcile

import (
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// TestProbeServices checks that the loop owns the services for probes: it adds them with the first
// check that needs them, repairs them, and deletes them with the last one.
func TestProbeServices(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		k := memkernel.New()
		l, stop := runLoop(t, Config{Kernel: k, Interfaces: interfaces{"eth0": 2}, DataDir: dir})
		defer stop()
		d := desired(t, 1)
		set := func(checks string) ipvs.Effective {
			var table ipvs.Table
			if err := table.UnmarshalJSON([]byte(`{"checks":{"path":{"tcp":{},"through":"service"}},"services":[
				{"service":"tcp://10.9.0.1:80","checks":` + checks + `,"destinations":[{"address":"10.8.0.1:80"},{"address":"10.8.0.2:80"}]}]}`)); err != nil {
				t.Fatal(err)
			}
			e := ipvs.Effective{}.WithTable(table)
			d.Table, d.Revision = e.Table(), d.Revision+1
			l.Set(d)
			synctest.Wait()
			checkTable(t, k, e.Table())
			return e
		}
		e := set(`["path"]`)
		if n := e.Table().Len(); n != 3 {
			t.Fatalf("%d services for the kernel, want 3", n)
		}
		for s := range e.Table().Services() {
			if s.Key.FWMark != 0 {
				if err := k.ByHand().DeleteService(t.Context(), s.Key); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := l.Now(t.Context()); err != nil {
			t.Error(err)
		}
		checkTable(t, k, e.Table())
		set(`["tcp"]`)
		if err := l.Now(t.Context()); err != nil {
			t.Error(err)
		}
		if s := l.Status(); len(s.Foreign) != 0 || !s.Converged {
			t.Errorf("status %+v", s)
		}
	})
}
