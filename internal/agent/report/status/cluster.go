package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A view is the cluster as one node sees it.
type view struct {
	node  string // name of this node
	hold  bool   // this node has cluster.on_quorum_loss: hold
	state cluster.State
	level int              // of the replicated state
	nodes []api.NodeStatus // of state.Members, in the same order

	gossipPort int // the same on all nodes; 0: none

	groups ipvs.Groups // the table's anycast groups
	owned  ipvs.Groups // those with one owner
	group  string      // the only one of them, or the default group, that this view has; see holdings. "": all
	vacant bool        // the groups with one owner have all addresses and services; holdings sets it
	vips   int         // of table.addresses
	table  outline
	// services has those of each group, by its name.
	services map[string]clients.Services

	syncInterface bool // this node has sync.interface

	// drained says for how long each drained director has been that, at least.
	drained map[string]time.Duration
	// forming is the result of formation.note.
	forming bool
}

// reported returns the serving director, or nil, and the faults that the members report or that their silence shows.
// Nodes with the same fault share one entry. If no director is serving, the reason is an outage.
func (v view) reported() (*api.Serving, []api.Fault) {
	serving := v.serving()
	var list []api.Fault
	if serving == nil && v.undecided() {
		list = append(list, v.leaderless()...)
	}
	list = append(list, v.primaryFaults(serving)...)
	list = append(list, v.blockedPorts()...)
	list = append(list, v.apartNodes()...)
	list = append(list, v.clusterFaults()...)
	for i, n := range v.nodes {
		for _, f := range v.faultsOf(i, serving) {
			f.Nodes = []string{n.Name}
			if fault.Code(f.Code).Rule().Shared {
				f.Nodes = nil
			}
			if f.Code == string(fault.Unreachable) && len(list) > 0 && list[0].Severity == api.Outage && slices.Contains(list[0].Nodes, n.Name) && !v.hasUnnamedCause(i) {
				continue // the outage already names it
			}
			list = join(list, f)
		}
	}
	list = v.blameAddress(list)
	v.calm(list)
	if v.onlyGroups() { // they need no active director
		for i := range list {
			if list[i].Severity == api.Outage {
				list[i].Severity = api.Attention
			}
		}
	} else if serving == nil && (len(list) == 0 || list[0].Severity != api.Outage) {
		list = v.blame(list)
	}
	return serving, list
}

// undecided reports whether the voters cannot choose an owner now. A group needs a majority, but no leader.
func (v view) undecided() bool {
	voters, missing := v.quorum()
	return v.state.Active == "" && (!v.named() || v.state.Waiting != "" || v.state.Pair.Peer == "" && 2*len(missing) >= voters)
}

// join adds f to list. If list contains the same fault for another node, join adds the node to that entry.
func join(list []api.Fault, f api.Fault) []api.Fault {
	for i, o := range list {
		if o.Code == f.Code && o.Severity == f.Severity && o.Object == f.Object && o.Message == f.Message && o.Remedy == f.Remedy && o.Groups == f.Groups {
			list[i].Nodes = append(o.Nodes, f.Nodes...)
			list[i].Planned = o.Planned && f.Planned
			list[i].Blocks = o.Blocks || f.Blocks
			return list
		}
	}
	return append(list, f)
}

// serving returns the serving director, or nil if there is none.
func (v view) serving() *api.Serving {
	var found *api.Serving
	for i, n := range v.nodes {
		s := n.Serving
		active := n.Name == v.state.ActiveName
		if n.State == api.StateUnreachable && v.state.Pair.Peer != "" { // the beacons know better than raft
			s = v.peerServing()
		} else if s == nil && active && n.State == api.StateUnreachable && n.Role == api.RoleDirector && v.hears(v.state.Members[i]) {
			s = &api.Serving{Node: n.Name, Cause: "no status report in time, so this is not certain"}
		} else if active && n.State == api.StateUnreachable && v.afar() {
			s = &api.Serving{Node: n.Name, Cause: "heard only through another node, so this is not certain"}
		}
		if s != nil && (found == nil || active) {
			found = s
		}
	}
	if found == nil {
		return v.rivalServing()
	}
	return found
}

// leaderSilence is how long a leader may be silent before that says more than its last message. It sends several a second.
const leaderSilence = 2 * time.Second

