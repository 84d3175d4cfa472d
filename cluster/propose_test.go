package cluster

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func TestClassify(t *testing.T) {
	for _, tt := range []struct {
		err, is error
		says    string
	}{
		{raft.ErrNotLeader, errAgain, "not the leader: node is not the leader"},
		{raft.ErrLeadershipLost, ErrUnknown, "outcome unknown: the leader was lost while writing the change"},
		{raft.ErrRaftShutdown, ErrUnknown, "outcome unknown: raft is already shutdown"},
	} {
		if err := classify(tt.err); !errors.Is(err, tt.is) || err.Error() != tt.says {
			t.Errorf("%v: %v, want %s", tt.err, err, tt.says)
		}
	}
}
