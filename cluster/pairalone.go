package cluster

import "fmt"

// An AloneError says that half of a pair serves alone, so that no request can reach a leader. It matches ErrNoLeader.
type AloneError struct {
	Server, Other string // names of the half that serves, and of the one that does not
	Local         bool   // this node is Server
}

func (e *AloneError) Error() string {
	if e.Local {
		return fmt.Sprintf("%s serves alone, and a change needs both directors, so nothing was changed; start %s or repair the network to it; "+
			"if it is gone for good, run on %[1]s: ipvs-ha recover --dead %[2]s", e.Server, e.Other)
	}
	return fmt.Sprintf("%s serves alone, and a change needs both directors, so nothing was changed; repair the network between %[1]s and %[2]s; "+
		"or stop %[2]s, and run on %[1]s: ipvs-ha recover --dead %[2]s", e.Server, e.Other)
}

func (e *AloneError) Unwrap() error { return ErrNoLeader }

// Alone returns an *AloneError if it is useless to wait for a leader, because this node or its peer serves alone.
// Every request for the leader then fails with that error. Otherwise it returns nil. It does not wait.
func (n *Node) Alone() error {
	if !n.raft.paired.Load() {
		return nil
	}
	s, o := n.pair.state()
	if o.alone|o.peerAlone == 0 {
		return nil
	}
	// After a planned move or the peer's return, one of two connected nodes serves alone for a moment.
	if _, answers := n.book.lastAnswers()[s.Peer]; s.HeardByPeer && (answers || n.raft.leader().ID != "") {
		return nil
	}
	if s.Alone || !s.PeerAlone && o.alone != 0 { // each half may serve some groups; both then name the one with the other VIPs
		return &AloneError{Server: n.cfg.Node, Other: s.PeerName, Local: true}
	}
	return &AloneError{Server: s.PeerName, Other: n.cfg.Node}
}

// ReadAhead passes this node's whole log to PairConfig.ReadAhead, if it has not done so yet. Call it instead of
// ReadIndex, and only after an *AloneError.
func (n *Node) ReadAhead() error { return n.ahead.read() }