// hears reports whether anything arrives from a member. The datagrams of a lease may pass a firewall that blocks all connections.
func (v view) hears(m cluster.Member) bool {
	leadsNow := m.ID == v.state.Leader && v.state.LeaderAge > 0 && v.state.LeaderAge < leaderSilence
	servesNow := func(g cluster.GroupState) bool { return g.Owner == m.ID && g.Heard }
	return m.Reachable || m.Blocked || leadsNow || slices.ContainsFunc(v.state.Groups, servesNow)
}

// quorum returns the number of voters, and the names of the voters that cannot be reached.
func (v view) quorum() (voters int, missing []string) {
	for _, m := range v.state.Members {
		if m.Voter && m.Waiting == "" {
			voters++
			if !m.Reachable {
				missing = append(missing, m.Name)
			}
		}
	}
	return voters, missing
}

// unwritable returns the names of the voters that answer, but whose disks are full or read-only.
func (v view) unwritable() (names []string) {
	for _, m := range v.state.Members {
		if m.Voter && (m.Unwritable || m.Local && v.state.Disk != nil && v.state.Disk.Refuses) {
			names = append(names, m.Name)
		}
	}
	return names
}

// leaderless returns the reason why there is no leader.
func (v view) leaderless() []api.Fault {
	var f api.Fault
	var details []api.Fault
	voters, missing := v.quorum()
	unwritable := v.unwritable()
	switch {
	case v.state.Recovery != "":
		f = survival(v.state, v.node, v.table.revision)
	case v.state.Waiting != "" || voters == 0:
		what := "not in a cluster yet"
		if v.state.ClusterID != "" {
			what = "a member that cannot take part in its cluster"
		}
		f = reply.Fault(fault.CutOff, what)
		f.Nodes, f.Reason, f.Remedy = []string{v.node}, v.node+" is "+what, ""
		if v.state.Waiting != "" { // too long for the first line; it includes the remedy
			details = append(details, reply.Fault(fault.NotJoined, v.state.Waiting))
		}
	case len(missing) > 0 && v.state.Pair.Peer != "":
		f = reply.Fault(fault.CutOff, fmt.Sprintf("cannot be reached, and is not heard serving; %s has not taken over", v.node))
		f.Nodes, f.Remedy = missing, fmt.Sprintf("check again in a moment; then repair the faults of %s, or start the other agent", v.node)
	case 2*len(missing) > voters || 2*len(missing) == voters && v.hold && voters == 2:
		f = reply.Fault(fault.CutOff, fmt.Sprintf("cannot be reached from %s; if they are running, they may be serving without it", v.node))
		f.Nodes = missing
	case 2*len(missing) == voters:
		f = reply.Fault(fault.NoMajority, fmt.Sprintf("cannot be reached; without a majority of the %d voting nodes no director may serve, and changes are refused", voters))
		f.Nodes = missing
	case len(unwritable) > 0 && 2*(len(missing)+len(unwritable)) >= voters && v.state.Pair.Peer == "":
		f = reply.Fault(fault.Disk, "the data directory cannot be written, and an election needs a majority that can store its votes")
		f.Nodes = unwritable
	default:
		f = reply.Fault(fault.Election, "the nodes are choosing a director")
	}
	f.Severity, f.Blocks = api.Outage, true
	if v.forming {
		v.awaitFirstDirector(&f)
	}
	return append([]api.Fault{f}, details...)
}

// blame turns one fault into an outage: the reason why no director is serving, although the cluster has a leader.
func (v view) blame(list []api.Fault) []api.Fault {
	best, active := -1, v.state.ActiveName
	weight := func(f api.Fault) int {
		w := len(f.Nodes)
		if slices.Contains(f.Nodes, active) {
			w += 2 * len(v.nodes)
		}
		if f.Severity == api.Attention {
			w += len(v.nodes)
		}
		return w
	}
	for i, f := range list {
		if f.Blocks && v.concerns(f) && (best < 0 || weight(f) > weight(list[best])) {
			best = i
		}
	}
	if best < 0 {
		message := "a director is taking over"
		if v.state.Pair.Alone {
			message = active + " is taking over alone"
		} else if v.named() {
			message = cmp.Or(active, "a director") + " is taking over"
		}
		list = append(list, reply.Fault(fault.Takeover, message))
		best = len(list) - 1
		list[best].Blocks = true
	}
	if f := &list[best]; v.forming && f.Code != string(fault.Drained) && (f.Severity == api.Note || isFormingStep(*f)) {
		v.awaitFirstDirector(f)
	}
	list[best].Severity = api.Outage
	return list
}

