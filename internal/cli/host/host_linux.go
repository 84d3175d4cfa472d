package host

import (
	"errors"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// FailureStatus returns the exit status for an error that may be an agent's.
func FailureStatus(err error) int {
	switch {
	case errors.Is(err, cluster.ErrRemoved), errors.Is(err, cluster.ErrCopied), errors.Is(err, cluster.ErrDamaged):
		return session.ExitRemoved
	case errors.Is(err, cluster.ErrDiskStalled):
		return session.ExitDisk
	}
	return session.ExitFailed
}
