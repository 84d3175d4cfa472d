package traffic

import (
	"encoding/json"
	"io"
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestSharesAddUp: rates always do. Connections do only without sync, which gives each kernel all of them.
func TestSharesAddUp(t *testing.T) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("192.0.2.6:80"))
	node := nodetest.New(func(id, _ string, _ []byte) ([]byte, error) {
		if id == "d3" {
			return nil, io.EOF
		}
		return json.Marshal(Share{Services: []part[ipvs.ServiceKey]{{key, figures{Connections: 5, In: 500, Active: 20}}}})
	})
	for settings, open := range map[string]uint64{"": 20, "sync: {enabled: false}": 38} {
		doc, err := configs.ParseTable([]byte(settings+"\ngroups: {edge: {vips: [192.0.2.6], everywhere: true}}\nservices: [{service: 'tcp://192.0.2.6:80'}]"), "table")
		if err != nil {
			t.Fatal(err)
		}
		table, err := doc.Table()
		if err != nil {
			t.Fatal(err)
		}
		l := load{
			effective: ipvs.Effective{}.WithTable(table), others: askOthers(t.Context(), node, table, nil, 0, Question{}),
			traffic: ipvs.Traffic{key: {Rates: ipvs.Rates{Connections: 2, InBytes: 200}, Destinations: []ipvs.DestinationTraffic{{ActiveConnections: 18}}}},
		}
		got := l.state(table.Service(key))
		if got.ConnectionsPerSecond != 7 || got.IncomingBytesPerSecond != 700 || got.Open != open || !slices.Equal(l.others.unknown, []string{"d3"}) {
			t.Errorf("%q: %+v without %v, want 7 and 700 a second and %d open, without d3", settings, got, l.others.unknown, open)
		}
	}
}

func TestTotalsAreWholeOrMissing(t *testing.T) {
	key, server := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("192.0.2.6:80")), netip.MustParseAddrPort("10.8.0.21:80")
	counted := ofDestination(ipvs.DestinationEntry{Destination: ipvs.Destination{Addr: server}, Stats: ipvs.Stats{Connections: 1, InBytes: 20, OutBytes: 300}})
	for name, tt := range map[string]struct {
		own, third figures
		err        error
		want       api.ServerTotals
	}{
		"all count":          {own: counted, third: counted, want: api.ServerTotals{Known: true, Connections: 3, IncomingBytes: 60, OutgoingBytes: 900}},
		"no totals":          {own: counted, third: figures{Active: 1}},
		"a silent director":  {own: counted, err: io.EOF},
		"not in this kernel": {own: ofDestination(ipvs.DestinationEntry{}), third: counted},
	} {
		node := nodetest.New(func(id, _ string, _ []byte) ([]byte, error) {
			if id == "d3" && tt.err != nil {
				return nil, tt.err
			}
			theirs := map[string]figures{"d2": counted, "d3": tt.third}[id]
			return json.Marshal(Share{Destinations: []part[netip.AddrPort]{{server, theirs}}})
		})
		node.Elect("d1", "d1")
		state := node.Apply(t, "groups: {edge: {vips: [192.0.2.6], everywhere: true}}\nservices: [{service: 'tcp://192.0.2.6:80'}]")
		o := askOthers(t.Context(), node, state.Table(), state.Slots(), 0, Question{Service: &key})
		if got := o.with(key, tt.own, o.destinations[server]).Totals; got != tt.want {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestTotalsOfAnOwnedGroupNeedNoOtherDirector(t *testing.T) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("192.0.2.7:80"))
	node := nodetest.New(func(string, string, []byte) ([]byte, error) { return nil, io.EOF })
	node.Elect("d1", "d1")
	state := node.Apply(t, "groups: {edge: {vips: [192.0.2.6], everywhere: true}, web: {vips: [192.0.2.7]}}\nservices: [{service: 'tcp://192.0.2.7:80'}]")
	o := askOthers(t.Context(), node, state.Table(), state.Slots(), state.Slots().InUse().Groups(), Question{Service: &key})
	own := figures{Totals: api.ServerTotals{Known: true, Connections: 1}}
	if got := o.with(key, own, figures{}); got != own {
		t.Errorf("%+v, want %+v", got, own)
	}
}

func TestGroupWithoutAnOwnerHasNoTotals(t *testing.T) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("192.0.2.7:80"))
	node := nodetest.New(func(string, string, []byte) ([]byte, error) { return json.Marshal(Share{}) })
	node.Elect("d1", "d1")
	state := node.Apply(t, "groups: {web: {vips: [192.0.2.7]}}\nservices: [{service: 'tcp://192.0.2.7:80'}]")
	o := askOthers(t.Context(), node, state.Table(), state.Slots(), 0, Question{Service: &key})
	standby := figures{Totals: api.ServerTotals{Known: true, Connections: 1}}
	if got := o.with(key, standby, figures{}).Totals; got.Known {
		t.Errorf("a standby's counters count as the totals: %+v", got)
	}
}

// withoutQuorum is a node that stays active although no leader exists.
type withoutQuorum struct{ *nodetest.Node }

func (n withoutQuorum) State() cluster.State {
	state := n.Node.State()
	state.Holds, state.Active, state.Leader = true, "d1", ""
	return state
}

func TestDefaultHasNoTotalsWithoutAnActiveDirector(t *testing.T) {
	for service, want := range map[string]bool{"tcp://192.0.2.7:80": true, "tcp://192.0.2.8:80": false, "fwmark://7": false} {
		key := ipvs.ServiceKey{}
		if err := key.UnmarshalText([]byte(service)); err != nil {
			t.Fatal(err)
		}
		node := nodetest.New(func(string, string, []byte) ([]byte, error) {
			counted := api.DestinationState{Totals: api.ServerTotals{Known: true, Connections: 1}}
			return json.Marshal(api.ServicesReport{Services: []api.ServiceState{{Service: key, Destinations: []api.DestinationState{counted}}}})
		})
		node.Elect("d1", "")
		state := node.Apply(t, "groups: {web: {vips: [192.0.2.7]}}\nservices: [{service: '"+service+"'}]")
		for asked, want := range map[peers.Node]bool{node: want, withoutQuorum{node}: true} {
			report, err := Ask(t.Context(), asked, state.Table(), Query{ServicesQuery: api.ServicesQuery{Service: service}})
			if err != nil {
				t.Fatal(err)
			}
			if got := report.Services[0].Destinations[0].Totals; got.Known != want {
				t.Errorf("%T: %s has the totals %+v, want some: %t", asked, service, got, want)
			}
		}
	}
}
