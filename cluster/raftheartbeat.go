package cluster

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's heartbeats keep a leader and its followers from timing out. Lease requests
// prove the same, and more often: a leader of that term is alive, and the voter that grants the
// request follows it. So they replace most heartbeats. See raft.md: heartbeats.

// heartbeats decides which of raft's heartbeats a leader has to send, and when it has lost its majority. The
// lock of the leaseRunner guards it.
type heartbeats struct {
	lease     *leaseRunner
	followers map[raft.ServerID]*contact
	next      time.Duration // when tend must be called
	deposed   uint64        // the last term that tend has ended
}

// A contact is what a leader knows of raft's messages to a follower. Times are since boot.
type contact struct {
	term     uint64
	answered time.Duration // when the last raft message that it has answered was sent; 0: none
	noted    time.Duration // the last sign of it that counts for Profile.LeaderLease
	held     chan bool     // of a heartbeat that waits; gets whether it is needless; nil: none
}

// of returns the entry of a node in term, or nil if the term is over.
func (h *heartbeats) of(id raft.ServerID, term uint64) *contact {
	f := h.followers[id]
	switch {
	case f != nil && f.term > term:
		return nil
	case f != nil && f.term == term:
		return f
	case f != nil:
		f.release(false)
	case h.followers == nil:
		h.followers = map[raft.ServerID]*contact{}
	}
	f = &contact{term: term, noted: h.lease.now()}
	h.followers[id] = f
	return f
}

func (f *contact) release(needless bool) {
	if f.held != nil {
		f.held <- needless
		f.held = nil
	}
}

// answered records that a follower has answered a raft message that was sent at that time.
func (h *heartbeats) answered(id raft.ServerID, term uint64, sent time.Duration, success bool) {
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	if f := h.of(id, term); f != nil {
		if f.noted = h.lease.now(); success {
			f.answered = sent
		}
	}
}

// needless reports whether a heartbeat of this term would tell neither the leader nor the follower
// anything. The follower has promised the lease for another half lease period. It has also
// recently answered one of raft's own messages, or the leader is under strain, in which TCP fails long before
// datagrams do. An idle leader resends the commit index, so this needs no
// heartbeat. Raft waits for the answer to each heartbeat. If TCP loses a segment, raft has no contact
// with the follower for 200 ms, which can depose a leader without other followers.
func (h *heartbeats) needless(id raft.ServerID, f *contact, now time.Duration) bool {
	m := h.lease.machine
	return m.Follows(f.term, string(id)) && (h.answers(f, now) || m.Strained())
}

// answers reports whether raft's own messages reach the follower.
func (h *heartbeats) answers(f *contact, now time.Duration) bool {
	return f.answered != 0 && now-f.answered < 2*h.lease.cfg.Profile.Heartbeat
}

// skip reports whether a heartbeat is needless. While raft has contact anyway, it holds the heartbeat back:
// raft would begin the next one within a fifth of Profile.Heartbeat, and its timers wake several threads.
func (h *heartbeats) skip(id raft.ServerID, term uint64) bool {
	l := h.lease
	l.mu.Lock()
	f, now := h.of(id, term), l.cfg.Now()
	if f == nil || !h.needless(id, f, now) {
		l.mu.Unlock()
		return false
	}
	if !h.answers(f, now) {
		f.noted = now
		l.mu.Unlock()
		return true
	}
	held := make(chan bool, 1)
	f.release(false) // a removed and added member has two goroutines for a moment
	f.held = held
	l.mu.Unlock()
	select {
	case needless := <-held:
		return needless
	case <-l.work.Done():
		return false
	}
}

// tend releases the heartbeats that must not wait for the next round, and deposes a leader without a majority.
func (h *heartbeats) tend() {
	l, now := h.lease, h.lease.now()
	term, leads := l.raft.leading()
	for id, f := range h.followers {
		switch {
		case !leads || f.term != term:
			f.release(true)
			delete(h.followers, id)
		case f.held == nil:
		case !h.needless(id, f, now):
			f.release(false)
		case !h.answers(f, now):
			f.noted = now
			f.release(true)
		default:
			f.noted = now
		}
	}
	h.next = math.MaxInt64
	if leads && !h.hasMajority(term, now) && !l.recovering() && !l.holdsVote() && h.deposed != term {
		h.deposed = term
		l.log.Log(l.work, warnUnless(l.peerRestarts(now)), "this node has no contact with a majority of the nodes, and accepts no changes")
		l.spawn(func() {
			l.transport.inject(l.work, &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: l.transport.header.ProtocolVersion}, Term: term})
		})
	}
}

// hasMajority takes the place of raft's own check. It lowers next to when the result may change. See raft.md: step-down.
func (h *heartbeats) hasMajority(term uint64, now time.Duration) bool {
	r, limit := h.lease.raft.roster(), h.lease.cfg.Profile.LeaderLease
	reached := len(r.voters) - len(r.others)
	for _, v := range r.others {
		if f := h.of(v.ID, term); f != nil && now < f.noted+limit {
			reached, h.next = reached+1, min(h.next, f.noted+limit)
		}
	}
	return reached > len(r.voters)/2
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
	last   atomic.Pointer[passedOn]
}

// passedOn is a heartbeat that raft has got in place of a lease request.
type passedOn struct{ at, granted time.Time }

// lastContact returns when the leader was last heard. Raft's own time is later during a stretched lease.
func (h *leaderContact) lastContact(r *raft.Raft) time.Time {
	at := r.LastContact()
	if p := h.last.Load(); p != nil && p.at.Equal(at) {
		return p.granted
	}
	return at
}

// Heard implements lease.Node. It gives raft a heartbeat from the leader that this node follows, at most
// ten times in the period after which raft would stand for election. All other changes to raft's
// state are left to raft's own messages.
func (l *leaseRunner) Heard(leader string, term uint64) {
	h, now := &l.transport.heard, l.now()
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
	granted := time.Now().Add(-l.machine.Silence())
	pass := func() {
		(*handle)(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header, Term: term}, RespChan: make(chan raft.RPCResponse, 1)})
		h.last.Store(&passedOn{r.LastContact(), granted})
	}
	// Another goroutine would wake a thread. But a raft that has just timed out changes its state, and may wait for the disk.
	if time.Since(r.LastContact()) < l.cfg.Profile.Heartbeat/2 {
		pass()
	} else {
		l.after = append(l.after, pass)
	}
}
