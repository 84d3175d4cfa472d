package cluster

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// A transport carries raft's messages. It embeds *raft.NetworkTransport because raft uses type
// assertions to find the methods for pre-votes and Close: without these methods raft would
// silently skip both. See raft.md: optional-methods.
type transport struct {
	*raft.NetworkTransport // nil until Run has started raft

	header  raft.RPCHeader // of this node's answers
	allowed chan raft.RPC  // requests that forwardRequests lets through to raft
	lease   *leaseRunner   // decides on vote requests
	// awaitPeer returns true when the peer with that id answers again, and false when this node
	// has nothing more to send to that peer.
	awaitPeer func(id string) bool
	awaited   sync.Map // the ids of the peers that awaitPeer waits for
	// standsIn reports whether the transport sends nothing, and agrees in the name of that peer. See base.standsIn.
	standsIn func(id string) bool
	inLoan   func() bool // this node then asks its peer for no votes; see package loan
	notifier commitNotifier
	beats    heartbeats    // to followers
	heard    leaderContact // from the leader
}

var (
	_ raft.WithPreVote = (*transport)(nil)
	_ raft.WithClose   = (*transport)(nil)
)

// AppendEntries implements raft.Transport. After a failure it waits until the peer answers again,
// and resends the message once. Raft 1.8.0 would instead pause between attempts, for up to ten
// seconds (maxFailureScale in replication.go), and a node that comes back would get no changes
// until then. Heartbeats fail at once. See raft.md: backoff.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(args) && t.beats.skip(id, args.Term) {
		resp.Term, resp.Success = args.Term, true // the next answer is decoded into resp, so resp must not refer to t.header
		return nil
	}
	err := t.append(id, target, args, resp)
	if err != nil && !isHeartbeat(args) && t.await(string(id)) {
		err = t.append(id, target, args, resp)
	}
	if err == nil && resp.Success && !t.standsIn(string(id)) {
		t.notifier.appended(id, target, args)
	}
	return err
}

func (t *transport) await(id string) bool {
	t.awaited.Store(id, true)
	defer t.awaited.Delete(id)
	return t.awaitPeer(id)
}

// awaits reports whether replication to the peer with that id has stopped until the peer answers again.
func (t *transport) awaits(id string) bool {
	_, ok := t.awaited.Load(id)
	return ok
}

// append sends one AppendEntries message.
func (t *transport) append(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	sent := t.lease.cfg.Now()
	if t.standsIn(string(id)) {
		resp.Term, resp.Success = args.Term, true
		t.beats.answered(id, args.Term, sent, false) // a returning peer gets the usual time to answer
		return nil
	}
	err := retryStale(func() error { return t.NetworkTransport.AppendEntries(id, target, args, resp) })
	if err == nil {
		t.beats.answered(id, args.Term, sent, resp.Success)
	}
	return err
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.standsIn(string(id)) {
		resp.Term, resp.Granted = args.Term, true
		return nil
	}
	if t.inLoan() {
		return nil
	}
	return retryStale(func() error { return t.NetworkTransport.RequestVote(id, target, args, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.standsIn(string(id)) {
		resp.Term, resp.Granted = args.Term, true
		return nil
	}
	// A candidate votes for itself, so its own promise counts too.
	if t.inLoan() || !readLease(t.lease, func(m *lease.Machine) bool { return m.MayPreVote(t.lease.id) }) {
		return nil
	}
	return retryStale(func() error { return t.NetworkTransport.RequestPreVote(id, target, args, resp) })
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return retryStale(func() error { return t.NetworkTransport.TimeoutNow(id, target, args, resp) })
}

// InstallSnapshot implements raft.Transport.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if t.standsIn(string(id)) {
		resp.Term, resp.Success = args.Term, true
		return nil
	}
	return retryStale(func() error { return t.NetworkTransport.InstallSnapshot(id, target, args, resp, data) })
}

// inject gives this node's raft a request whose answer nobody needs.
func (t *transport) inject(ctx context.Context, request any) {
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
