package reply

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
)

// RestoreAddress is the remedy for a node that has lost its cluster address.
const RestoreAddress = "give the host that address again, and make it static; or correct cluster.address, and restart the agent"

// A Lone is the half of a pair that serves alone.
type Lone struct {
	Node, Other string // names
	Why, Remedy string
	Changes     string // whether they are accepted
}

// String returns who serves alone, and why.
func (l Lone) String() string { return l.Node + " serves alone: " + l.Why }

// Alone returns who serves alone, as the node with that state sees it, or nil.
func Alone(state cluster.State) *Lone {
	p, self := state.Pair, "this node"
	if !p.Alone && !p.PeerAlone {
		return nil
	}
	if i := slices.IndexFunc(state.Members, func(m cluster.Member) bool { return m.Local }); i >= 0 {
		self = state.Members[i].Name
	}
	l := &Lone{Node: self, Other: p.PeerName, Changes: "changes are refused"}
	if !p.Alone {
		l.Node, l.Other = l.Other, l.Node
	}
	if p.ChangesAlone {
		l.Changes = OneDisk(p)
	} else if p.Outdated {
		l.Changes = fmt.Sprintf("the table on %s may be old, and changes are refused there", self)
	}
	var peer cluster.Member
	if i := slices.IndexFunc(state.Members, func(m cluster.Member) bool { return m.ID == p.Peer }); i >= 0 {
		peer = state.Members[i]
	}
	switch {
	case peer.Damaged:
		l.Why, l.Remedy = p.PeerName+" "+Loss(peer), Replace(state, p.PeerName)
	case peer.Reinstalled:
		l.Why, l.Remedy = p.PeerName+" "+Loss(peer), state.Recovery
	case !p.HearsPeer && p.ChangesAlone:
		l.Why, l.Remedy = p.PeerName+" has stopped cleanly", "start the agent on "+p.PeerName+"; if it runs, repair the network"
	case !p.HearsPeer:
		l.Why = p.PeerName + " does not answer on any path"
		l.Remedy = fmt.Sprintf("start the agent on %[1]s, or repair the network; if %[1]s is off and a change cannot wait, run on %[2]s: ipvs-ha recover --dead %[1]s", p.PeerName, self)
	case slices.ContainsFunc(state.Members, func(m cluster.Member) bool { return m.Excluded }):
		l.Why, l.Remedy = "the release of "+p.PeerName+" is too old", release.Remedy
	case p.PeerLacksAddress:
		l.Why, l.Remedy = p.PeerName+" has lost the address of its cluster.address", "on "+p.PeerName+", "+RestoreAddress
	case p.LacksAddress:
		l.Why, l.Remedy = self+" has lost the address of its cluster.address", "on "+self+", "+RestoreAddress
	case !p.HeardByPeer:
		l.Why = fmt.Sprintf("%s hears %s, but is not heard by it", self, p.PeerName)
		if p.Alone && p.PeerAlone {
			l.Why += "; " + p.PeerName + " serves too"
		}
		l.Remedy = fmt.Sprintf("repair the network from %s to %s", self, p.PeerName)
	case slices.ContainsFunc(state.Members, func(m cluster.Member) bool { return m.Mute }):
		l.Why, l.Remedy = p.PeerName+" is heard, but does not answer on an open connection", cluster.MuteRemedy
	case state.Frozen != nil:
		l.Why, l.Remedy = state.Frozen.Reason(), cluster.DiskRemedy(state.Frozen.Node)
	case !PeerAnswers(state), slices.ContainsFunc(state.Members, func(m cluster.Member) bool { return m.BlockedHere }):
		l.Why = l.Other + " is heard, but the two cannot connect on the cluster port"
		l.Remedy = fmt.Sprintf("allow TCP and UDP to %s between %s and %s, in both directions", ClusterPort(state), l.Node, l.Other)
	default:
		l.Why = l.Other + " is heard, but the two have no majority"
		l.Remedy = "check again in a moment; then look for a firewall on " + ClusterPort(state) + ", and for errors in the logs of both agents"
	}
	return l
}

// Loss says how m has lost its data, as a predicate, or returns "".
func Loss(m cluster.Member) string {
	switch {
	case m.Damaged:
		return "cannot start, because its data directory is damaged or an older copy"
	case m.Reinstalled:
		return "was reinstalled"
	}
	return ""
}

// Replace returns the remedy for the peer with that name, which is damaged.
func Replace(state cluster.State, peer string) string {
	return state.Recovery + "; then delete the data directory on " + peer + ", and start its agent"
}

// OneDisk says what becomes of changes while p.ChangesAlone is set.
func OneDisk(p cluster.PairState) string {
	return "changes are accepted, and are on one disk only until " + p.PeerName + " returns"
}

// PeerAnswers reports whether the other half of a pair has lately answered on the cluster port.
func PeerAnswers(state cluster.State) bool {
	return slices.ContainsFunc(state.Members, func(m cluster.Member) bool { return m.ID == state.Pair.Peer && m.Reachable })
}

// ErrNoContact is the result of a request that was not sent because of NoContact.
var ErrNoContact = errors.New("it cannot be reached on the cluster port")

// NoContact reports whether a request to m would only wait for its timeout: one half of a pair serves alone, because
// the two have lost contact.
func NoContact(state cluster.State, m cluster.Member) bool {
	p := state.Pair
	return m.ID == p.Peer && (p.Alone || p.PeerAlone) && (!PeerAnswers(state) || !p.HeardByPeer)
}

// GoOnWithout returns the command after which the cluster no longer waits for a member. In a pair, "members remove"
// would need the peer's vote, or keep it from coming back.
func GoOnWithout(state cluster.State, member string) string {
	if state.Pair.Peer != "" {
		return "ipvs-ha recover --dead " + member
	}
	return "ipvs-ha members remove " + member
}
