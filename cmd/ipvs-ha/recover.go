package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/agent"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
)

func recoverCommand(o *options) *cobra.Command {
	var file string
	var dead []string
	var yes bool
	cmd := &cobra.Command{
		Use:   "recover [--config FILE] --dead NODE[,NODE...] [--yes]",
		Short: "Start a new cluster from this node after a permanent loss of the majority",
		Long: `Make this node the only member of a new cluster, which keeps the table. Use it
only if a majority of the members is lost for good. If the lost nodes can still be
started, start them instead.

In a pair, run it without --config while the survivor's agent runs. The survivor keeps
serving, and accepts changes again. The dead peer may return, or be replaced: it joins by
itself.

In any other cluster, stop the agent first, and name its file with --config.

--dead lists all lost members by name or id. You confirm that they are down and will
never restart with their old data directories. Otherwise both they and this node serve the
VIPs. The remaining members can join the new cluster once their data directories are
emptied.

Run recover on one node only, because each node that runs it becomes a cluster of its own
and takes the VIPs. Choose the surviving node with the most recent log: the highest term
and, among equal terms, the highest index.

Without --yes, recover only prints what it would do.`,
		Example: `  ipvs-ha recover --dead d1 --yes
  ipvs-ha recover --config /etc/ipvs-ha/config.yaml --dead d2,d3
  ipvs-ha recover --config /etc/ipvs-ha/config.yaml --dead d2,d3 --yes`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			switch {
			case file == "" && len(dead) == 1 && dead[0] != "":
				return o.withClient(cmd, func(ctx context.Context, client *api.Client) error {
					return recoverPair(ctx, cmd.OutOrStdout(), client, dead[0], yes)
				})
			case file == "" || len(dead) == 0:
				return usagef("recover: --config FILE and --dead NODE[,NODE...] are required; on the running half of a pair, only --dead NODE")
			case o.api != "" || o.cluster != "":
				return usagef("recover: --config is for a stopped node of this host, and --api and --cluster are for a running one; leave one out")
			}
			cfg, err := configs.Load(file)
			if err != nil {
				return err
			}
			log, err := newLogger(cmd.ErrOrStderr(), "error", "text")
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
			id, err := r.Run()
			if err != nil {
				return err
			}
			fmt.Fprintf(out, "\nDone: cluster %s has id %s. Start this node's agent.\n", cfg.Cluster.Name, id)
			return nil
		},
	}
	cmd.Flags().StringVar(&file, "config", "", "configuration `file` of the stopped agent")
	cmd.Flags().StringSliceVar(&dead, "dead", nil, "all lost `nodes`, by name or id, separated by commas")
	cmd.Flags().BoolVar(&yes, "yes", false, "start the new cluster instead of printing the plan")
	return cmd
}

// recoverPair recovers the running half of a pair.
func recoverPair(ctx context.Context, w io.Writer, client *api.Client, dead string, yes bool) error {
	if err := client.Recover(ctx, dead, !yes); err != nil {
		return err
	}
	if yes {
		fmt.Fprintf(w, "Done: %s is no longer a member, and changes are accepted. When it returns or is replaced, it joins by itself.\n", dead)
		return nil
	}
	fmt.Fprintf(w, `%[1]s does not answer, and its beacons do not arrive. The survivor would keep serving, become
the only member of a new cluster, and accept changes. No acknowledged change is lost.

If %[1]s is still running, both may serve the VIPs until they hear each other. Do not run recover there too.

Nothing was changed. To start the new cluster, run the command again with --yes.
`, dead)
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
