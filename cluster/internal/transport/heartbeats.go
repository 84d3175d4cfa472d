package transport

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// SetHeartbeatHandler implements raft.Transport.
func (t *Transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.heard.handle.Store(&handle)
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if err := t.unstorable(rpc.Command); err != nil {
			rpc.Respond(nil, err)
			return
		}
		handle(rpc)
	})
}

// leaderContact is the state of Heard, which passes granted lease requests to this
// node's raft as heartbeats.
type leaderContact struct {
	handle atomic.Pointer[func(raft.RPC)] // raft's handler; nil until raft runs
	next   time.Duration                  // no heartbeat is passed on before this time; guarded by the lock of the serving.Runner
	last   atomic.Pointer[passedOn]
}

// passedOn is a heartbeat that raft has got in place of a lease request.
type passedOn struct{ at, granted time.Time }

// LastContact returns when the leader was last heard. Raft's own time is later during a stretched lease.
func (t *Transport) LastContact(r *raft.Raft) time.Time {
	at := r.LastContact()
	if p := t.heard.last.Load(); p != nil && p.at.Equal(at) {
		return p.granted
	}
	return at
}

// Heard implements serving.Raft. It gives raft a heartbeat from the leader that this node follows, at most
// ten times in the period after which raft would stand for election. All other changes to raft's
// state are left to raft's own messages.
func (t *Transport) Heard(leader string, term uint64, now time.Duration, silence func() time.Duration) (later func()) {
	h := &t.heard
	r, handle := t.Raft(), h.handle.Load()
	if now < h.next || r == nil || handle == nil || r.State() != raft.Follower || r.CurrentTerm() != term {
		return nil
	}
	address, id := r.LeaderWithID()
	if string(id) != leader {
		return nil
	}
	h.next = now + t.Heartbeat/10
	header := t.Header
	header.ID, header.Addr = []byte(leader), []byte(address)
	granted := time.Now().Add(-silence())
	pass := func() {
		(*handle)(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header, Term: term}, RespChan: make(chan raft.RPCResponse, 1)})
		h.last.Store(&passedOn{r.LastContact(), granted})
	}
	// Another goroutine would wake a thread. But a raft that has just timed out changes its state, and may wait for the disk.
	if time.Since(r.LastContact()) < t.Heartbeat/2 {
		pass()
		return nil
	}
	return pass
}
