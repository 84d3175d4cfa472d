package cluster

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// Files in the data directory.
const (
	identityName  = "node.json"
	logName       = "raft.db"      // raft's log, term and vote, and the stamp of node.json
	snapshotsName = "snapshots"    // directory, created by raft.FileSnapshotStore
	bookName      = "members.json" // the address book
)

// Package cluster exports and explains these errors.
var (
	dirErrRemoved     = peer.NewError("removed", "this node was removed from the cluster")
	dirErrCopied      = peer.NewError("copied", "a data directory was copied")
	dirErrDamaged     = errors.New("damaged data directory")
	dirErrTooOld      = errors.New("this release is too old")
	dirErrDiskStalled = errors.New("the disk is stalled or failing")
)

// inUse returns the error for a data directory that another process has locked.
func inUse(dir string) error {
	return fmt.Errorf("an agent is using the data directory %s; stop it first (systemctl stop ipvs-ha)", dir)
}

// damaged returns an error that matches ErrDamaged and contains the remedy. problem is a phrase
// about file, which is in the data directory dir.
func damaged(dir, file, problem string) error {
	return fmt.Errorf("%w: %s %s; to rejoin the cluster as a new node, delete %s and start the agent again",
		dirErrDamaged, filepath.Join(dir, file), problem, dir)
}
