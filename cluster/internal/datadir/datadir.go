// Package datadir keeps a node's data directory: its record, raft's log and snapshots, and the watch on the disk.
//
// A node must not run when votes or acknowledged entries are missing from its directory. Each log
// entry has a checksum. raft.db and node.json each record the other's revision. node.json records
// how far the log has advanced, and so do the other members while they run.
package datadir

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// Files in the data directory.
const (
	IdentityName  = "node.json"
	LogName       = "raft.db"      // raft's log, term and vote, and the stamp of node.json
	SnapshotsName = "snapshots"    // directory, created by raft.FileSnapshotStore
	BookName      = "members.json" // the address book
)

// Package cluster exports and explains these errors.
var (
	ErrRemoved     = peer.NewError("removed", "this node was removed from the cluster")
	ErrCopied      = peer.NewError("copied", "a data directory was copied")
	ErrDamaged     = errors.New("damaged data directory")
	ErrTooOld      = errors.New("this release is too old")
	ErrDiskStalled = errors.New("the disk is stalled or failing")
)

// ErrInUse means that another process has locked the data directory.
var ErrInUse = errors.New("an agent is using the data directory")

// inUse returns an error that matches ErrInUse and contains the remedy.
func inUse(dir string) error {
	return fmt.Errorf("%w %s; stop it first (systemctl stop ipvs-ha)", ErrInUse, dir)
}

// Damaged returns an error that matches ErrDamaged and contains the remedy. problem is a phrase
// about file, which is in the data directory dir.
func Damaged(dir, file, problem string) error {
	return &DamageError{
		Problem: filepath.Join(dir, file) + " " + problem,
		Remedy:  "to rejoin the cluster as a new node, delete " + dir + " and start the agent again",
	}
}

// A DamageError matches ErrDamaged.
type DamageError struct{ Problem, Remedy string }

func (e *DamageError) Error() string {
	return fmt.Sprintf("%v: %s; %s", ErrDamaged, e.Problem, e.Remedy)
}

func (*DamageError) Unwrap() error { return ErrDamaged }
