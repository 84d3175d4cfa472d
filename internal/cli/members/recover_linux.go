package members

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// recoverStopped recovers the stopped node of this host whose configuration is in file.
func recoverStopped(cmd *cobra.Command, file string, dead []string, yes, force bool) (err error) {
	cfg, err := session.LoadConfig(cmd, file)
	if err != nil {
		return err
	}
	log, err := session.NewLogger(cmd, cmd.ErrOrStderr(), "error", "text")
	if err != nil {
		return err
	}
	if err := becomeOwner(cfg.DataDir); err != nil {
		return err
	}
	r, err := agent.OpenRecovery(cfg, dead, log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	out := cmd.OutOrStdout()
	printRecovery(out, cfg.Cluster.Name, r)
	if !yes {
		fmt.Fprintln(out, "\nNothing was changed. To start the new cluster, run the command again with --yes.")
		return nil
	}
	if r.Outdated && !force {
		return errors.New("recover: nothing was changed; start the other director, or add --force to give its changes up")
	}
	id, err := r.Run()
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "\nDone: cluster %s has id %s. Start this node's agent.\n", cfg.Cluster.Name, id)
	return nil
}

// becomeOwner drops from root to the owner of dir. The agent runs as that user, and could not use
// files owned by root.
func becomeOwner(dir string) error {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 {
		return nil // OpenRecovery reports a missing directory
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok || owner.Uid == 0 {
		return nil
	}
	if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(int(owner.Gid)), syscall.Setuid(int(owner.Uid))); err != nil {
		return fmt.Errorf("become the owner of %s: %w", dir, err)
	}
	return nil
}

// printRecovery prints what r will do.
func printRecovery(w io.Writer, name string, r *cluster.Recovery) {
	fmt.Fprintf(w, "Cluster %s (id %s). The log of %s ends at term %d, index %d.\n\n", name, r.ClusterID, r.Node.Name, r.LastTerm, r.LastIndex)
	fmt.Fprintf(w, "members before  %s\n", listMembers(r.Members))
	fmt.Fprintf(w, "dead            %s\n", listMembers(r.Dead))
	fmt.Fprintf(w, "members after   %s, with a new cluster id\n", r.Node.Name)
	fmt.Fprint(w, "\nWrites that only the dead members have are lost, even acknowledged ones.\n")
	if r.Outdated {
		fmt.Fprint(w, outdatedWarning)
	}
	fmt.Fprint(w, "If dead members are still running, or restart with their old data directories, two clusters may serve the VIPs.\n")
	if len(r.Others) > 0 {
		fmt.Fprintf(w, "Not in the new cluster: %s. Do not run recover there. Empty their data directories before they join.\n", listMembers(r.Others))
	}
}

func listMembers(list []cluster.Member) string {
	names := make([]string, 0, len(list))
	for _, m := range list {
		name := m.Name
		if m.Name != m.ID {
			name += " (" + m.ID + ")"
		}
		switch {
		case !m.Voter:
			name += ", non-voter"
		case m.Witness:
			name += ", witness"
		}
		names = append(names, name)
	}
	return strings.Join(names, "; ")
}
