package status

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
)

var vipA, vipB = netip.MustParseAddr("10.9.0.100"), netip.MustParseAddr("10.9.0.101")

// serve is cast with a table of two VIPs, which all nodes have had for long, and which the first node holds.
func serve(names ...string) view {
	v := cast(names...)
	both := []netip.Addr{vipA, vipB}
	v.vips, v.table = 2, outline{revision: 9, addresses: both, networks: 1}
	v.services = map[string]clients.Services{api.DefaultGroup: {Bare: both}}
	for i := range v.nodes {
		v.nodes[i].AppliedRevision, v.nodes[i].SettledRevision, v.nodes[i].Stage = 9, 9, api.StageRunning
	}
	v.nodes[0].VIPs, v.nodes[0].VIPCount = both, 2
	return v
}

// with changes the reports of some nodes.
func (v view) with(change func(*api.NodeStatus), names ...string) view {
	for i, n := range v.nodes {
		if slices.Contains(names, n.Name) {
			change(&v.nodes[i])
		}
	}
	return v
}

// restarted is a node that has no table yet.
func restarted(stage string) func(*api.NodeStatus) {
	return func(n *api.NodeStatus) {
		n.Stage, n.AppliedRevision, n.SettledRevision, n.Eligible = stage, 0, 0, false
	}
}

func (v view) also(change func(*view)) view { change(&v); return v }

func drained(n *api.NodeStatus) {
	n.Drained, n.Eligible = true, false
	if n.State != api.StateUnreachable {
		n.Faults = append(n.Faults, reply.Fault(fault.Drained, "drained by the operator"))
	}
}

func having(code fault.Code, severity api.Severity, message string) func(*api.NodeStatus) {
	return func(n *api.NodeStatus) {
		f := reply.Fault(code, message)
		if f.Severity, n.Eligible = severity, false; code == fault.VIP || code == fault.Anycast || code == fault.VIPWaits {
			f.Address = vipB
		}
		n.Faults = append(n.Faults, f)
	}
}

func failing(kind, cause string, severity api.Severity) func(*api.NodeStatus) {
	return func(n *api.NodeStatus) {
		n.Track = append(n.Track, api.Tracked{Kind: kind, Name: "x", State: api.TrackedFailing, Cause: cause})
		having(fault.TrackedProcess, severity, cause)(n)
	}
}

func holdingOnly(list ...netip.Addr) func(*api.NodeStatus) {
	return func(n *api.NodeStatus) { n.VIPs, n.VIPCount = list, len(list) }
}

// services gives both VIPs services, of which some are closed.
func services(count, closed int) func(*view) {
	return func(v *view) {
		v.services = map[string]clients.Services{api.DefaultGroup: {Total: count, Closed: clients.Some{Name: "tcp://10.9.0.100:80", Count: closed}}}
	}
}

// inDefault changes the services of the group default.
func inDefault(change func(*clients.Services)) func(*view) {
	return func(v *view) {
		s := v.services[api.DefaultGroup]
		change(&s)
		v.services[api.DefaultGroup] = s
	}
}

