package transport

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestNotifierKeepsToItsTerm: in a later term, the committed entry at an index may differ from
// the entry that the follower has.
func TestNotifierKeepsToItsTerm(t *testing.T) {
	for now, want := range map[uint64]int{3: 1, 4: 0} {
		var told atomic.Int32
		h := commitNotifier{
			send: func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error {
				told.Add(1)
				return nil
			},
			indexes: func() (committed, last, term uint64) { return 7, 7, now },
		}
		h.appended("f", "address", &raft.AppendEntriesRequest{Term: 3, Entries: []*raft.Log{{Index: 7, Term: 3}}})
		h.close()
		if got := int(told.Load()); got != want {
			t.Errorf("in term %d: %d notifications, want %d", now, got, want)
		}
	}
}

// TestNotifierSendsLaterCommits: an entry is committed while a follower is being notified of an
// earlier one. The follower must not have to wait for raft.
func TestNotifierSendsLaterCommits(t *testing.T) {
	var committed atomic.Uint64
	committed.Store(7)
	sending, told := make(chan struct{}), make(chan uint64, 9)
	h := commitNotifier{
		send: func(_ raft.ServerID, _ raft.ServerAddress, request *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
			told <- request.LeaderCommitIndex
			<-sending
			return nil
		},
		indexes: func() (uint64, uint64, uint64) { i := committed.Load(); return i, i, 3 },
	}
	h.appended("f", "address", &raft.AppendEntriesRequest{Term: 3, Entries: []*raft.Log{{Index: 7, Term: 3}}})
	<-told
	committed.Store(8)
	h.appended("f", "address", &raft.AppendEntriesRequest{Term: 3, Entries: []*raft.Log{{Index: 8, Term: 3}}})
	close(sending)
	select {
	case got := <-told:
		if got != 8 {
			t.Errorf("notified of %d, want 8", got)
		}
	case <-time.After(20 * time.Second):
		t.Error("the follower was not notified")
	}
	h.close()
}
