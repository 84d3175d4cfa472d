package why

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var inWeb = ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("[fd00::101]:80"))

func withWeb(t *testing.T) ipvs.Table {
	t.Helper()
	table, err := ipvs.Document{Groups: ipvs.Groups{{Name: "web", VIPs: []netip.Addr{inWeb.Addr}}}}.Table()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestOwnerAnswersForItsGroup(t *testing.T) {
	table := withWeb(t)
	state := cluster.State{Active: "1", Members: []cluster.Member{{ID: "1"}, {ID: "2"}}, Groups: []cluster.GroupState{{Name: "web", Owner: "2"}}}
	if owner, group := ownerOf(table, state, &inWeb); len(owner) != 1 || owner[0].ID != "2" || group != "web" {
		t.Errorf("asks %v for %q", owner, group)
	}
	says := func(node string, owns ...string) peers.Reply[Opinion] {
		s := api.WhyService{Service: inWeb, Causes: []api.Cause{{Code: api.CauseNoPacket, Message: node}}}
		return peers.Reply[Opinion]{Node: node, Result: Opinion{
			Why: api.Why{Node: node, Services: []api.WhyService{s}}, Flows: []int{0}, Active: node == "d1", Owns: owns, Groups: []api.GroupStatus{{Name: "edge"}},
		}}
	}
	why, err := combine(table, api.WhyQuery{Service: &inWeb}, []peers.Reply[Opinion]{says("d1"), says("d2", "web")})
	if err != nil {
		t.Fatal(err)
	}
	if s := why.Services[0]; !slices.Equal(s.Facts, []string{"fd00::101 is in group web, which is owned by d2"}) || !slices.Equal(s.Causes, []api.Cause{{Code: api.CauseNoPacket, Message: "d2"}}) {
		t.Errorf("with an owner: %+v", s)
	}
	why, _ = combine(table, api.WhyQuery{Service: &inWeb}, []peers.Reply[Opinion]{says("d1", "db")})
	if c := why.Services[0].Causes; len(c) != 1 || c[0].Code != api.CauseNotServed {
		t.Errorf("without: %+v", c)
	}
}

// standbyPath is a standby that owns slot 1.
type standbyPath struct{ faultyPath }

func (standbyPath) Status() vip.Status {
	return vip.Status{Fence: vip.FenceShut, Groups: map[slot.ID]vip.SlotStatus{1: {Owner: true}}}
}

func TestAddressHasTheFenceOfItsGroup(t *testing.T) {
	for id, want := range map[slot.ID]string{1: "d2 has fd00::101, and its fence is open", 2: "it has no lease", slot.Waiting: "is changing groups"} {
		var current role.Current
		current.Set(role.Role{VIPs: &ingress.Placement{Addresses: []vip.Address{{Prefix: netip.PrefixFrom(inWeb.Addr, 128), Slot: id}}}})
		d, f := diagnosis{node: "d2", key: inWeb, table: withWeb(t)}, &findings{alike: map[api.CauseCode]int{}}
		New(Config{Role: &current, Path: standbyPath{}}).examineAddress(t.Context(), &d)
		d.judgeAddress(f)
		for _, c := range f.Causes {
			f.Facts = append(f.Facts, c.Message)
		}
		if len(f.Facts) != 1 || !strings.Contains(f.Facts[0], want) {
			t.Errorf("slot %d: %q, want %q", id, f.Facts, want)
		}
	}
}
