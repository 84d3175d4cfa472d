package setup

import (
	"context"
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/hostnet"
)

// syncInterface returns the value of sync.interface, or "" for none.
func (s *Setup) syncInterface(ctx context.Context) (string, error) {
	switch {
	case s.Sync == "none", s.IsWitness && s.Sync == "":
		return "", nil
	case s.IsWitness: // the directors' line, with --witness added
		fmt.Fprintln(s.Out, "--sync-interface is left out: a witness runs no sync daemon")
		return "", nil
	case s.Sync != "":
		hosts, err := hostnet.List()
		if err != nil {
			return "", err
		}
		named, err := hosts.Named(s.Sync)
		if err != nil {
			return "", flagf("--sync-interface: %w", err)
		}
		return named.Name, nil
	case s.former.Sync.Interface != "", s.formerInterface != "": // a node that is set up has made its choice
		return s.former.Sync.Interface, nil
	}
	daemons, err := s.Daemons(ctx)
	if err != nil {
		fmt.Fprintf(s.Out, "cannot tell whether a sync daemon runs on this host: %v\nto take over from keepalived, run this command again with --sync-interface and --force\n", err)
	}
	if len(daemons) == 0 {
		return "", nil
	}
	fmt.Fprintf(s.Out, "a sync daemon runs on %s, so connections are synced there too; --sync-interface none prevents that\n", daemons[0].Interface)
	return daemons[0].Interface, nil
}