func TestJudgement(t *testing.T) {
	const serving, reserve, healthy = api.GroupServing, api.GroupReserve, "lb: d1 has been serving for 4 min"
	three := func() view { return serve("d1", "d2", "d3") }
	pair := func() view { return serve("d1", "d2").paired(cluster.PairState{HearsPeer: true}) }
	alone := func(p cluster.PairState) view { p.Alone = true; return serve("d1", "d2").lose("d2").paired(p) }
	anycast := func(states ...string) view {
		return cast("d1", "d2", "d3").inGroup(states...).also(func(v *view) { v.groups[0].VIPs = []netip.Addr{vipA, vipB} })
	}
	rejected := func(v *view) { v.state.Members[len(v.nodes)-1].Rejection = "different cluster secret" }
	emptied := inDefault(func(s *clients.Services) { s.Empty = clients.Some{Name: "tcp://10.9.0.100:81", Count: 1} })
	byChecks := inDefault(func(s *clients.Services) { s.Dead, s.Closed = s.Closed, clients.Some{} })
	onBackups := inDefault(func(s *clients.Services) { s.OnBackups.Count = 1 })
	ignored := inDefault(func(s *clients.Services) { s.Ignored.Count = 1 })
	onlyB := func(v *view) { v.vips, v.table.addresses = 1, []netip.Addr{vipB} }
	occupied := func(n *api.NodeStatus) { n.OccupiedVIPs = []netip.Addr{vipB} }
	dead := failing("process", "no process haproxy runs", api.Attention)
	passing := func(n *api.NodeStatus) {
		n.Track = append(n.Track, api.Tracked{Kind: "process", State: api.TrackedPassing})
	}
	behind := func(n *api.NodeStatus) { n.AppliedRevision, n.SettledRevision = 7, 7 }
	replica := func(n *api.NodeStatus) {
		n.Primary, n.Eligible, n.Obstacles = api.PrimaryNo, false, []string{"not the primary"}
	}
	voteless := func(n *api.NodeStatus) { n.Eligible, n.Obstacles = false, []string{"not a voter yet"} }
	partly := func(n *api.NodeStatus) { n.Groups[0].Reason = "not allowed" }
	sick := func(n *api.NodeStatus) {
		f := reply.Fault(fault.NoHealthyServer, "all 2 servers fail their checks")
		f.Object = "tcp://10.9.0.100:80"
		n.Faults = append(n.Faults, f)
	}
	deaf := func(n *api.NodeStatus) { n.Signs = []api.Signs{{Group: api.DefaultGroup, Silent: "eth0"}} }
	unstarted := func(n *api.NodeStatus) {
		n.Track = []api.Tracked{{Kind: "exec", OwnerOnly: true, State: api.TrackedUnknown, Cause: "no checker"}}
		n.Signs = []api.Signs{{Group: api.DefaultGroup, Unstarted: "no checker"}}
		having(fault.TrackedUnknown, api.Attention, "no checker")(n)
	}
	other := func(o cluster.OtherDirector) cluster.PairState {
		return cluster.PairState{HearsPeer: true, Others: []cluster.OtherDirector{o}}
	}
	for _, tt := range []struct {
		name string
		view view
		want string // state and service; then one owner, working, current table and standby
		line string // the beginning of the first line
	}{
		{"three directors", three().with(passing, "d1", "d2", "d3"), "ok full; yes yes yes yes", healthy},
		{"a pair", pair(), "ok full; yes yes yes yes", healthy},
		{"a witness", serve("d1", "d2", "w1"), "ok full; yes yes yes yes", healthy},
		{"an empty table", cast("d1", "d2", "d3"), "ok idle; yes yes yes yes", "lb: nothing to serve"},

		// On purpose.
		{"a single director", serve("d1"), "ok full; yes yes yes excused", healthy},
		{"a single director with witnesses", serve("d1", "w1", "w2"), "ok full; yes yes yes excused", healthy},
		{"hold", serve("d1", "d2").also(func(v *view) { v.hold = true }), "ok full; yes yes yes excused", healthy},
		{"replicas", three().with(replica, "d2", "d3"), "ok full; yes yes yes excused", healthy},
		{"all standbys drained", three().with(drained, "d2", "d3"), "ok full; yes yes yes excused", healthy},
		{"all drained", three().with(drained, "d1", "d2", "d3"), "ok full; yes yes yes excused", healthy},
		{"drained and down", three().lose("d3").with(drained, "d3"), "ok full; yes yes excused excused", healthy},
		{"drained, with a dead program", pair().with(dead, "d2").with(drained, "d2"), "ok full; yes yes yes excused", healthy},
		{"drained and behind", three().with(drained, "d3").with(behind, "d3"), "ok full; yes yes excused yes", healthy},
		{"half of a pair drained and down", alone(cluster.PairState{}).with(drained, "d2"), "ok degraded; yes yes excused excused", "lb: d1 serves alone: d2 does not answer"},
		{"vips: []", cast("d1", "d2", "d3").also(services(1, 0)), "ok full; yes yes yes yes", healthy},
		{"another program moves the VIPs", three().with(holdingOnly(), "d1").with(func(n *api.NodeStatus) { n.Fence = "" }, "d1"), "ok full; excused yes yes yes", healthy},
		{"all servers drained", three().also(services(1, 1)), "ok none; yes yes yes yes", "lb: no server takes new connections in tcp://10.9.0.100:80; d1 has been"},
		{"no service has a server", three().also(services(1, 0)).also(emptied), "ok none; yes yes yes yes", "lb: no server in tcp://10.9.0.100:81; d1 has been"},
		{"one service is drained, and the other has no server", three().also(services(2, 1)).also(emptied), "ok none; yes yes yes yes", "lb: no server takes new connections in "},
		{"one service of two has no server", three().also(services(2, 0)).also(emptied), "ok partial; yes yes yes yes", healthy + "; no server in "},

		// Periods of grace.
		{"a standby catches up", pair().with(behind, "d2").with(having(fault.CatchingUp, api.Note, "x"), "d2"), "ok full; yes yes excused excused", healthy},
		{"a standby has not heard the leader yet", pair().with(restarted(api.StageWarming), "d2"), "ok full; yes yes excused excused", healthy},
		{"a drained half has just returned", serve("d1", "d2").paired(cluster.PairState{Alone: true, HearsPeer: true, HeardByPeer: true}).with(drained, "d2").with(restarted(api.StageStarting), "d2"), "ok degraded; yes yes excused excused", "lb: d1 serves alone"},
		{"new standbys have no vote yet", three().with(voteless, "d2", "d3").with(func(n *api.NodeStatus) { n.Stage = api.StageWarming }, "d2"), "ok full; yes yes yes excused", healthy},
		{"a cold standby", pair().with(having(fault.NotSynced, api.Note, "x"), "d2"), "ok full; yes yes yes excused", healthy},
		{"a change on its way", three().also(func(v *view) { v.table.revision = 10 }), "ok full; yes yes excused yes", healthy},
		{"a new VIP", three().with(holdingOnly(vipA), "d1").also(func(v *view) { v.table.fresh = []netip.Addr{vipB} }), "ok full; excused yes yes yes", healthy},
		{"a VIP that a newer table lacks", three().with(holdingOnly(vipA), "d1").with(func(n *api.NodeStatus) { n.AppliedRevision++ }, "d1"), "ok full; excused yes yes yes", healthy},
		{"a new owner", three().with(holdingOnly(vipA), "d1").with(func(n *api.NodeStatus) { n.Serving.Seconds = 0 }, "d1"), "ok full; excused yes yes yes", "lb: d1 serves"},
		{"a young fault of a VIP", three().with(holdingOnly(vipA), "d1").with(having(fault.VIP, api.Note, "x"), "d1"), "ok full; excused yes yes yes", healthy},
		{"a gateway misses a ping", three().with(failing("gateway", "x", api.Note), "d1"), "ok full; yes excused yes yes", healthy},
		{"isolated for a moment", pair().with(having(fault.VIPIsolated, api.Note, "x"), "d1"), "ok none; yes excused yes yes", "lb: on d1, x; d1 has been"},
		{"addresses behind a shut fence", three().with(holdingOnly(vipA, vipB), "d2"), "ok full; yes yes yes yes", healthy},

		// Clients get nothing.
		{"nobody serves", three().headless().with(holdingOnly(), "d1"), "outage none; no no yes yes", "lb: NOBODY SERVES: the nodes are choosing a director"},
		{"the program is dead on all", pair().with(dead, "d1", "d2"), "outage none; yes no yes no", "lb: NOBODY SERVES: d1 has the VIPs, but no process haproxy runs; start it"},
		{"the program is dead on a drained owner", serve("d1").with(dead, "d1").with(drained, "d1"), "outage none; yes no yes excused", "lb: NOBODY SERVES: d1 has the VIPs, but no process"},
		{"a check fails on all", pair().with(failing("http", "http x fails", api.Attention), "d1", "d2"), "outage none; yes no yes no", "lb: NOBODY SERVES: d1 has the VIPs, but http x fails"},
		{"a file is no program", pair().with(failing("file", "no file", api.Attention), "d1", "d2"), "attention full; yes no yes no", healthy + "; 1 fault"},
		{"a dead program beside services", pair().also(services(1, 0)).with(dead, "d1", "d2"), "outage partial; yes no yes no", "lb: OUTAGE: d1 has the VIPs, but no process"},
		{"a failure without a fault", three().with(dead, "d1").with(func(n *api.NodeStatus) { n.Faults = nil }, "d1"), "outage none; yes no yes yes", "lb: NOBODY SERVES: d1 has the VIPs, but no process"},
		{"the owner is isolated", three().with(having(fault.VIPIsolated, api.Attention, "nobody is heard on eth0"), "d1"), "outage none; yes no yes yes", "lb: NOBODY SERVES: d1 has the VIPs, but nobody is heard on eth0"},
		{"the only director hears nothing", serve("d1").with(having(fault.VIPIsolated, api.Attention, "nobody is heard on eth0"), "d1").with(func(n *api.NodeStatus) { n.Eligible, n.GatewayLost = true, true }, "d1"), "outage partial; yes no yes excused", "lb: OUTAGE: d1 has the VIPs, but nobody is heard on eth0"},
		{"one link of the owner is down", three().with(holdingOnly(vipA), "d1").with(having(fault.VIPLink, api.Attention, "eth1 is down"), "d1"), "outage partial; no no yes yes", "lb: NOBODY SERVES 10.9.0.101: d1 cannot take the address (eth1 is down)"},
		{"a VIP that no director may take", three().with(holdingOnly(vipA), "d1").with(having(fault.VIP, api.Attention, "not allowed"), "d1", "d2", "d3"), "outage partial; no yes yes no", "lb: NOBODY SERVES 10.9.0.101: d1 cannot take the address (not allowed)"},
		{"a VIP is missing without a fault", three().with(holdingOnly(vipA), "d1"), "outage partial; no yes yes yes", "lb: NOBODY SERVES 10.9.0.101: d1 is the active director, but lacks"},
		{"a VIP of very many is missing", three().with(holdingOnly(vipA), "d1").also(func(v *view) { v.vips, v.nodes[0].VIPCount = 2000, 1999 }), "outage partial; no yes yes yes", "lb: NOBODY SERVES 1 of the VIPs: "},
		{"the only service has no healthy server", three().also(services(1, 1)).also(byChecks).with(sick, "d1"), "outage none; yes yes yes yes", "lb: NOBODY SERVES: in tcp://10.9.0.100:80, all 2 servers fail their checks"},
		{"the checks are ignored", three().also(services(1, 0)).also(ignored).with(sick, "d1"), "outage partial; yes yes yes yes", "lb: OUTAGE: in tcp://10.9.0.100:80, all 2 servers fail"},
		{"half of a pair is cut off from the servers", alone(cluster.PairState{}).also(services(1, 1)).also(byChecks).with(sick, "d1").with(deaf, "d1"), "outage none; no yes no no", "lb: NOBODY SERVES as far as this node can see: in tcp://10.9.0.100:80"},
		{"a takeover without the checker", alone(cluster.PairState{}).with(unstarted, "d1"), "outage partial; no no no no", "lb: OUTAGE: d1 has the VIPs, but no checker"},
		{"no service has one", three().also(services(3, 3)).also(byChecks).with(sick, "d1"), "outage none; yes yes yes yes", "lb: NOBODY SERVES: no service has enough healthy servers"},

		// Two owners.
		{"two members serve", three().with(func(n *api.NodeStatus) { n.Serving = &api.Serving{Node: "d2"} }, "d2"), "outage partial; no yes yes yes", "lb: TWO OWNERS: d1 and d2 accept packets"},
		{"a drained member without a fence", three().with(holdingOnly(vipA), "d2").with(drained, "d2").with(func(n *api.NodeStatus) { n.Fence = "off" }, "d2"), "outage partial; no yes yes yes", "lb: TWO OWNERS: d1 and d2"},
		{"both halves serve alone", alone(cluster.PairState{PeerAlone: true, PeerServes: true, HearsPeer: true}).with(drained, "d2"), "outage partial; no yes excused no", "lb: TWO OWNERS: d1 and d2"},
		{"a replaced half serves too", serve("d1", "d2").paired(other(cluster.OtherDirector{ID: "old", Name: "d0", Serves: true, Conflict: true, Why: "d0 was replaced"})), "outage partial; no yes yes yes", "lb: TWO OWNERS: d0 and d1 accept packets for the same VIPs (d0 was replaced)"},
		{"a replaced half only runs", serve("d1", "d2").paired(other(cluster.OtherDirector{ID: "old", Name: "d0", Conflict: true})), "attention full; no yes yes yes", healthy + "; 1 fault needs attention"},
		{"a cluster with other VIPs", serve("d1", "d2").paired(other(cluster.OtherDirector{ID: "x", Name: "x", Serves: true})), "ok full; yes yes yes yes", healthy},
		{"a copy of a drained director", three().with(having(fault.Copied, api.Attention, "x"), "d2").with(drained, "d2"), "attention full; no yes yes yes", healthy},

		// A drained member that runs, and cannot be heard.
		{"its connections are rejected", alone(cluster.PairState{}).with(drained, "d2").also(rejected), "attention degraded; no yes no no", "lb: d1 serves alone"},
		{"its heartbeats are rejected", alone(cluster.PairState{RejectsBeacons: true}).with(drained, "d2"), "attention degraded; no yes no no", "lb: d1 serves alone: d2 runs but is rejected"},
		{"one of three is rejected", three().lose("d3").with(drained, "d3").also(rejected), "attention full; yes yes no no", healthy + "; 1 fault"},
		{"it is in another cluster", three().lose("d3").with(drained, "d3").meet("10.9.0.13"), "attention full; no yes no no", healthy + "; 2 faults"},
		{"it serves", serve("d2", "d1").lose("d2").with(drained, "d2").paired(cluster.PairState{PeerServes: true, HearsPeer: true}), "attention full; no no no yes", "lb: d2 serves"},
		{"a stranger is rejected", three().also(func(v *view) { v.state.Rejected = []string{"10.9.0.66: x"} }), "ok full; yes yes yes yes", healthy},

		// Other faults that need attention.
		{"two voters", serve("d1", "d2"), "attention full; yes yes yes no", healthy + "; 1 fault needs attention"},
		{"no standby, and only a note about something else", three().with(having(fault.NoGateway, api.Note, "x"), "d2", "d3"), "attention full; yes yes yes no", healthy},
		{"the standbys stay without a vote", three().with(voteless, "d2", "d3"), "attention full; yes yes yes no", healthy},
		{"a pair with one member", serve("d1").also(func(v *view) { v.state.Pair.Wanted = true }), "attention full; yes yes yes no", healthy + "; 1 fault needs attention"},
		{"the other half does not vote", serve("d1", "d2").also(func(v *view) { v.state.Pair.Wanted, v.state.Members[1].Voter = true, false }), "attention full; yes yes yes no", healthy},
		{"the half that yields after both have recovered", serve("d1").with(func(n *api.NodeStatus) { n.Serving, n.Fence = nil, "shut" }, "d1").
			paired(cluster.PairState{Rival: true, PeerAlone: true, PeerServes: true, HearsPeer: true, HeardByPeer: true, Paths: []cluster.PairPath{{Problem: "x"}}}), "attention degraded; no no yes yes", "lb: d2 serves alone: each director has become a cluster of its own"},
		{"a pair that yields to a stranger", serve("d1", "d2").with(func(n *api.NodeStatus) { n.Serving, n.Fence = nil, "shut" }, "d1").
			paired(other(cluster.OtherDirector{ID: "old", Name: "d0", Serves: true, Conflict: true, Yields: true})), "attention full; no no yes yes", "lb: d0 serves: d1 leaves the VIPs to it"},
		{"the program is dead on the standby", pair().with(dead, "d2"), "attention full; yes yes yes no", healthy + "; 1 fault needs attention"},
		{"a gateway is silent", pair().with(failing("gateway", "x", api.Attention), "d1", "d2"), "attention full; yes no yes no", healthy},
		{"a file beside a working program", pair().with(passing, "d1").with(failing("file", "x", api.Attention), "d1", "d2"), "attention full; yes no yes no", healthy},
		{"an unknown object without a fault", three().with(func(n *api.NodeStatus) { n.Track = []api.Tracked{{State: api.TrackedUnknown}} }, "d1"), "attention full; yes no yes yes", healthy},
		{"a standby is behind", three().with(behind, "d2"), "attention full; yes yes no yes", healthy},
		{"a standby never hears the leader", three().with(restarted(api.StageRunning), "d2"), "attention full; yes yes no yes", healthy},
		{"a drained half that has returned brings no majority", serve("d1", "d2").paired(cluster.PairState{Alone: true, HearsPeer: true, HeardByPeer: true}).with(drained, "d2"), "attention degraded; yes yes yes excused", "lb: d1 serves alone"},
		{"either director may be isolated", pair().with(having(fault.VIPIsolated, api.Attention, "x"), "d1", "d2").with(func(n *api.NodeStatus) { n.Eligible = true }, "d1", "d2"), "attention full; yes no yes yes", healthy + "; 1 fault"},
		{"a witness is behind", serve("d1", "d2", "w1").with(behind, "w1"), "attention full; yes yes no yes", healthy},
		{"this node is behind", serve("d2", "d1", "d3").with(behind, "d1").also(func(v *view) { v.table.revision = 7 }), "attention full; yes yes no yes", "lb: d2 has been"},
		{"a voter is lost", three().lose("d3"), "attention full; yes yes no no", healthy},
		{"one of five is lost", serve("d1", "d2", "d3", "d4", "d5").lose("d5"), "attention full; yes yes no yes", healthy},
		{"no standby, and no reason", three().with(func(n *api.NodeStatus) { n.Eligible = false }, "d2", "d3"), "attention full; yes yes yes no", healthy},
		{"another program has a VIP on the owner", serve("d1").with(holdingOnly(vipA), "d1").with(having(fault.VIP, api.Attention, "x"), "d1").with(occupied, "d1"), "attention full; no yes yes excused", healthy + "; 1 fault"},
		{"and the owner lacks the other", serve("d1").with(holdingOnly(), "d1").with(having(fault.VIP, api.Attention, "x"), "d1").with(occupied, "d1"), "outage partial; no yes yes excused", "lb: NOBODY SERVES 10.9.0.100: "},
		{"another program has the only VIP", three().also(onlyB).with(holdingOnly(), "d1").with(having(fault.VIPWaits, api.Attention, "x"), "d1"), "attention partial; no yes yes yes", "lb: another program has 10.9.0.101; d1 is ready to take over"},
		{"and half of a pair is alone", alone(cluster.PairState{}).also(onlyB).with(holdingOnly(), "d1").with(having(fault.VIPWaits, api.Attention, "x"), "d1"), "attention partial; no yes no no", "lb: another program has 10.9.0.101; d1 is ready to take over"},
		{"another program has a new VIP", three().with(holdingOnly(vipA), "d1").with(having(fault.VIPWaits, api.Attention, "x"), "d1"), "attention partial; no yes yes yes", "lb: another program has 10.9.0.101; d1 has been"},
		{"one service of two has no healthy server", three().also(services(2, 1)).also(byChecks).with(sick, "d1"), "attention partial; yes yes yes yes", "lb: no healthy server in tcp://10.9.0.100:80; d1 has been"},
		{"the backups serve", three().also(services(1, 0)).also(onBackups).with(sick, "d1"), "attention partial; yes yes yes yes", "lb: no healthy server in "},

		// Groups.
		{"one announces", anycast(serving, reserve, reserve), "ok full; yes yes yes yes", "lb: d1 serves group edge"},
		{"only reserves", anycast(reserve, reserve, reserve), "attention degraded; no no yes yes", "lb: only reserves carry group edge"},
		{"reserves with a dead program", anycast(reserve, reserve, reserve).with(dead, "d1", "d2", "d3"), "outage none; no no yes no", "lb: NOBODY SERVES group edge: the program is dead on every director"},
		{"reserves that are replicas", anycast(api.GroupWithdrawn, reserve, reserve).with(passing, "d2", "d3").with(func(n *api.NodeStatus) {
			n.Track = append(n.Track, api.Tracked{Kind: "file", Primary: true, State: api.TrackedFailing})
		}, "d2", "d3"), "outage none; no no yes yes", "lb: NOBODY SERVES group edge: no director that announces it is a working primary"},
		{"a group is left to a stranger", anycast(api.GroupWithdrawn, api.GroupWithdrawn, api.GroupWithdrawn).also(func(v *view) { v.groups[0].ServeOne = true }).
			with(func(n *api.NodeStatus) { n.Serving = nil }, "d1").
			paired(other(cluster.OtherDirector{ID: "old", Name: "d0", Serves: true, Conflict: true, Yields: true})), "attention full; no no yes yes", "lb: d0 serves: d1 leaves the VIPs to it"},
		{"a stranger may announce a group", anycast(api.GroupWithdrawn, api.GroupWithdrawn, api.GroupWithdrawn).
			with(func(n *api.NodeStatus) { n.Serving = nil }, "d1").
			paired(other(cluster.OtherDirector{ID: "old", Name: "d0", Serves: true, Conflict: true, Yields: true})), "attention full; no no yes yes", "lb: d0 serves: d1 leaves the VIPs to it"},
		{"nobody announces", anycast(api.GroupWithdrawn, api.GroupWithdrawn, api.GroupWithdrawn), "outage none; no no yes yes", "lb: NOBODY SERVES group edge: no director announces it"},
		{"one serves a part", anycast(serving, serving, serving).with(partly, "d1"), "ok full; yes yes yes yes", "lb: 3 of 3 directors"},
		{"each serves a part", anycast(serving, serving, serving).with(partly, "d1", "d2", "d3"), "attention partial; no yes yes yes", "lb: 1 fault needs attention; 3 of 3 directors serve group edge"},
		{"an address that nobody can announce", anycast(serving, serving, serving).with(partly, "d1", "d2", "d3").with(having(fault.Anycast, api.Attention, "x"), "d1", "d2", "d3"), "outage partial; no yes yes no", "lb: NOBODY SERVES 10.9.0.101: no director can announce it"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := api.Status{Cluster: "lb", VIPCount: tt.view.vips, Services: tt.view.services[api.DefaultGroup].Total, Nodes: tt.view.nodes}
			tt.view.judge(&s)
			j := s.Judgement
			conditions := []string{j.OneOwner, j.Working, j.CurrentTable, j.Standby}
			if got := fmt.Sprintf("%s %s; %s", j.State, j.Service, strings.Join(conditions, " ")); got != tt.want || !strings.HasPrefix(s.Headline(), tt.line) {
				t.Errorf("got  %s\n     %s\nwant %s\n     %s\nfaults: %v", got, s.Headline(), tt.want, tt.line, s.Faults)
			}
			if ok := j.State == api.JudgedOK; ok != (len(s.NeedsAttention()) == 0) || ok && slices.Contains(conditions, api.ConditionUnmet) || (j.State == api.JudgedOutage) != (s.Outage() != nil) {
				t.Errorf("the judgement %+v does not match the faults %v", j, s.Faults)
			}
			if tt.view.state.Pair.Rival && strings.Contains(fmt.Sprint(s.Faults), " port") {
				t.Errorf("an open port does not join two clusters: %v", s.Faults)
			}
		})
	}
}

