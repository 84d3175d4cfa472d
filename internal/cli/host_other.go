//go:build !linux

package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// This file stands in for all files that are built only for Linux, so that the client commands build elsewhere.

func agentCommand(string) *cobra.Command { return linuxCommand("agent") }
func checkerCommand() *cobra.Command     { return linuxCommand("checker") }
func releaseCommand() *cobra.Command     { return linuxCommand("release") }
func setupCommand() *cobra.Command       { return linuxCommand("setup") }
func turnCommand() *cobra.Command        { return linuxCommand("turn") }

func doctorCommand(*options) *cobra.Command    { return linuxCommand("doctor") }
func addMemberCommand(*options) *cobra.Command { return linuxCommand("add") }

func withPairFlags(cmd *cobra.Command, _ *string) *cobra.Command {
	cmd.Flags().Func("peer", "only on Linux", func(string) error { return needsLinux("import keepalived --peer") })
	return cmd
}

func recoverStopped(*cobra.Command, string, []string, bool, bool) error {
	return needsLinux("recover --config")
}

func dialKernel() (*kernel.Client, error) { return nil, needsLinux("access to IPVS") }

func failureStatus(error) int { return exitFailed }

// linuxCommand returns a command that fails with any arguments.
func linuxCommand(name string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Short:              "Only on Linux",
		DisableFlagParsing: true,
		RunE:               func(*cobra.Command, []string) error { return needsLinux(name) },
	}
}

func needsLinux(what string) error {
	return fmt.Errorf("%s needs Linux, and this program is built for %s; run the command on a node of the cluster", what, runtime.GOOS)
}
