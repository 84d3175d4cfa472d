package status

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// groupVIP returns the address of the group that was added after that many others.
func groupVIP(others int) netip.Addr { return netip.AddrFrom4([4]byte{10, 9, 1, byte(others + 1)}) }

// owning adds a group with one address, which owner serves; "": nobody.
func (v view) owning(name, owner string) view {
	addresses := []netip.Addr{groupVIP(len(v.owned))}
	if v.table.owned == nil {
		v.table.owned = map[string]outline{}
	}
	v.table.owned[name] = outline{revision: 9, addresses: addresses, networks: 1}
	v.owned = append(v.owned, ipvs.Group{Name: name, VIPs: addresses})
	v.state.Groups = append(v.state.Groups, cluster.GroupState{Name: name, Owner: owner, OwnerName: owner})
	for i := range v.nodes {
		n := &v.nodes[i]
		if n.Role == api.RoleDirector && n.State != api.StateUnreachable {
			n.Groups = append(n.Groups, api.GroupStatus{Name: name, State: api.GroupWithdrawn, OneOwner: true, Eligible: true, Share: &api.GroupShare{Fence: "shut"}})
			if n.Name == owner {
				takes(name, addresses[0])(n)
			}
		}
	}
	return v
}

// inShare changes a director's part in a group.
func inShare(group string, change func(*api.GroupStatus)) func(*api.NodeStatus) {
	return func(n *api.NodeStatus) {
		change(&n.Groups[slices.IndexFunc(n.Groups, func(g api.GroupStatus) bool { return g.Name == group })])
	}
}

func takes(group string, a netip.Addr) func(*api.NodeStatus) {
	return func(n *api.NodeStatus) {
		n.VIPs, n.VIPCount = append(slices.Clone(n.VIPs), a), n.VIPCount+1
		inShare(group, func(g *api.GroupStatus) {
			g.State, g.Share = api.GroupServing, &api.GroupShare{Serving: &api.Serving{Node: n.Name, Seconds: 99}, Fence: "open", VIPCount: 1}
		})(n)
	}
}

// deadFor is a tracked program that is dead, and counts for these groups.
func deadFor(groups ...string) func(*api.NodeStatus) {
	return func(n *api.NodeStatus) {
		f := reply.Fault(fault.TrackedProcess, "no process haproxy runs")
		f.Groups = ipvs.GroupNamesOf(groups...)
		n.Track = append(n.Track, api.Tracked{Kind: "process", Name: "haproxy", State: api.TrackedFailing, Cause: f.Message, Groups: f.Groups})
		n.Faults, n.Eligible = append(n.Faults, f), n.Eligible && !f.Concerns(api.DefaultGroup)
		for i, g := range n.Groups {
			n.Groups[i].Eligible = g.Eligible && !f.Concerns(g.Name)
		}
	}
}

