// Package transport carries raft's messages between members, and lets the leases have a say in them. It holds back a
// vote that a promise forbids, replaces heartbeats by lease requests, and tells followers of a commit at once.
package transport

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// Config connects a Transport to its node. It must not change after Open.
type Config struct {
	// Header is that of this node's messages.
	Header raft.RPCHeader
	// Heartbeat is raft's HeartbeatTimeout.
	Heartbeat time.Duration
	Promises  Promises
	// Raft returns nil until raft runs.
	Raft func() *raft.Raft
	// Indexes returns the index of the newest committed entry, that of the newest entry, and the term, read in that order.
	Indexes func() (committed, last, term uint64)
	// Now returns the time since boot.
	Now func() time.Duration
	// AwaitPeer returns true when the peer with that id answers again, and false when this node has nothing more to
	// send to that peer.
	AwaitPeer func(id string) bool
	// StandsIn reports whether the Transport sends nothing to that peer, and agrees in its name.
	StandsIn func(id string) bool
	// InLoan reports whether this node must ask its peer for no votes. See package loan.
	InLoan func() bool
	// MayStore returns an error if the disk takes no message with so many bytes of commands. It must not block.
	MayStore func(commands int) error
}

// A Transport is a raft.Transport. It embeds *raft.NetworkTransport because raft uses type assertions to find the
// methods for pre-votes and Close: without these methods raft would silently skip both. See raft.md: optional-methods.
type Transport struct {
	*raft.NetworkTransport
	Config

	// allowed has the requests that ForwardRequests lets through to raft.
	allowed chan raft.RPC
	// awaited has the ids of the peers for which AwaitPeer waits.
	awaited  sync.Map
	notifier commitNotifier
	heard    leaderContact
}

// New returns a Transport that sends nothing before Open.
func New(cfg Config) *Transport { return &Transport{Config: cfg, allowed: make(chan raft.RPC)} }

// Open takes the network. Call it before raft starts.
func (t *Transport) Open(network *raft.NetworkTransport) {
	t.NetworkTransport = network
	t.notifier.send, t.notifier.indexes = network.AppendEntries, t.Indexes
}

// Committed tells the followers of a new commit index.
func (t *Transport) Committed() { t.notifier.committed() }

// Drain closes the idle connections, and waits for the messages that the Transport has sent on its own. Call it after
// raft has stopped.
func (t *Transport) Drain() {
	t.CloseStreams()
	t.notifier.close()
}

// Promises decides on votes and heartbeats. See serving.Runner.
type Promises interface {
	MayPreVote(candidate string) bool
	HandleVote(candidate string, term uint64, decided func(allowed bool))
	VoteDecided(term uint64, granted bool)
	Called(leader string)
	SkipHeartbeat(follower string, term uint64) bool
	RaftAnswered(follower string, term uint64, sent time.Duration, success bool)
}

var (
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// AppendEntries implements raft.Transport. After a failure it waits until the peer answers again,
// and resends the message once. Raft 1.8.0 would instead pause between attempts, for up to ten
// seconds (maxFailureScale in replication.go), and a node that comes back would get no changes
// until then. Heartbeats fail at once. See raft.md: backoff.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(args) && t.Promises.SkipHeartbeat(string(id), args.Term) {
		resp.Term, resp.Success = args.Term, true // the next answer is decoded into resp, so resp must not refer to t.Header
		return nil
	}
	err := t.append(id, target, args, resp)
	if err != nil && !isHeartbeat(args) && t.await(string(id)) {
		err = t.append(id, target, args, resp)
	}
	if err == nil && resp.Success && !t.StandsIn(string(id)) {
		t.notifier.appended(id, target, args)
	}
	return err
}

func (t *Transport) await(id string) bool {
	t.awaited.Store(id, true)
	defer t.awaited.Delete(id)
	return t.AwaitPeer(id)
}

// Awaits reports whether replication to the peer with that id has stopped until the peer answers again.
func (t *Transport) Awaits(id string) bool {
	_, ok := t.awaited.Load(id)
	return ok
}

// append sends one AppendEntries message.
func (t *Transport) append(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	sent := t.Now()
	if t.StandsIn(string(id)) {
		resp.Term, resp.Success = args.Term, true
		t.Promises.RaftAnswered(string(id), args.Term, sent, false) // a returning peer gets the usual time to answer
		return nil
	}
	err := retryStale(func() error { return t.NetworkTransport.AppendEntries(id, target, args, resp) })
	if err == nil {
		t.Promises.RaftAnswered(string(id), args.Term, sent, resp.Success)
	}
	return err
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.StandsIn(string(id)) {
		resp.Term, resp.Granted = args.Term, true
		return nil
	}
	if t.InLoan() {
		return nil
	}
	return retryStale(func() error { return t.NetworkTransport.RequestVote(id, target, args, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.MayStore(0) != nil { // it could not store its own vote
		return nil
	}
	if t.StandsIn(string(id)) {
		resp.Term, resp.Granted = args.Term, true
		return nil
	}
	// A candidate votes for itself, so its own promise counts too.
	if t.InLoan() || !t.Promises.MayPreVote(string(t.Header.ID)) {
		return nil
	}
	return retryStale(func() error { return t.NetworkTransport.RequestPreVote(id, target, args, resp) })
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return retryStale(func() error { return t.NetworkTransport.TimeoutNow(id, target, args, resp) })
}

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if t.StandsIn(string(id)) {
		resp.Term, resp.Success = args.Term, true
		return nil
	}
	return retryStale(func() error { return t.NetworkTransport.InstallSnapshot(id, target, args, resp, data) })
}

// Stand makes raft begin an election at once, as a TimeoutNow request does. It has no method for that.
// See raft.md: timeout-now.
func (t *Transport) Stand(ctx context.Context) {
	t.Inject(ctx, &raft.TimeoutNowRequest{RPCHeader: t.Header})
}

// StepDown ends this node's leadership with a request of its own term. See raft.md: step-down.
func (t *Transport) StepDown(ctx context.Context, term uint64) {
	t.Inject(ctx, &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: t.Header.ProtocolVersion}, Term: term})
}

// Inject gives this node's raft a request whose answer nobody needs.
func (t *Transport) Inject(ctx context.Context, request any) {
	t.toRaft(ctx, raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)})
}

// retryStale retries call, which sends one message, as long as it fails because the peer had
// already closed the connection. Raft drops such a connection and takes another.
func retryStale(call func() error) error {
	for {
		if err := call(); !errors.Is(err, peer.ErrStale) {
			return err
		}
	}
}

// isHeartbeat reports whether a request is one of raft's heartbeats: only these have no indexes.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}
