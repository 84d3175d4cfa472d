package api

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (f *fake) Services(_ context.Context, q ServicesQuery) (ServicesReport, error) {
	service := ServiceState{Service: ipvs.ServiceMarked(ipvs.IPv4, 7), Scheduler: "wlc", Servers: 1, Fault: "x", ConnectionsPerSecond: 7}
	if q.Service != "" {
		service.Destinations = []DestinationState{{Address: netip.MustParseAddrPort("10.9.0.21:80"), State: ServerDown, Reason: "x", Since: time.Unix(1e9, 0).UTC()}}
	}
	return ServicesReport{Node: "d1", Revision: 12, Time: time.Unix(1e9, 0).UTC(), Total: 1, Trouble: 1, Services: []ServiceState{service}}, f.ask("services %+v", q)
}

func TestClientServices(t *testing.T) {
	agent := newFake(t)
	client, _ := serve(t, agent)
	var asked []string
	for _, q := range []ServicesQuery{
		{},
		{Service: "tcp://[2001:db8::1]:80"},
		{Match: "shop & café", Trouble: true, Sort: OrderBytes, Limit: MaxServices},
	} {
		report, err := client.Services(t.Context(), q)
		if err != nil || report.Time.Unix() != 1e9 || report.Services[0].ConnectionsPerSecond != 7 || (len(report.Services[0].Destinations) > 0) != (q.Service != "") {
			t.Errorf("%+v: %+v, %v", q, report, err)
		}
		asked = append(asked, fmt.Sprintf("services %+v", q))
	}
	for _, q := range []ServicesQuery{{Sort: "name"}, {Limit: -1}, {Limit: MaxServices + 1}} {
		if _, err := client.Services(t.Context(), q); KindOf(err) != Malformed {
			t.Errorf("%+v: %v", q, err)
		}
	}
	if diff := cmp.Diff(asked, agent.asked); diff != "" {
		t.Errorf("the queries arrive changed (-want +got)\n%s", diff)
	}
}
