package why

import (
	"io"
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestCombine(t *testing.T) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("192.0.2.6:80"))
	table, err := ipvs.Document{
		Groups:   ipvs.Groups{{Name: "edge", VIPs: []netip.Addr{key.Addr}, Everywhere: true}},
		Services: []ipvs.Service{{Key: key, Scheduler: "mh"}},
	}.Table()
	if err != nil {
		t.Fatal(err)
	}
	type replies = []peers.Reply[Opinion]
	says := func(node, state string, flows int, codes ...api.CauseCode) peers.Reply[Opinion] {
		s := api.WhyService{Service: key}
		for _, code := range codes {
			s.Causes = append(s.Causes, api.Cause{Code: code, Message: node})
		}
		return peers.Reply[Opinion]{Node: node, Result: Opinion{
			Why: api.Why{Node: node, Services: []api.WhyService{s}}, Flows: []int{flows}, Groups: []api.GroupStatus{{Name: "edge", State: state}},
		}}
	}
	const serving, reserve = api.GroupServing, api.GroupReserve
	quiet := says("d1", serving, 0, api.CauseNoPacket)
	for name, tt := range map[string]struct {
		replies replies
		nodes   []string
		causes  []api.CauseCode
	}{
		"another has the client": {replies{quiet, says("d2", serving, 1)}, []string{"d1", "d2"}, nil},
		"nobody has it":          {replies{quiet, says("d2", serving, 0, api.CauseNoPacket)}, []string{"d1", "d2"}, []api.CauseCode{api.CauseNoPacket}},
		"a silent one may":       {replies{quiet, {Node: "d2", Err: io.EOF}}, []string{"d1"}, nil},
		"one drops packets":      {replies{says("d1", serving, 1), says("d2", serving, 0, api.CauseFirewall)}, []string{"d1", "d2"}, []api.CauseCode{api.CauseFirewall}},
		"an unused reserve":      {replies{says("d1", serving, 1), says("d2", reserve, 0, api.CauseFirewall)}, []string{"d1"}, nil},
		"only reserves":          {replies{says("d1", api.GroupWithdrawn, 0), says("d2", reserve, 1)}, []string{"d2"}, nil},
		"withdrawn":              {replies{says("d1", api.GroupWithdrawn, 1)}, nil, []api.CauseCode{api.CauseNotServed}},
	} {
		why, err := combine(table, api.WhyQuery{Service: &key}, tt.replies)
		if err != nil || len(why.Services) != 1 {
			t.Fatalf("%s: %+v, %v", name, why, err)
		}
		var causes []api.CauseCode
		for _, c := range why.Services[0].Causes {
			causes = append(causes, c.Code)
		}
		silent := slices.ContainsFunc(tt.replies, func(r peers.Reply[Opinion]) bool { return r.Err != nil })
		if !slices.Equal(why.Services[0].Nodes, tt.nodes) || !slices.Equal(causes, tt.causes) || (why.Missing != "") != silent {
			t.Errorf("%s: %+v, want %v from %v", name, why, tt.causes, tt.nodes)
		}
	}
}