func TestJudgementOfGroupsWithOneOwner(t *testing.T) {
	const healthy = "lb: d1 has been serving for 4 min"
	const both = healthy + "; d1 serves group a; d2 serves group b"
	three := func() view { return serve("d1", "d2", "d3") }
	split := func() view { return three().owning("a", "d1").owning("b", "d2") }
	bare := func() view {
		return three().with(holdingOnly(), "d1").also(func(v *view) { v.vips, v.table.addresses, v.services = 0, nil, map[string]clients.Services{} })
	}
	replica := inShare("b", func(g *api.GroupStatus) {
		g.Eligible, g.Share.Primary, g.Share.Obstacles = false, api.PrimaryNo, []string{"not the primary"}
	})
	primary := inShare("b", func(g *api.GroupStatus) { g.Share.Primary = api.PrimaryYes })
	many := func(v view, owners ...string) view {
		for i := range 32 {
			v = v.owning(fmt.Sprintf("g%02d", i), owners[i%len(owners)])
		}
		return v
	}
	waits := func(changed bool) func(*view) {
		return func(v *view) {
			v.table.waiting, v.table.changed = v.owned[0].VIPs, changed
			v.table.owned["a"] = outline{waiting: v.table.waiting}
		}
	}
	apart := func(b cluster.GroupState) view {
		v := serve("d1", "d2").lose("d2").paired(cluster.PairState{Alone: true, HearsPeer: true, HeardByPeer: true}).owning("b", b.Owner)
		b.Name, b.OwnerName = "b", b.Owner
		v.state.Groups[0] = b
		return v
	}
	held := func(n *api.NodeStatus) {
		f := reply.Fault(fault.VIPWaits, "x")
		f.Address, f.Groups = groupVIP(1), ipvs.GroupNamesOf("b")
		n.Faults, n.VIPs, n.VIPCount, n.Groups[1].Share.VIPCount = append(n.Faults, f), nil, 0, 0
	}
	unsure := func(v *view) { v.state.Members[1].Reachable = true }
	for _, tt := range []struct {
		name  string
		view  view
		want  string // state and service; then one owner, working, current table and standby
		lines string // the beginning of each outage, or else of the headline
	}{
		{"each has its owner", split(), "ok full; yes yes yes yes", both},
		{"all VIPs are in groups", bare().owning("a", "d2"), "ok full; yes yes yes yes", "lb: d2 serves group a"},
		{"32 groups", many(bare(), "d1", "d2"), "ok full; yes yes yes yes", "lb: d1 serves 16 groups; d2 serves 16 groups"},
		{"groups need no leader", bare().headless().owning("a", "d2"), "attention full; yes yes yes yes", "lb: d2 serves group a; 1 fault"},
		{"replicas", split().with(primary, "d2").with(replica, "d1", "d3"), "ok full; yes yes yes excused", both},
		{"two primaries", split().with(primary, "d2", "d3").with(replica, "d1"), "attention full; yes yes yes yes", both + "; 1 fault"},
		{"no standby for one group", split().with(deadFor("b"), "d1", "d3"), "attention full; yes yes yes no", both + "; 1 fault"},
		{"no standby, and no reason", split().with(inShare("b", func(g *api.GroupStatus) { g.Eligible = false }), "d1", "d3"), "attention full; yes yes yes no", both},
		{
			"no standby, and a fault of another group", split().with(inShare("b", func(g *api.GroupStatus) { g.Eligible = false }), "d1", "d3").with(deadFor("a"), "d2"),
			"attention full; yes yes yes no", both + "; 2 faults",
		},
		{"the program of another group is dead", split().with(deadFor("a"), "d2"), "attention full; yes yes yes yes", both},
		{"the owner sends no report", three().lose("d2").owning("b", "d2").also(unsure), "attention full; no no no yes", healthy + "; d2 may serve group b"},
		{"each half serves alone", apart(cluster.GroupState{Owner: "d2", Alone: true, PeerServes: true}), "attention degraded; no no no no", "lb: d1 serves alone: "},
		{
			"another program has a group's only VIP", split().with(held, "d2"), "attention partial; no yes yes yes",
			"lb: another program has 10.9.1.2; " + strings.TrimPrefix(healthy, "lb: ") + "; d1 serves group a; d2 is ready to take over group b",
		},
		{"a new group", three().owning("a", "").also(waits(true)), "ok full; excused yes yes excused", healthy},

		{"a dead program", split().with(deadFor("b"), "d1", "d2", "d3"), "outage partial; yes no yes no", "lb: NOBODY SERVES group b: d2 has the VIP, but no process haproxy runs; start it"},
		{"a dead program on a drained owner", split().with(deadFor("b"), "d2").with(drained, "d2"), "outage partial; yes no yes yes", "lb: NOBODY SERVES group b: d2 has the VIP"},
		{"a dead program of the default group", split().with(deadFor("default"), "d1"), "outage partial; yes no yes yes", "lb: NOBODY SERVES group default: d1 has the VIPs"},
		{
			"a dead program of all", split().with(deadFor(), "d1", "d2", "d3"), "outage none; yes no yes no",
			"lb: NOBODY SERVES group default: d1 has\nlb: NOBODY SERVES group a: d1 has\nlb: NOBODY SERVES group b: d2 has",
		},
		{"no primary", three().owning("b", "").with(replica, "d1", "d2", "d3"), "outage partial; no no yes excused", "lb: NOBODY SERVES group b: no director is the primary (d1, d2, d3: not the primary); promote a node"},
		{"the primary is lost", three().lose("d2").owning("b", "").with(replica, "d1", "d3"), "outage partial; no no no no", "lb: NOBODY SERVES group b as far as this node can see: no reachable director is the primary"},
		{"a failover", three().owning("b", ""), "outage partial; no no yes yes", "lb: NOBODY SERVES group b: a director is taking over"},
		{
			"no majority", many(serve("d1", "d2").lose("d2").headless(), ""), "outage none; no no no no",
			"lb: NOBODY SERVES group default: d2 cannot be reached\nlb: NOBODY SERVES group g00 (likewise groups g01, g02, g03 and 28 more): d2 cannot be reached; without a majority",
		},
		{"two owners", split().with(takes("b", groupVIP(1)), "d3"), "outage partial; no yes yes yes", "lb: TWO OWNERS of group b: d2 and d3 accept"},
		{"both halves serve it", apart(cluster.GroupState{Owner: "d1", Alone: true, PeerServes: true}), "outage partial; no yes no no", "lb: TWO OWNERS of group b: d1 and d2"},
		{"the owner lacks its VIP", split().with(holdingOnly(), "d2").with(inShare("b", func(g *api.GroupStatus) { g.Share.VIPCount = 0 }), "d2"), "outage partial; no yes yes yes", "lb: NOBODY SERVES 10.9.1.2: d2 is the owner of group b, but lacks"},
		{"a group waits for a silent director", three().lose("d3").owning("a", "").also(waits(true)), "outage partial; no no no no", "lb: NOBODY SERVES group a: a change of groups waits for d3, which cannot be reached; start the agent there"},
		{"a group has waited too long", three().owning("a", "").also(waits(false)), "outage partial; no no yes excused", "lb: NOBODY SERVES group a: a change of groups waits until"},
		{
			"the only address waits", bare().lose("d3").also(func(v *view) { v.table.waiting = []netip.Addr{groupVIP(7)} }),
			"outage none; no yes no no", "lb: NOBODY SERVES 10.9.1.8: a change of groups waits for d3",
		},
		{
			"an address waits for a director that answers", split().also(func(v *view) {
				v.table.waiting, v.table.changed, v.nodes[0].Faults = []netip.Addr{groupVIP(7)}, true, []api.Fault{waitsFor([]string{"d3"}, "has not confirmed it", v.state)}
			}), "outage partial; no yes yes yes", "lb: NOBODY SERVES 10.9.1.8: a change of groups waits for d3, which has not confirmed it",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := api.Status{Cluster: "lb", VIPCount: tt.view.vips, Nodes: tt.view.nodes}
			tt.view.judge(&s)
			j, lines := s.Judgement, s.Outages()
			if len(lines) == 0 {
				lines = []string{s.Headline()}
			}
			conditions := []string{j.OneOwner, j.Working, j.CurrentTable, j.Standby}
			got := fmt.Sprintf("%s %s; %s", j.State, j.Service, strings.Join(conditions, " "))
			if got != tt.want || !slices.EqualFunc(lines, strings.Split(tt.lines, "\n"), strings.HasPrefix) {
				t.Errorf("got  %s\n%s\nwant %s\n%s\nfaults: %v", got, strings.Join(lines, "\n"), tt.want, tt.lines, s.Faults)
			}
			if ok := j.State == api.JudgedOK; ok != (len(s.NeedsAttention()) == 0) || ok && slices.Contains(conditions, api.ConditionUnmet) {
				t.Errorf("the judgement %+v does not match the faults %v", j, s.Faults)
			}
			for _, g := range s.Groups {
				withdrawn := slices.ContainsFunc(s.Faults, func(f api.Fault) bool { return f.Code == string(fault.GroupWithdrawn) && f.Group == g.Name })
				if j.State != api.JudgedOK && withdrawn != (g.Owner == nil) || !g.OneOwner || g.Name == api.DefaultGroup {
					t.Errorf("%+v does not match the faults %v", g, s.Faults)
				}
			}
		})
	}
}

