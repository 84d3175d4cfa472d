package director

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// TestDiffer: the loop is told of a new table even if the revision is the same, and of a new
// revision even if the table is the same.
func TestDiffer(t *testing.T) {
	service := ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, 1), Scheduler: "rr"}
	given := reconcile.Desired{Table: ipvs.TableOf(service), Revision: 3, Role: syncd.Standby}
	service.Scheduler = "wrr"
	for _, tt := range []struct {
		name   string
		change func(d *reconcile.Desired)
		want   bool
	}{
		{"nothing", func(*reconcile.Desired) {}, false},
		{"table", func(d *reconcile.Desired) { d.Table = ipvs.TableOf(service) }, true},
		{"revision", func(d *reconcile.Desired) { d.Revision = 4 }, true},
		{"role", func(d *reconcile.Desired) { d.Role = syncd.Active }, true},
	} {
		d := given
		tt.change(&d)
		if got := differ(d, given); got != tt.want {
			t.Errorf("%s: differ returns %t, want %t", tt.name, got, tt.want)
		}
	}
}
