//go:build !linux

package members

import (
	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// This file stands in for the files that are built only for Linux, so that the client commands build elsewhere.

func addMemberCommand(*session.Options) *cobra.Command { return session.LinuxCommand("add") }

func recoverStopped(*cobra.Command, string, []string, bool, bool) error {
	return session.NeedsLinux("recover --config")
}
