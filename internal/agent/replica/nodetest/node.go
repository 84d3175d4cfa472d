// Package nodetest is a cluster without raft or a network, for the tests of an agent's parts.
package nodetest

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A Handler answers the request to the member with that id.
type Handler func(id, method string, body []byte) ([]byte, error)

// A Node is the member d1 of a cluster of the directors d1, d2 and d3. It commits each proposal at once.
type Node struct {
	Replica *replica.Replica
	Events  *events.Log             // of Replica
	Tracks  tracked.Cluster         // for Replica; set it before the first request
	Status  func() []api.NodeStatus // for Replica; nil: no director answers

	handler Handler
	machine *fsm.Machine
	changed notify.Change

	mu    sync.Mutex
	state cluster.State
}

// New returns a Node in a cluster where nobody leads or serves yet. With a nil handler, no member answers.
func New(handler Handler) *Node { return NewAfter(0, handler) }

// NewAfter is New with a replica.Config.PreviousLevel.
func NewAfter(previousLevel int, handler Handler) *Node {
	if handler == nil {
		handler = func(string, string, []byte) ([]byte, error) { return nil, io.EOF }
	}
	n := &Node{handler: handler}
	for _, name := range []string{"d1", "d2", "d3"} {
		n.state.Members = append(n.state.Members, cluster.Member{
			ID: name, Name: name, Local: name == n.ID(), Voter: true, Reachable: true, Level: fsm.MaxLevel,
		})
	}
	n.machine = fsm.New(n.changed.Tell)
	n.Events = events.NewLog(n.ID(), nil, slog.New(slog.DiscardHandler))
	n.Replica = replica.New(replica.Config{
		Name: n.ID(), Node: n, Machine: n.machine, Changed: &n.changed, Logger: slog.New(slog.DiscardHandler),
		Tracks: n, Events: n.Events, GossipPort: 7401, API: netip.MustParseAddrPort("0.0.0.0:7402"),
		PreviousLevel: previousLevel,
	})
	return n
}

// Elect begins a term in which leader leads and active serves. Either may be "".
func (n *Node) Elect(leader, active string) {
	defer n.changed.Tell()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.state.Term++
	n.state.Leader, n.state.LeaderName, n.state.IsLeader = leader, leader, leader == n.ID()
	n.state.Active, n.state.ActiveName = active, active
}

// Freeze sets State.Frozen.
func (n *Node) Freeze(cause *cluster.DiskError) {
	defer n.changed.Tell()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.state.Frozen = cause
}

// SetAddresses gives the first members the addresses of their cluster ports.
func (n *Node) SetAddresses(list ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, a := range list {
		n.state.Members[i].Address = a
	}
}

// SetLevel says up to which level a member supports the features.
func (n *Node) SetLevel(name string, level int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	at := slices.IndexFunc(n.state.Members, func(m cluster.Member) bool { return m.Name == name })
	n.state.Members[at].Level = level
}

// SetPair makes this node half of a pair.
func (n *Node) SetPair(p cluster.PairState) {
	defer n.changed.Tell()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.state.Pair, n.state.Holds = p, p.Alone
}

// SetIsolated says which VIP interfaces have lost their network.
func (n *Node) SetIsolated(list ...cluster.Isolation) {
	defer n.changed.Tell()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.state.Isolated = list
}

// ID implements peers.Node.
func (n *Node) ID() string { return "d1" }

// State implements peers.Node.
func (n *Node) State() cluster.State {
	n.mu.Lock()
	defer n.mu.Unlock()
	state := n.state
	state.Members = slices.Clone(state.Members)
	return state
}

// Declarations implements peers.Node.
func (n *Node) Declarations() []cluster.Declaration { return nil }

// KnownTracks implements replica.Tracks.
func (n *Node) KnownTracks() tracked.Cluster { return n.Tracks }

// AskTracks implements replica.Tracks.
func (n *Node) AskTracks(context.Context) tracked.Cluster { return n.Tracks }

// AskStatus implements replica.Tracks.
func (n *Node) AskStatus(context.Context) []api.NodeStatus {
	if n.Status == nil {
		return nil
	}
	return n.Status()
}

// Call implements peers.Node.
func (n *Node) Call(_ context.Context, id, method string, body []byte) ([]byte, error) {
	return n.handler(id, method, body)
}

// Stream implements peers.Node.
func (n *Node) Stream(_ context.Context, id, method string) (io.ReadCloser, error) {
	answer, err := n.handler(id, method, nil)
	return io.NopCloser(bytes.NewReader(answer)), err
}

// DialSync implements peers.Node. No member answers.
func (n *Node) DialSync(context.Context, string) (net.Conn, error) { return nil, io.EOF }

// Propose implements replica.Node.
func (n *Node) Propose(_ context.Context, entry []byte) (uint64, []byte, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	index := n.machine.State().Index() + 1
	return index, n.machine.Apply(&raft.Log{Type: raft.LogCommand, Index: index, Data: entry}).([]byte), nil
}

// ReadIndex implements replica.Node.
func (n *Node) ReadIndex(context.Context) (uint64, error) {
	if n.State().Leader == "" {
		return 0, cluster.ErrNoLeader
	}
	return n.machine.State().Index(), nil
}

// Divergence implements replica.Node.
func (n *Node) Divergence() *cluster.Divergence { return nil }

// Rewound implements replica.Node.
func (n *Node) Rewound() bool { return false }

// Lags implements replica.Node.
func (n *Node) Lags() bool { return false }

// DiskTrouble implements replica.Node.
func (n *Node) DiskTrouble() *cluster.DiskTrouble { return nil }

// Frozen implements replica.Node.
func (n *Node) Frozen() *cluster.DiskError { return nil }

// Outdated implements replica.Node.
func (n *Node) Outdated() (time.Time, bool) { return time.Time{}, false }

// Alone implements replica.Node.
func (n *Node) Alone() error { return nil }

// GroupVacant reports that no group is known to be without an owner.
func (n *Node) GroupVacant(string) bool { return false }

// Log implements replica.Node.
func (n *Node) Log() (uint64, func(uint64, *raft.Log) error) { return 0, nil }

// ReadAhead implements replica.Node.
func (n *Node) ReadAhead() error { return nil }
