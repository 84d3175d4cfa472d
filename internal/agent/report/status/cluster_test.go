package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
)

// told is what status says first: which director is serving, and each cause with its remedy.
func told(v view, services int) string {
	s := api.Status{Cluster: "lb", Services: services, Nodes: v.nodes}
	v.services = map[string]clients.Services{api.DefaultGroup: {Total: services}}
	v.judge(&s)
	if s.Judgement.State == api.JudgedAttention { // TestJudgement has the titles
		s.Judgement.Title = ""
	}
	text := s.Headline()
	for _, f := range s.Faults {
		if f.Severity != api.Outage {
			text += fmt.Sprintf("\n%s: %s", f.Severity, f)
		}
	}
	return text
}

// cast makes a view of healthy nodes, as d1 sees it. The first leads and serves; names that begin with w are
// witnesses.
func cast(names ...string) view {
	v := view{node: "d1", state: cluster.State{Leader: names[0], LeaderName: names[0], Active: names[0], ActiveName: names[0]}}
	for i, name := range names {
		witness := strings.HasPrefix(name, "w")
		v.state.Members = append(v.state.Members, cluster.Member{ID: name, Name: name, Voter: true, Witness: witness, Reachable: true, Local: name == "d1"})
		n := api.NodeStatus{Name: name, Role: RoleName(witness), State: api.StateStandby, Eligible: !witness, Fence: "shut"}
		if witness {
			n.State, n.Fence = api.StateWitness, ""
		} else if i == 0 {
			n.State, n.Fence = api.StateActive, "open"
			n.Serving = &api.Serving{Node: name, Seconds: 250, Cause: "succeeded d9, whose lease ended"}
		}
		v.nodes = append(v.nodes, n)
	}
	return v
}

// lose makes nodes unreachable for v.
func (v view) lose(names ...string) view {
	for i := range v.nodes {
		n := &v.nodes[i]
		for _, name := range names {
			if n.Name == name {
				n.State, n.Serving, n.Eligible, n.Obstacles = api.StateUnreachable, nil, false, []string{"cannot be reached"}
				v.state.Members[i].Reachable = false
			}
		}
	}
	return v
}

// suffer gives nodes a fault that keeps them from serving.
func (v view) suffer(f api.Fault, names ...string) view {
	for i := range v.nodes {
		n := &v.nodes[i]
		if strings.Contains(strings.Join(names, " "), n.Name) {
			n.Faults, n.Eligible = append(n.Faults, f), false
			if f.Blocks {
				n.Serving = nil
			}
		}
	}
	return v
}

// meet makes the last lost node a member of another cluster, at that address.
func (v view) meet(ip string) view {
	v.state.OtherClusters = []string{ip}
	for i, m := range v.state.Members {
		if !m.Reachable {
			v.state.Members[i].Address = ip + ":7701"
		}
	}
	return v
}

func (v view) headless() view {
	v.state.Leader, v.state.LeaderName, v.state.Active, v.state.ActiveName = "", "", "", ""
	for i := range v.nodes {
		v.nodes[i].Serving = nil
	}
	return v
}

func (v view) holding() view {
	v.hold, v.state.Holds, v.state.Active, v.state.ActiveName = true, true, v.node, v.node
	return v
}

// raised gives the cluster a level that all nodes but old support.
func (v view) raised(old string) view {
	v.level = 1
	for i, m := range v.state.Members {
		if m.Name != old {
			v.state.Members[i].Level = 1
		}
	}
	return v
}

