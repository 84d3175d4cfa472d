package cluster

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// Raft's heartbeats keep a leader and its followers from timing out. Lease requests
// prove the same, and more often: a leader of that term is alive, and the voter that grants the
// request follows it. So they replace most heartbeats. See raft.md: heartbeats.

// heartbeats decides which of raft's heartbeats a leader has to send. Its methods are safe for
// concurrent use.
type heartbeats struct {
	lease *leaseRunner

	mu   sync.Mutex
	sent map[raft.ServerID]contact // the last raft message that each follower has answered
}

// A contact is a message from the leader of a term to a follower.
type contact struct {
	term uint64
	at   time.Duration // since boot, when it was sent
}

// answered records that a follower has answered a raft message that was sent at that time.
func (h *heartbeats) answered(id raft.ServerID, term uint64, sent time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.sent == nil {
		h.sent = map[raft.ServerID]contact{}
	}
	h.sent[id] = contact{term, sent}
}

// needless reports whether a heartbeat of this term would tell neither the leader nor the follower
// anything. The follower has promised the lease for another half lease period. It has also
// recently answered one of raft's own messages, or the leader is under strain, in which TCP fails long before
// datagrams do. An idle leader resends the commit index, so this needs no
// heartbeat. Raft waits for the answer to each heartbeat. If TCP loses a segment, raft has no contact
// with the follower for 200 ms, which can depose a leader without other followers.
func (h *heartbeats) needless(id raft.ServerID, term uint64) bool {
	p, now := h.lease.cfg.Profile, h.lease.cfg.Now()
	if p.Lease == 0 {
		return false
	}
	h.mu.Lock()
	last := h.sent[id]
	h.mu.Unlock()
	answers := last.term == term && now-last.at < 2*p.Heartbeat
	return readLease(h.lease, func(m *lease.Machine) bool { return m.Follows(term, string(id)) && (answers || m.Strained()) })
}

// isHeartbeat reports whether a request is one of raft's heartbeats: only these have no indexes.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

// SetHeartbeatHandler implements raft.Transport.
func (t *transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.heard.handle.Store(&handle)
	t.NetworkTransport.SetHeartbeatHandler(handle)
}

// leaderContact is the state of leaseRunner.Heard, which passes granted lease requests to this
// node's raft as heartbeats.
type leaderContact struct {
	handle atomic.Pointer[func(raft.RPC)] // raft's handler; nil until raft runs
	next   time.Duration                  // no heartbeat is passed on before this time; guarded by leaseRunner.mu
}

// Heard implements lease.Node. It gives raft a heartbeat from the leader that this node follows, at most
// ten times in the period after which raft would stand for election. All other changes to raft's
// state are left to raft's own messages.
func (l *leaseRunner) Heard(leader string, term uint64) {
	h, now := &l.transport.heard, l.cfg.Now()
	r, handle := l.raft.Load(), h.handle.Load()
	if now < h.next || r == nil || handle == nil || r.State() != raft.Follower || r.CurrentTerm() != term {
		return
	}
	address, id := r.LeaderWithID()
	if string(id) != leader {
		return
	}
	h.next = now + l.cfg.Profile.Heartbeat/10
	header := l.transport.header
	header.ID, header.Addr = []byte(leader), []byte(address)
	l.after = append(l.after, func() {
		(*handle)(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header, Term: term}, RespChan: make(chan raft.RPCResponse, 1)})
	})
}
