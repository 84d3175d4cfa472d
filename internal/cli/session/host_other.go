//go:build !linux

package session

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"
)

// LinuxCommand returns a command that fails with any arguments.
func LinuxCommand(name string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Short:              "Only on Linux",
		DisableFlagParsing: true,
		RunE:               func(*cobra.Command, []string) error { return NeedsLinux(name) },
	}
}

// NeedsLinux returns the error of something that this system cannot do.
func NeedsLinux(what string) error {
	return fmt.Errorf("%s needs Linux, and this program is built for %s; run the command on a node of the cluster", what, runtime.GOOS)
}
