package cli

import (
	"errors"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// failureStatus returns the exit status for an error that may be an agent's.
func failureStatus(err error) int {
	switch {
	case errors.Is(err, cluster.ErrRemoved), errors.Is(err, cluster.ErrCopied), errors.Is(err, cluster.ErrDamaged):
		return exitRemoved
	case errors.Is(err, cluster.ErrDiskStalled):
		return exitDisk
	}
	return exitFailed
}

// dialKernel connects to this host's IPVS.
func dialKernel() (*kernel.Client, error) { return kernel.Dial() }
