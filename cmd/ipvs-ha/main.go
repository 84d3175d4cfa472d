// Command ipvs-ha is the node agent and its command-line client.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/internal/release"
)

// version can be replaced by the linker: -X main.version=TEXT.
var version = release.Version

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, commandLine(os.Args), os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}