// faultsOf returns the faults of one node.
func (v view) faultsOf(i int, serving *api.Serving) []api.Fault {
	n := v.nodes[i]
	var m cluster.Member
	if i < len(v.state.Members) {
		m = v.state.Members[i]
	}
	switch {
	case m.Waiting != "":
		f := reply.Fault(fault.NotJoined, "is waiting to join: "+m.Waiting)
		f.Blocks = true
		return []api.Fault{f}
	case m.Damaged, m.Reinstalled && (v.state.Recovery != "" || !n.Drained):
		return []api.Fault{v.lossOf(m)}
	case n.State == api.StateUnreachable && v.rejection(m) != "":
		f := reply.Fault(fault.Unreachable, fmt.Sprintf("runs, but %s rejects it: %s", v.node, v.rejection(m)))
		f.Blocks, f.Remedy = n.Role == api.RoleDirector, fault.RejectedPeer.Rule().Remedy
		if m.Excluded {
			f.Remedy = release.Remedy
		}
		return []api.Fault{f}
	case n.State == api.StateUnreachable && n.Drained && !v.isElsewhere(m):
		return []api.Fault{drainedAndAbsent(n)}
	case n.State == api.StateUnreachable:
		f := reply.Fault(fault.Unreachable, "cannot be reached")
		if m.Name == m.ID && m.Address != "" && m.Address != m.ID { // it has never answered
			f.Message += " at " + m.Address
		}
		if m.Blocked {
			f.Remedy = "" // see blockedPorts
		} else if v.isElsewhere(m) {
			f.Message, f.Remedy = "is in another cluster", ""
		} else if p := v.state.Pair; m.ID == p.Peer && p.HearsPeer {
			f.Message, f.Remedy = "cannot be reached, but its heartbeats are heard", "repair the network, or open "+reply.ClusterPort(v.state)+", TCP and UDP"
			if m.Mute {
				f.Remedy = cluster.MuteRemedy
			}
		} else if m.ID == p.Peer && p.ChangesAlone {
			f.Message, f.Remedy = "has stopped", "start its agent"
		}
		f.Blocks = n.Role == api.RoleDirector
		if voters, missing := v.quorum(); voters > 2 && m.Voter && serving != nil && voters-len(missing) == voters/2+1 {
			loss := "stops traffic and blocks changes"
			if !v.needsMajority() {
				loss = "blocks changes and leaves the groups to the reserves"
			}
			f.Message += fmt.Sprintf("; with %d of %d voting nodes left, losing one more %s", voters-len(missing), voters, loss)
		}
		return []api.Fault{f}
	}
	faults := slices.Clone(n.Faults)
	for i := range faults {
		v.excuseByDrain(n, &faults[i])
	}
	if serving != nil && serving.Node != n.Name && v.elsewhere(serving.Node) {
		faults = slices.DeleteFunc(faults, func(f api.Fault) bool { return f.Code == string(fault.NoVIPInterface) })
	}
	if n.Role == api.RoleDirector && !n.Fit() && v.state.Leader != "" && len(faults) == 0 && len(n.Obstacles) > 0 {
		faults = append(faults, reply.Fault(fault.NotEligible, strings.Join(n.Obstacles, "; ")))
	}
	return faults
}

// rejection returns why this node does not accept the connections or the beacons of m, or "". No planned work explains
// that: the member runs, and cannot be heard.
func (v view) rejection(m cluster.Member) string {
	switch p := v.state.Pair; {
	case m.Rejection != "" || m.ID != p.Peer:
	case p.RejectsBeacons:
		return "its heartbeats have a different cluster secret (cluster.secret_file)"
	case p.Occupied:
		return "its heartbeats reach this host, but are blocked here, or are those of another cluster or release"
	}
	return m.Rejection
}

