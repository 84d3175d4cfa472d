// Package cli is the command line of ipvs-ha. It has the root command, the help and the completion, and turns errors
// into exit statuses. The other commands are in the families table, report, host, migrate and members, which do not
// import each other. What they share is in package session.
package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/migrate"
)

// Main runs the command line of this process, and exits. An empty version stands for that of the release.
func Main(version string) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, version, migrate.CommandLine(os.Args), os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}
