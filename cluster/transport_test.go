package cluster

import (
	"testing"

	"github.com/hashicorp/raft"
)

// TestRaftMessageAfterPeerRestart: a follower has connections from before the peer's restart. It
// must not lose its next vote request, and the election, to such a connection.
func TestRaftMessageAfterPeerRestart(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, nodes := three(t, nil)
		_, followers := leaderOf(nodes...)
		from, to := followers[0], followers[1]
		id, address := raft.ServerID(to.id), raft.ServerAddress(to.id+"@"+to.cfg.advertised())
		header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte(from.id), Addr: []byte(from.cfg.advertised())}
		for name, send := range map[string]func() error{ // with an outdated term
			"vote": func() error {
				return from.transport.RequestVote(id, address, &raft.RequestVoteRequest{RPCHeader: header}, &raft.RequestVoteResponse{})
			},
			"pre-vote": func() error {
				return from.transport.RequestPreVote(id, address, &raft.RequestPreVoteRequest{RPCHeader: header}, &raft.RequestPreVoteResponse{})
			},
			"heartbeat": func() error {
				return from.transport.AppendEntries(id, address, &raft.AppendEntriesRequest{RPCHeader: header}, &raft.AppendEntriesResponse{})
			},
		} {
			if err := send(); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			to.closeAccepted()
			if err := send(); err != nil {
				t.Errorf("%s after the peer has closed its connections: %v", name, err)
			}
		}
	})
}
