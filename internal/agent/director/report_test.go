package director

import (
	"encoding/json"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestNoInterfaceForVIPs checks that a director without vip.interface reports an error. The
// error makes it unfit only if the table lists VIPs. The addresses of services alone may be
// managed by another program.
func TestNoInterfaceForVIPs(t *testing.T) {
	for _, c := range []struct {
		name, table string
		says, unfit bool
	}{
		{"listed", `{"vips":[{"address":"10.9.0.100/32"}],"services":[]}`, true, true},
		{"found", `{"services":[{"service":"tcp://10.9.0.100:80"}]}`, true, false},
		{"none", `{"vips":[],"services":[{"service":"tcp://10.9.0.100:80"}]}`, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var document ipvs.Document
			if err := json.Unmarshal([]byte(c.table), &document); err != nil {
				t.Fatal(err)
			}
			table, err := document.Table()
			if err != nil {
				t.Fatal(err)
			}
			d := &Director{path: ingress.None{Unconfigured: true}}
			m := d.path.Place(table, nil)
			var status api.NodeStatus
			d.vipStatus(&status, m, nil)
			const want = "this node's configuration has no vip.interface: it takes none of the table's 1 virtual addresses"
			if says := len(status.Errors) == 1 && status.Errors[0].Message == want; says != c.says || !says && len(status.Errors) > 0 {
				t.Errorf("status says %v", status.Errors)
			}
			if m.Unfit && len(m.Refused) > 0 != c.unfit {
				t.Errorf("unfit: %t, because of %v", m.Unfit, m.Refused)
			}
		})
	}
}
