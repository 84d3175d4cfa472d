package servers

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestNamesAreKeptOnlyIfEveryMemberCan(t *testing.T) {
	if newTeams(t, feature.PreviousLevel).inspector.KeepsNames() {
		t.Error("beside a member of the previous release")
	}
}

func TestTheDrainOfANameTellsOfAColleagues(t *testing.T) {
	c := newTeams(t, feature.Servers)
	if _, err := c.inspector.DrainServer(t.Context(), ipvs.Drain{Address: teamServer(1), By: "bob", Reason: "new disk"}); err != nil {
		t.Fatal(err)
	}

	result, err := c.inspector.DrainServers(t.Context(), ipvs.Drain{Name: "web1", By: "ann"}, machine.Servers{netip.AddrPortFrom(teamServer(1), 0)}, false)
	if err != nil || len(result.Warnings) != 1 || !strings.Contains(result.Warnings[0].Message, "bob (new disk)") {
		t.Errorf("%+v, %v", result.Warnings, err)
	}
}

func TestAnOlderDirectorIsAskedForEachService(t *testing.T) {
	server := netip.AddrPortFrom(teamServer(1), 80)
	query := api.HealthQuery{Services: []ipvs.ServiceKey{ipvs.ServiceMarked(ipvs.IPv4, 1), ipvs.ServiceMarked(ipvs.IPv4, 2)}, Servers: machine.Servers{server}}
	report, err := query.InBatches(healthBatch, func(q api.HealthQuery) (h api.HealthReport, _ error) {
		if q.Service != nil {
			h.Servers = []api.ServerHealth{{Service: *q.Service, Address: server, State: api.ServerUp}, {Service: *q.Service, State: api.ServerDown}}
		}
		return h, nil
	})
	if err != nil || len(report.Servers) != 2 || report.Count.Up != 2 || report.Count.Down != 0 {
		t.Errorf("%+v, %v", report, err)
	}
}
