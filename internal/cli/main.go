// Package cli has the commands of ipvs-ha.
package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
)

// version is the one that Main has got.
var version = release.Version

// Main runs the command line of this process, and exits.
func Main(linked string) {
	version = linked

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, commandLine(os.Args), os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}
