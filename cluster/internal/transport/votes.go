package transport

import (
	"context"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"
)

// maxDelayedVotes bounds the vote requests waiting for a promise to end. Further requests
// are refused.
const maxDelayedVotes = 16

// Consumer implements raft.Transport. It returns the peers' requests to raft, but withholds a
// vote request while a promise to a leader forbids that vote. See raft.md: consumer.
func (t *Transport) Consumer() <-chan raft.RPC { return t.allowed }

// ForwardRequests forwards the peers' requests to raft until ctx ends.
func (t *Transport) ForwardRequests(ctx context.Context) error {
	var delayed errgroup.Group
	defer func() { _ = delayed.Wait() }() // the functions return no error
	delayed.SetLimit(maxDelayedVotes)
	requests := t.NetworkTransport.Consumer()
	for {
		var rpc raft.RPC
		select {
		case <-ctx.Done():
			return nil
		case rpc = <-requests:
		}
		switch request := rpc.Command.(type) {
		case *raft.RequestVoteRequest:
			if !delayed.TryGo(func() error { t.forwardVote(ctx, rpc, request); return nil }) {
				rpc.Respond(&raft.RequestVoteResponse{RPCHeader: t.Header}, nil)
			}
		case *raft.RequestPreVoteRequest:
			if !t.Promises.MayPreVote(string(request.ID)) {
				rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: t.Header}, nil)
				continue
			}
			t.toRaft(ctx, rpc)
		case *raft.TimeoutNowRequest: // the leader transfers leadership to this node
			t.Promises.Called(string(request.ID))
			t.toRaft(ctx, rpc)
		default:
			t.toRaft(ctx, rpc)
		}
	}
}

// forwardVote forwards a vote request to raft once no promise forbids the vote. If the promise
// is renewed in the meantime, it refuses the vote.
func (t *Transport) forwardVote(ctx context.Context, rpc raft.RPC, request *raft.RequestVoteRequest) {
	decided := make(chan bool, 1)
	t.Promises.HandleVote(string(request.ID), request.Term, func(allowed bool) { decided <- allowed })
	select {
	case <-ctx.Done():
		return
	case allowed := <-decided:
		if !allowed {
			rpc.Respond(&raft.RequestVoteResponse{RPCHeader: t.Header}, nil)
			return
		}
	}
	answers := make(chan raft.RPCResponse, 1)
	if !t.toRaft(ctx, raft.RPC{Command: request, RespChan: answers}) {
		return
	}
	select {
	case <-ctx.Done():
	case answer := <-answers:
		response, isVote := answer.Response.(*raft.RequestVoteResponse)
		t.Promises.VoteDecided(request.Term, isVote && response.Granted)
		rpc.RespChan <- answer
	}
}
