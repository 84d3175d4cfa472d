//go:build !linux

package host

import (
	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// This file stands in for the files that are built only for Linux, so that the client commands build elsewhere.

func AgentCommand(string) *cobra.Command { return session.LinuxCommand("agent") }
func CheckerCommand() *cobra.Command     { return session.LinuxCommand("checker") }
func ReleaseCommand() *cobra.Command     { return session.LinuxCommand("release") }
func SetupCommand() *cobra.Command       { return session.LinuxCommand("setup") }
func TurnCommand() *cobra.Command        { return session.LinuxCommand("turn") }

func DoctorCommand(*session.Options) *cobra.Command { return session.LinuxCommand("doctor") }

func FailureStatus(error) int { return session.ExitFailed }
