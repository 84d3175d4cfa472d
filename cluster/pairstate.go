package cluster

import "github.com/ipvs-ha/ipvs-ha/cluster/internal/serving"

// A PairState is this node's half of a pair.
type PairState struct {
	Wanted bool // see PairConfig
	// Peer is the id of the other half; "": the rules of a pair do not apply. After a recovery, it has no vote.
	Peer, PeerName string
	// Obstacle says why the rules do not apply although this node wants them, or why they still do although one half does not.
	Obstacle string
	// Rival means that the peer is heard, and that each half has become a cluster of its own. Only one of them serves.
	Rival bool
	// Others lists the directors that are heard, and are not the other half of this node's pair. A rival is among them.
	Others []OtherDirector
	// Starting means that this node has only just begun to send beacons, so a path may still be about to work.
	Starting bool
	// RejectsBeacons means that the peer is not heard, but beacons with another secret arrive.
	RejectsBeacons bool
	// Occupied means that this node does not understand the peer, and leaves it the VIPs of some group because its host
	// answers for them. PeerServes and PeerAlone count that like a beacon.
	Occupied bool
	// LacksAddress means that this host has lost its cluster address. The peer's beacons say the same of its host.
	LacksAddress, PeerLacksAddress bool

	Alone, PeerAlone bool // serves the VIPs outside groups without a majority lease; see also GroupState.Alone
	PeerServes       bool // by its beacons, alone or not
	HearsPeer        bool // on any path
	HeardByPeer      bool
	HearsGateway     bool       // only asked while the two do not hear each other
	Paths            []PairPath // of the beacons
	NoGateway        bool       // no working VIP interface has one, so Paths lists none
	Isolated         []string   // the interfaces of State.Isolated

	// AsksNeighbors is PairConfig.AskNeighbors.
	AsksNeighbors bool
	// StandIn is the address of a neighbour that answers in place of the missing gateway, or "".
	StandIn string

	// ChangesAlone means that this node commits changes without its stopped peer. For Outdated, see Node.Outdated.
	ChangesAlone, Outdated bool
	// PeerOutdated means that the peer had lent its vote when it last answered. It cannot be elected then.
	PeerOutdated bool
	// ChangesObstacle says why PairConfig.ChangesAlone has no effect.
	ChangesObstacle string
}

// An OtherDirector sends authentic beacons, although it is not the other half of this node's pair: a replaced or
// removed half, a copy of this node, or half of another cluster of the same name.
type OtherDirector struct {
	ID, Name, Address string // Name is the address if its release sends none
	Serves            bool
	// Conflict means that it may have this node's VIPs. Otherwise it belongs to a cluster with other VIPs.
	Conflict bool
	Yields   bool   // this node does not serve because of it, even as the leader
	Why      string // what it is to this node, as a clause that begins with its name
}

// A PairPath is one way for beacons.
type PairPath struct {
	Name    string
	Problem string // "": it works in both directions

	Link, Gateway bool // its kind; neither is set for the cluster port
}

// pairStateOf returns the part of a PairState that the beacons tell.
func pairStateOf(b serving.PairState) PairState {
	s := PairState{
		Peer: b.Peer, PeerName: b.PeerName, Rival: b.Rival, Starting: b.Starting, RejectsBeacons: b.RejectsBeacons,
		LacksAddress: b.LacksAddress, PeerLacksAddress: b.PeerLacksAddress, Alone: b.Alone, PeerAlone: b.PeerAlone,
		PeerServes: b.PeerServes, HearsPeer: b.HearsPeer, HeardByPeer: b.HeardByPeer, HearsGateway: b.HearsGateway, NoGateway: b.NoGateway,
		AsksNeighbors: b.AsksNeighbors, StandIn: b.StandIn, Occupied: b.Occupied,
	}
	for _, o := range b.Others {
		s.Others = append(s.Others, OtherDirector(o))
	}
	for _, p := range b.Paths {
		s.Paths = append(s.Paths, PairPath(p))
	}
	return s
}
