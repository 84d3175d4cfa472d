//go:build !linux

package migrate

import (
	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// This file stands in for the files that are built only for Linux, so that the client commands build elsewhere.

func withPairFlags(cmd *cobra.Command, _ *string) *cobra.Command {
	cmd.Flags().Func("peer", "only on Linux", func(string) error { return session.NeedsLinux("import keepalived --peer") })
	return cmd
}

func dialKernel() (*kernel.Client, error) { return nil, session.NeedsLinux("access to IPVS") }
