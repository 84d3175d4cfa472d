//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/cmd/ipvs-ha/internal/hostnet"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// syncInterface returns the value of sync.interface, or "" for none.
func (s *setup) syncInterface(cmd *cobra.Command) (string, error) {
	out := cmd.OutOrStdout()
	switch {
	case s.sync == "none", s.isWitness && s.sync == "":
		return "", nil
	case s.isWitness: // the directors' line, with --witness added
		fmt.Fprintln(out, "--sync-interface is left out: a witness runs no sync daemon")
		return "", nil
	case s.sync != "":
		hosts, err := hostnet.List()
		if err != nil {
			return "", err
		}
		named, err := hosts.Named(s.sync)
		if err != nil {
			return "", usagef("setup: --sync-interface: %w", err)
		}
		return named.Name, nil
	}
	daemons, err := runningDaemons(cmd.Context())
	if err != nil {
		fmt.Fprintf(out, "cannot tell whether a sync daemon runs on this host: %v\nto take over from keepalived, run this command again with --sync-interface and --force\n", err)
	}
	if daemons = multicasting(daemons); len(daemons) == 0 {
		return "", nil
	}
	fmt.Fprintf(out, "a sync daemon runs on %s, so connections are synced there too; --sync-interface none prevents that\n", daemons[0].Interface)
	return daemons[0].Interface, nil
}

// runningDaemons returns the sync daemons of this host's kernel. Tests replace it.
var runningDaemons = func(ctx context.Context) ([]ipvs.Daemon, error) {
	if _, err := os.Stat("/proc/net/ip_vs"); errors.Is(err, os.ErrNotExist) { // Dial would load the module
		return nil, nil
	}
	k, err := kernel.Dial()
	if err != nil {
		return nil, err
	}
	defer k.Close()
	return k.Daemons(ctx)
}
