package cluster

import (
	"context"
	"io"

	"github.com/hashicorp/raft"
)

// A Replica is what a node needs from Config.FSM to keep its state equal to that of the other
// members. Its methods, and the Snapshot method of the FSM, are called from any goroutine.
type Replica interface {
	// Readable returns an error if only a later release understands the command.
	Readable(command []byte) error
	// Raised receives a value when Config.MinLevel may have changed.
	Raised() <-chan struct{}
	// Digests returns digests of recent states, oldest first. All replicas choose the same indexes,
	// except for the last digest, which is that of the current state.
	Digests() []Digest
	// Adopt replaces the state with a snapshot from another replica, and brings it up to the index of
	// the replaced state with the entries that read returns.
	Adopt(ctx context.Context, snapshot io.Reader, read func(index uint64, entry *raft.Log) error) error
}

// A Digest summarizes the state of a Replica at one log index.
type Digest struct {
	Index    uint64 `json:"index"`
	Sum      string `json:"sum"`
	Progress uint64 `json:"progress"` // lower on a replica that has skipped entries
}
