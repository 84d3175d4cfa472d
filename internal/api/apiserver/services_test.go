package apiserver

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (f *fake) Services(_ context.Context, q api.ServicesQuery) (api.ServicesReport, error) {
	service := api.ServiceState{Service: ipvs.ServiceMarked(ipvs.IPv4, 7), Scheduler: "wlc", Servers: 1, Fault: "x", ConnectionsPerSecond: 7}
	if q.Service != "" {
		service.Destinations = []api.DestinationState{{Address: netip.MustParseAddrPort("10.9.0.21:80"), State: api.ServerDown, Reason: "x", Since: time.Unix(1e9, 0).UTC()}}
	}
	return api.ServicesReport{Node: "d1", Revision: 12, Time: time.Unix(1e9, 0).UTC(), Total: 1, Trouble: 1, Services: []api.ServiceState{service}}, f.ask("services %+v", q)
}

func TestClientServices(t *testing.T) {
	agent := newFake(t)
	client, _ := serve(t, agent)
	var asked []string
	for _, q := range []api.ServicesQuery{
		{},
		{Service: "tcp://[2001:db8::1]:80"},
		{Match: "shop & café", Trouble: true, Sort: api.OrderBytes, Limit: api.MaxServices},
	} {
		report, err := client.Services(t.Context(), q)
		if err != nil || report.Time.Unix() != 1e9 || report.Services[0].ConnectionsPerSecond != 7 || (len(report.Services[0].Destinations) > 0) != (q.Service != "") {
			t.Errorf("%+v: %+v, %v", q, report, err)
		}
		asked = append(asked, fmt.Sprintf("services %+v", q))
	}
	for _, q := range []api.ServicesQuery{{Sort: "name"}, {Limit: -1}, {Limit: api.MaxServices + 1}} {
		if _, err := client.Services(t.Context(), q); api.KindOf(err) != api.Malformed {
			t.Errorf("%+v: %v", q, err)
		}
	}
	if diff := cmp.Diff(asked, agent.asked); diff != "" {
		t.Errorf("the queries arrive changed (-want +got)\n%s", diff)
	}
}