func TestJudge(t *testing.T) {
	noIPVS := api.Fault{Code: "no-ipvs", Severity: api.Attention, Blocks: true, Message: "the kernel has no IPVS", Remedy: "run modprobe ip_vs"}
	noInterface := api.Fault{Code: string(fault.NoVIPInterface), Severity: api.Attention, Blocks: true, Message: "it has no vip.interface", Remedy: "set it"}
	deadServer := api.Fault{Code: "servers-down", Severity: api.Note, Message: "10.9.0.21:80 is down: timeout"}
	drain := api.Fault{Code: "drained", Severity: api.Note, Message: "drained by the operator"}
	for _, tt := range []struct {
		name     string
		view     view
		services int
		want     string
	}{
		{"all well", cast("d1", "d2", "d3"), 1, "lb: d1 has been serving for 4 min"},
		{"a member went back to an older release", cast("d1", "d2", "d3").raised("d2"), 1, `lb: d1 has been serving for 4 min
attention: d2 runs an older release, which ignores some of the changes: its table may be wrong; upgrade it; the members then compare their tables`},
		{"an empty table is no fault", cast("d1", "d2", "d3"), 0, "lb: nothing to serve: the table is empty; d1 is ready"},
		{"a pair", cast("d1", "d2"), 1, `lb: d1 has been serving for 4 min
attention: not highly available: the two directors are no pair, so losing either host stops the VIPs; set cluster.pair: true on both directors and restart their agents, or add a witness`},
		{"one director", cast("d1"), 1, `lb: d1 has been serving for 4 min
note: not highly available: there is one director; add a second one, and a witness or cluster.pair`},
		{"one of three lost", cast("d1", "d2", "d3").lose("d3"), 1, `lb: d1 has been serving for 4 min
attention: d3: cannot be reached; with 2 of 3 voting nodes left, losing one more stops traffic and blocks changes; start the agent there, or repair the network`},
		{"the leader's port is blocked", func() view {
			v := cast("d2", "d1", "d3").lose("d2")
			v.state.Members[0].Blocked, v.state.Members[0].Address, v.state.Members[0].ID = true, "10.9.0.12:7400", "1b22"
			return v
		}(), 1, `lb: d2 serves: no status report in time, so this is not certain
attention: d2: connections from d1 to 10.9.0.12:7400 are blocked, but the other direction works; on d2, allow incoming TCP and UDP to port 7400
attention: d2: cannot be reached; with 2 of 3 voting nodes left, losing one more stops traffic and blocks changes`},
		{"the own port is blocked", func() view {
			v := cast("d1", "d2", "d3")
			v.gossipPort, v.state.Members[0].Address, v.state.Members[1].BlockedHere, v.state.Members[2].BlockedHere = 7401, "10.9.0.11:7400", true, true
			return v
		}(), 1, `lb: d1 has been serving for 4 min
attention: d1: connections from d2, d3 to 10.9.0.11:7400 are blocked, but the other direction works; on d1, allow incoming TCP and UDP to port 7400 and port 7401`},
		{"the standbys do not reach each other", cast("d1", "d2", "d3").also(func(v *view) { v.state.Apart = [][2]string{{"d2", "d3"}} }), 1, `lb: d1 has been serving for 4 min
attention: d2 and d3 do not reach each other, so the loss of another node may stop traffic; repair the network between them, or open the cluster port; see: ipvs-ha doctor on one of them`},
		{"a dead server is no fault of the director", func() view {
			v := cast("d1", "d2", "d3")
			v.nodes[0].Faults = append(v.nodes[0].Faults, deadServer)
			return v
		}(), 1, `lb: d1 has been serving for 4 min
note: 10.9.0.21:80 is down: timeout`},
		{"drained", cast("d1", "d2", "d3").suffer(drain, "d3"), 1, `lb: d1 has been serving for 4 min
note: d3: drained by the operator`},
		{"drained and down", func() view {
			v := cast("d1", "d2", "d3").lose("d3")
			v.nodes[2].Drained = true
			return v
		}(), 1, `lb: d1 has been serving for 4 min
note: d3: drained by the operator, and cannot be reached; when it is back, and unless ipvs-ha turn has drained it: ipvs-ha undrain d3`},
		{"standbys without ip_vs", cast("d1", "d2", "d3").suffer(noIPVS, "d2", "d3"), 1, `lb: d1 has been serving for 4 min
attention: d2, d3: the kernel has no IPVS; run modprobe ip_vs`},
		{"nobody has ip_vs", cast("d1", "d2", "d3").suffer(noIPVS, "d1", "d2", "d3"), 1, "lb: NOBODY SERVES: d1, d2, d3: the kernel has no IPVS; run modprobe ip_vs"},
		{"the leader's own fault is the reason", cast("d1", "d2", "d3").suffer(noIPVS, "d2", "d3").suffer(noInterface, "d1"), 1, `lb: NOBODY SERVES: on d1, it has no vip.interface; set it
attention: d2, d3: the kernel has no IPVS; run modprobe ip_vs`},
		{"two of three lost", cast("d1", "d2", "d3").lose("d2", "d3").headless(), 1, "lb: NOBODY SERVES as far as this node can see: " +
			"d2, d3 cannot be reached from d1; if they are running, they may be serving without it; start the agent there, or repair the network; when a majority is lost for good, see: ipvs-ha recover --help"},
		{"one of two lost", cast("d1", "d2").lose("d2").headless(), 1, "lb: NOBODY SERVES: " +
			"d2 cannot be reached; without a majority of the 2 voting nodes no director may serve, and changes are refused; start the agent there, or repair the network; when a majority is lost for good, see: ipvs-ha recover --help\n" +
			"attention: not highly available: the two directors are no pair, so losing either host stops the VIPs; set cluster.pair: true on both directors and restart their agents, or add a witness"},
		{"one that holds without a quorum, and without ip_vs", cast("d1", "d2").suffer(noIPVS, "d1").lose("d2").headless().holding(), 1, `lb: NOBODY SERVES: on d1, the kernel has no IPVS; run modprobe ip_vs
attention: d1 serves the VIPs without a quorum (cluster.on_quorum_loss): changes are refused, and the loss of d1 ends service; bring the other director back
attention: d2: cannot be reached; start the agent there, or repair the network
note: not highly available: with two voting nodes the loss of either ends changes and failover; set cluster.pair: true on both directors and restart their agents, or add a witness`},
		{"an election", cast("d1", "d2", "d3").headless(), 1, "lb: NOBODY SERVES: the nodes are choosing a director; check again in a moment"},
		{
			"two cannot write", cast("d1", "d2", "d3").headless().also(func(v *view) { v.state.Members[1].Unwritable, v.state.Members[2].Unwritable = true, true }), 1,
			"lb: NOBODY SERVES: d2, d3: the data directory cannot be written, and an election needs a majority that can store its votes; make room on the disk of the data directory, or repair the disk",
		},
		{
			"the others are rejected", cast("d1", "d2", "d3").lose("d2", "d3").headless().also(func(v *view) { v.state.Members[1].Rejection, v.state.Members[2].Rejection = "x", "x" }), 1,
			"lb: NOBODY SERVES as far as this node can see: d2, d3 cannot be reached from d1; if they are running, they may be serving without it; start the agent there, or repair the network; when a majority is lost for good, see: ipvs-ha recover --help\n" +
				"attention: d2, d3: runs, but d1 rejects it: x; compare cluster.name and cluster.secret_file on both nodes",
		},
		{"witnesses only", cast("w1", "w2", "w3", "d1", "d2").lose("d1", "d2"), 1, "lb: NOBODY SERVES: d1, d2 cannot be reached; start the agent there, or repair the network"},
		{"a witness leads for a moment", cast("w1", "d1", "d2"), 1, "lb: NOBODY SERVES: a director is taking over; check again in a moment"},
		{"not in a cluster", view{node: "d1", state: cluster.State{Waiting: "1 of 3 nodes are reachable"}, nodes: []api.NodeStatus{{Name: "d1", Role: api.RoleDirector, State: api.StateStandby}}}, 0, "lb: NOBODY SERVES as far as this node can see: d1 is not in a cluster yet\nattention: 1 of 3 nodes are reachable"},
		{"recovered elsewhere", cast("d2", "d3", "d1").lose("d3").meet("10.9.0.13"), 1, `lb: d2 has been serving for 4 min
attention: another cluster of the same name runs at 10.9.0.13, and both may serve the VIPs; stop the agents of the cluster that you do not want, run ipvsadm -C there, and delete their data directories
attention: d3: is in another cluster; with 2 of 3 voting nodes left, losing one more stops traffic and blocks changes`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if diff := cmp.Diff(tt.want, told(tt.view, tt.services)); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

// TestPlannedWorkAlarmsNobody: a drained director that is down, and nodes whose addresses are moved by another
// program.
func TestPlannedWorkAlarmsNobody(t *testing.T) {
	down := cast("d1", "d2", "d3").lose("d3")
	down.nodes[2].Drained = true
	worked := cast("d1", "d2", "d3").suffer(api.Fault{Code: "vip-link", Severity: api.Attention, Blocks: true, Message: "x"}, "d3")
	worked.nodes[2].Drained = true
	elsewhere := cast("d1", "d2", "d3").suffer(api.Fault{Code: string(fault.NoVIPInterface), Severity: api.Attention, Blocks: true, Message: "x"}, "d2", "d3")
	elsewhere.nodes[0].Fence = ""
	held := cast("d1", "d2").lose("d2")
	held.hold, held.state.Holds, held.state.Leader, held.state.LeaderName = true, true, "", ""
	for name, c := range map[string]struct {
		view view
		want int
	}{
		"drained and down": {down, 0}, "drained and in pieces": {worked, 0}, "addresses moved by others": {elsewhere, 0},
		"holds without a quorum": {held, 2}, // that, and the lost director
	} {
		var s api.Status
		c.view.judge(&s)
		if got := s.NeedsAttention(); s.Serving == nil || len(got) != c.want {
			t.Errorf("%s: serving %v, attention for %v, want %d", name, s.Serving, got, c.want)
		}
	}
}

// TestABusyLeaderIsNoOutage: the leader answers its peers but does not report its status in time.
func TestABusyLeaderIsNoOutage(t *testing.T) {
	v := cast("d2", "d1", "d3").lose("d2")
	v.state.Members[0].Reachable = true
	if got := told(v, 1); !strings.HasPrefix(got, "lb: d2 serves: no status report in time, so this is not certain\n") {
		t.Error(got)
	}
}

// TestALeaderThatIsHeardIsNoOutage: a firewall passes the datagrams of the lease, but no connection in either direction.
func TestALeaderThatIsHeardIsNoOutage(t *testing.T) {
	for age, want := range map[time.Duration]string{
		100 * time.Millisecond: "lb: d2 serves: no status report in time, so this is not certain\n",
		5 * time.Second:        "lb: NOBODY SERVES",
		-1:                     "lb: NOBODY SERVES",
	} {
		v := cast("d2", "d1", "d3").lose("d2", "d3")
		v.state.LeaderAge = age
		if got := told(v, 1); !strings.HasPrefix(got, want) {
			t.Errorf("%v after the leader's last message: %s", age, got)
		}
	}
}

// TestActiveIsNotTheLeader: the reason for an outage is the fault of the director that should serve, whoever leads.
func TestActiveIsNotTheLeader(t *testing.T) {
	v := cast("d1", "d2", "d3")
	for _, name := range []string{"d1", "d2"} {
		v = v.suffer(api.Fault{Code: "kernel", Severity: api.Attention, Blocks: true, Message: "fault of " + name}, name)
	}
	v.state.Active, v.state.ActiveName = "d2", "d2"
	if got := told(v, 1); !strings.HasPrefix(got, "lb: NOBODY SERVES: on d2, fault of d2\n") {
		t.Error(got)
	}
}
