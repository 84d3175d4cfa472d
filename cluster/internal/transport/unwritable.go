package transport

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's main loop would wait for a disk that refuses writes, and each message after that would keep a connection. So the
// Transport keeps those messages from raft that it would have to store. See raft.md: store-errors.

// refusalPoll is how often a message that waits for the main loop looks at the disk.
const refusalPoll = 100 * time.Millisecond

// unstorable returns an error if raft could not store what follows from a request.
func (t *Transport) unstorable(request any) error {
	commands := 0
	if r, ok := request.(*raft.AppendEntriesRequest); ok {
		if _, _, term := t.Indexes(); len(r.Entries) == 0 && r.Term <= term {
			return nil
		}
		for _, e := range r.Entries {
			if e.Type == raft.LogCommand {
				commands += len(e.Data)
			}
		}
	}
	return t.MayStore(commands)
}

// toRaft hands a request to raft, or answers it with an error. It returns false when ctx ends first.
func (t *Transport) toRaft(ctx context.Context, rpc raft.RPC) bool {
	err := t.unstorable(rpc.Command)
	if err != nil {
		t.heedTerm(ctx, rpc.Command)
	}

	for err == nil {
		select {
		case <-ctx.Done():
			return false
		case t.allowed <- rpc:
			return true
		case <-time.After(refusalPoll):
			err = t.MayStore(0)
		}
	}
	rpc.Respond(nil, err)
	return true
}

// heedTerm ends this node's leadership if a request that raft does not get is from a later term.
func (t *Transport) heedTerm(ctx context.Context, request any) {
	var theirs uint64
	switch r := request.(type) {
	case *raft.AppendEntriesRequest:
		theirs = r.Term
	case *raft.RequestVoteRequest:
		theirs = r.Term
	}

	if r := t.Raft(); r != nil && r.State() == raft.Leader && theirs > r.CurrentTerm() {
		t.StepDown(ctx, r.CurrentTerm())
	}
}