func TestReplicaCannotSpeakForALeaderWithoutAReport(t *testing.T) {
	replica := func(n *api.NodeStatus) {
		n.Serving = nil
		n.Eligible = false
		n.Primary = api.PrimaryNo
		n.Obstacles = []string{"not the primary"}
	}
	for want, v := range map[string]view{
		api.ClientsUnknown:   cast("d2", "d1", "d3").with(replica, "d1").lose("d2", "d3"),
		api.ClientsNotServed: cast("d1", "d2", "d3").with(replica, "d1", "d3").lose("d2"),
	} {
		v.vips = 1
		s := api.Status{VIPCount: 1}
		if v.judge(&s); s.Default.Clients != want {
			t.Errorf("%+v, want %s; faults: %v", s.Default, want, s.Faults)
		}
	}
}

func parse(t *testing.T, text string) ipvs.Table {
	t.Helper()
	doc, err := configs.ParseTable([]byte(text), "table")
	if err != nil {
		t.Fatal(err)
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestOutlineOfGroups(t *testing.T) {
	before := parse(t, `{vips: [10.0.0.1, 10.0.0.3], groups: {a: {vips: [10.0.0.2]}}, services: []}`)
	after := parse(t, `{vips: [10.0.0.1], groups: {a: {vips: [10.0.0.2, 10.0.0.3, 10.0.0.4]}}, services: [{service: "tcp://10.0.0.2:80", scheduler: rr}]}`)
	v := view{owned: after.Owned(), table: outlineOf(after, before, 1, []netip.Addr{netip.MustParseAddr("10.0.0.4")})}
	v.services = clients.Survey(after, ipvs.Effective{})
	var got []string
	for _, h := range v.holdings() {
		got = append(got, fmt.Sprint(h.group, " ", h.table.addresses, h.table.fresh, h.table.waiting, " ", h.services[h.group].Total))
	}
	if want := []string{"default [10.0.0.1] [] [10.0.0.4] 0", "a [10.0.0.2 10.0.0.3] [10.0.0.3] [10.0.0.4] 1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTracksWithGroups(t *testing.T) {
	track := func(entries ...string) (list []api.Tracked) {
		for _, groups := range entries {
			list = append(list, api.Tracked{Kind: "process", Name: "haproxy", Groups: ipvs.GroupNamesOf(strings.Fields(groups)...)})
		}
		return list
	}
	for _, tt := range []struct {
		own, other []api.Tracked
		want       string
	}{
		{track("a", "b"), track("a b"), ""},
		{track(""), track("a"), ""},
		{track("a"), track("a b"), "does not track process haproxy for group b, as"},
		{track("a"), track(""), "does not track process haproxy for all groups, as"},
	} {
		own := api.NodeStatus{Track: tt.own}
		got := trackFaults(own, []api.NodeStatus{own, {Track: tt.other}})
		if len(got) != min(len(tt.want), 1) || tt.want != "" && !strings.HasPrefix(got[0].Message, tt.want) {
			t.Errorf("%+v: %v", tt, got)
		}
	}
	if got := unknownGroups(track("a default", "wbe"), ipvs.Groups{{Name: "a"}}); len(got) != 1 || !strings.HasSuffix(got[0].Message, ": wbe") {
		t.Errorf("unknown groups: %v", got)
	}
	v := serve("d1").owning("a", "d1").owning("b", "d1").with(func(n *api.NodeStatus) { n.Track = track("a default") }, "d1")
	bare := []netip.Addr{vipA, groupVIP(0), groupVIP(1)}
	v.services = map[string]clients.Services{api.DefaultGroup: {Bare: bare[:1]}, "a": {Bare: bare[1:2]}, "b": {Bare: bare[2:]}}
	if got := v.unwatched(); !slices.Equal(got, bare[2:]) {
		t.Errorf("unwatched: %v", got)
	}
}

func TestDefaultGroupWithNothingToServe(t *testing.T) {
	bare := func() view {
		v := serve("d1", "d2", "d3").with(holdingOnly(), "d1").also(func(v *view) { v.vips, v.table.addresses, v.services = 0, nil, map[string]clients.Services{} })
		return v.owning("a", "d1").owning("b", "d2")
	}
	for _, tt := range []struct {
		name string
		view view
		want []string // the groups of each fault that needs attention
	}{
		{"a dead program", bare().with(deadFor(), "d1", "d2", "d3"), []string{"a", "b"}},
		{"a dead program, and a service outside groups", bare().also(services(1, 0)).with(deadFor(), "d1", "d2", "d3"), []string{"a", "b", "default"}},
		{"no standby", bare().with(func(n *api.NodeStatus) { n.Eligible = false }, "d2", "d3"), nil},
	} {
		var s api.Status
		var got []string
		tt.view.judge(&s)
		for _, f := range s.NeedsAttention() {
			got = append(got, strings.Join(f.Groups.List(), " "))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: the faults count for %q, want %q: %v", tt.name, got, tt.want, s.Faults)
		}
	}
}

func TestAdviceMovesTheGroupOfTheFault(t *testing.T) {
	const transfer = "ipvs-ha transfer NODE"
	for _, tt := range []struct{ group, remedy, want string }{
		{"default", transfer, "ipvs-ha transfer d3"},
		{"b", transfer, "ipvs-ha transfer d3 --group b"},
		{"b", transfer + " --group b", "ipvs-ha transfer d3 --group b"},
	} {
		f := api.Fault{Code: string(fault.StartFailed), Severity: api.Attention, Groups: ipvs.GroupNamesOf(tt.group), Remedy: tt.remedy}
		var s api.Status
		cast("d1", "d2", "d3").suffer(f, "d3").judge(&s)
		if got := s.Faults[0].Remedy; got != tt.want {
			t.Errorf("%q, want %q", got, tt.want)
		}
	}
}