// isElsewhere reports whether the node at the address of m belongs to another cluster.
func (v view) isElsewhere(m cluster.Member) bool {
	address, err := netip.ParseAddrPort(m.Address)
	return err == nil && slices.Contains(v.state.OtherClusters, address.Addr().String())
}

// elsewhere reports whether another program moves the virtual addresses: the node serves, but its
// agent takes no VIPs.
func (v view) elsewhere(node string) bool {
	return slices.ContainsFunc(v.nodes, func(n api.NodeStatus) bool { return n.Name == node && n.Serving != nil && n.Fence == "" })
}

// needsBothHosts reports whether traffic needs the majority of two voters. It does not if the routers fall back to the
// reserves of anycast groups, or if another program moves the addresses.
func (v view) needsBothHosts() bool { return v.needsMajority() && !v.elsewhere(v.state.ActiveName) }

// clusterFaults returns the faults of the cluster as a whole.
func (v view) clusterFaults() (list []api.Fault) {
	add := func(code fault.Code, format string, args ...any) {
		list = append(list, reply.Fault(code, fmt.Sprintf(format, args...)))
	}
	voters, directors, witnesses := 0, 0, 0
	for _, m := range v.state.Members {
		if m.Waiting != "" {
			continue
		}
		if m.Voter {
			voters++
		}
		if !m.Witness {
			directors++
		} else if m.Voter {
			witnesses++
		}
		if m.Reachable && m.Level < v.level {
			add(fault.OldRelease, "%s runs an older release, which ignores some of the changes: its table may be wrong", m.Name)
		}
		if m.NoDatagrams {
			add(fault.NoDatagrams, "%s does not answer UDP datagrams from %s: TCP carries the lease messages, which is slower", m.Name, v.node)
			list[len(list)-1].Remedy = "allow UDP to " + reply.ClusterPort(v.state) + " between these nodes"
		}
		if m.OtherTimings != "" {
			add(fault.Timings, "the timing settings of %s differ from those of %s: %s", m.Name, v.node, m.OtherTimings)
		}
	}
	isBarredHere := func(n api.NodeStatus) bool {
		return n.Name == v.node && (n.Barred() || n.For(api.DefaultGroup).FailsRequired())
	}
	paired := v.state.Pair.Peer != ""
	if paired {
		list = append(list, v.aloneFaults()...)
	} else if v.state.Holds && slices.ContainsFunc(v.nodes, isBarredHere) {
		add(fault.Holding, "%s has no quorum: changes are refused, and no other director can take the VIPs", v.node)
	} else if v.state.Holds {
		add(fault.Holding, "%[1]s serves the VIPs without a quorum (cluster.on_quorum_loss): changes are refused, and the loss of %[1]s ends service", v.node)
	}
	switch {
	case v.state.Pair.Rival: // the fault below says more
	case v.state.Pair.Wanted && (directors == 1 || voters == 1):
		add(fault.OneDirector, "not highly available: the pair has only one director left")
		f := &list[len(list)-1]
		f.Severity, f.Remedy = api.Attention, "start the peer; if one director is all you want, remove cluster.pair"
		if directors > 1 {
			f.Message, f.Remedy = "not highly available: the peer does not vote yet", "check again in a moment; then look for errors in its agent's log"
		}
	case voters == 2 && !paired && (directors > 1 || v.needsBothHosts()):
		list = append(list, v.twoVoters(witnesses))
	case directors == 1:
		add(fault.OneDirector, "not highly available: there is one director")
	}
	if v.hold && (voters > 2 || voters == 2 && witnesses > 0) {
		add(fault.HoldIgnored, "cluster.on_quorum_loss: hold is ignored: it needs exactly two voting nodes, both directors, but %d of the %d are witnesses", witnesses, voters)
	}
	if v.state.Waiting != "" && v.state.Leader != "" { // without a leader, the outage says so
		add(fault.NotJoined, "%s is not in the cluster: %s", v.node, v.state.Waiting)
	}
	list = append(list, v.otherClusters()...)
	if v.state.Waiting == "" { // otherwise Waiting names the rejected peers
		for _, peer := range v.state.Rejected {
			add(fault.RejectedPeer, "rejected peer %s", peer)
		}
	}
	return list
}
