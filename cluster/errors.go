package cluster

import (
	"errors"
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// errors.Is recognizes the errors made by peer.NewError even when another node returns them.
var (
	// ErrNoLeader means that no leader could be reached in time. The request was definitely not
	// carried out.
	ErrNoLeader = peer.NewError("no-leader", "the cluster has no leader")
	// ErrUnknown means that the outcome is unknown. The request may have been carried out, or may
	// still be.
	ErrUnknown = peer.NewError("unknown", "outcome unknown")
	// ErrTooLarge means that a command or a request exceeds its size limit.
	ErrTooLarge = peer.ErrTooLarge
	// ErrRemoved means that this node was removed from its cluster.
	ErrRemoved = datadir.ErrRemoved
	// ErrCopied means that two nodes are running with copies of one data directory. The node that gets
	// this error must stop permanently.
	ErrCopied = datadir.ErrCopied
	// ErrSuperseded means that the other half of this node's pair has recovered the cluster alone. Call New
	// again, with an empty state machine: it moves raft's files aside, and the node joins with a new id.
	ErrSuperseded = errors.New("this node is superseded")
	// ErrDamaged means that a file in the data directory is missing, damaged, or older than the
	// others. Votes or acknowledged changes may be lost, so no node may run with the directory.
	ErrDamaged = datadir.ErrDamaged
	// ErrTooOld means that the data directory or the cluster needs a later release. The directory is intact.
	ErrTooOld = datadir.ErrTooOld
	// ErrDiskStalled means that a write to the data directory failed or did not finish in time.
	// Writes may still hang, so the process must exit.
	ErrDiskStalled = datadir.ErrDiskStalled
	// ErrNotFound means that no member has that name or id.
	ErrNotFound = peer.NewError("not-found", "no member has the name or id")
	// ErrRefused means that a node refused the request. The message gives the reason.
	ErrRefused = peer.ErrRefused

	// errUnproven means that a voter keeps its groups for now, because their heirs have not passed the gate.
	errUnproven = peer.NewError("unproven", "a group cannot move yet")
	// errAgain means that the node is not the leader, or cannot carry out the request now. Nothing
	// was done, and the request may be sent to the leader again.
	errAgain = peer.NewError("again", "not the leader")
)

// NotFound returns a user-facing error for an unknown name or id. It matches ErrNotFound.
func NotFound(nameOrID string) error {
	return fmt.Errorf("%w %q; list the members with: ipvs-ha members", ErrNotFound, nameOrID)
}

// checkLevel returns an error that matches ErrTooOld if what needs a level above the supported one.
func checkLevel(what string, needs, supported int) error {
	if needs <= supported {
		return nil
	}
	return fmt.Errorf("%w: %s has level %d, this node supports levels up to %d: upgrade this node", ErrTooOld, what, needs, supported)
}