func TestAdvice(t *testing.T) {
	track := func(kinds ...string) func(*api.NodeStatus) {
		return func(n *api.NodeStatus) {
			n.Track = []api.Tracked{}
			for _, kind := range kinds {
				n.Track = append(n.Track, api.Tracked{Kind: kind, State: api.TrackedPassing})
			}
		}
	}
	three := func(kinds ...string) view { return serve("d1", "d2", "d3").with(track(kinds...), "d1", "d2", "d3") }
	const unwatched = "10.9.0.100, 10.9.0.101 have neither a service nor a tracked check"
	for name, tt := range map[string]struct {
		view view
		want string // the beginning of the only fault
	}{
		"bare VIPs":           {three(), unwatched},
		"only sync.interface": {three("interface").also(func(v *view) { v.syncInterface = true }), unwatched},
		"a tracked interface": {three("interface"), ""},
		"a tracked program":   {three("process"), ""},
		"services":            {three().also(services(2, 0)), ""},
		"unknown tracks":      {serve("d1", "d2", "d3"), ""},
	} {
		var s api.Status
		tt.view.judge(&s)
		if len(s.Faults) != min(len(tt.want), 1) || tt.want != "" && !strings.HasPrefix(s.Faults[0].Message, tt.want) || s.Judgement.State != api.JudgedOK {
			t.Errorf("%s: %s with %v, want %q", name, s.Judgement.State, s.Faults, tt.want)
		}
	}
}

func TestNodeThatMissesADirectorCannotTellThatNobodyLeads(t *testing.T) {
	for want, v := range map[string]view{
		api.ClientsNotServed: serve("d1", "d2", "d3").headless(),
		api.ClientsUnknown:   serve("d1", "d2", "d3").lose("d3").headless(),
	} {
		var s api.Status
		v.with(holdingOnly(), "d1").judge(&s)
		if s.Default.Clients != want || strings.HasSuffix(s.Faults[0].Impact, uncertain) != (want == api.ClientsUnknown) {
			t.Errorf("%s, want %s: %+v", s.Default.Clients, want, s.Faults)
		}
	}
}
