package transport

import (
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// A commitNotifier sends the leader's new commit index to the followers at once. Raft itself
// sends it with the next entry, or after one to two times Profile.Commit. Until then
// only the leader would have applied a change to its kernel.
//
// Each notification resends the last request that the follower has acknowledged, without the
// entries and with the new commit index. Raft's own goroutine sends the same message a moment
// later. See raft.md: commit-index.
type commitNotifier struct {
	send func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
	// indexes returns the index of the newest committed entry, the index of the newest entry,
	// and raft's term, read in that order.
	indexes func() (committed, last, term uint64)

	mu        sync.Mutex
	followers map[raft.ServerID]*follower
	closed    bool
	sending   sync.WaitGroup // no goroutine is added after close
}

// A follower is the leader's view of a follower's log.
type follower struct {
	target raft.ServerAddress
	// request is the last acknowledged request, without its entries. LeaderCommitIndex is the
	// newest commit index sent to the follower.
	request raft.AppendEntriesRequest
	busy    bool // a notification is being sent
}

// appended records that a follower has acknowledged the entries of a request. If these
// entries are already committed, it notifies the follower.
func (c *commitNotifier) appended(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest) {
	if len(args.Entries) == 0 {
		return
	}
	end := args.Entries[len(args.Entries)-1]
	request := *args
	request.Entries, request.PrevLogEntry, request.PrevLogTerm = nil, end.Index, end.Term
	c.mu.Lock()
	if c.followers == nil {
		c.followers = map[raft.ServerID]*follower{}
	}
	f := c.followers[id]
	if f == nil {
		f = &follower{}
		c.followers[id] = f
	}
	f.target, f.request = target, request
	c.mu.Unlock()
	c.notify(id)
}

// committed notifies all followers of a new commit index.
func (c *commitNotifier) committed() {
	c.mu.Lock()
	ids := slices.Collect(maps.Keys(c.followers))
	c.mu.Unlock()
	for _, id := range ids {
		c.notify(id)
	}
}

// notify sends the commit index to a follower that has the whole log. If more entries are to
// come, raft sends the index with them. notify does not wait for the answer, and leaves a
// failure to raft. A request from an earlier term is not reused, because the entry at its index
// may have been replaced.
func (c *commitNotifier) notify(id raft.ServerID) {
	committed, last, term := c.indexes()
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.followers[id]
	if c.closed || f.busy || f.request.Term != term || f.request.PrevLogEntry < last || committed < last || f.request.LeaderCommitIndex >= committed {
		return
	}
	f.busy, f.request.LeaderCommitIndex = true, committed
	request, target := f.request, f.target
	c.sending.Go(func() {
		var response raft.AppendEntriesResponse
		_ = c.send(id, target, &request, &response)
		c.mu.Lock()
		f.busy = false
		c.mu.Unlock()
		c.notify(id) // more entries may have been committed since
	})
}

// close waits for in-flight notifications. The caller closes the connections
// first, so that this wait is short.
func (c *commitNotifier) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.sending.Wait()
}
