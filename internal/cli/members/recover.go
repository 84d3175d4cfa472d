package members

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// RecoverCommand returns the command ipvs-ha recover.
func RecoverCommand(o *session.Options) *cobra.Command {
	var file string
	var dead []string
	var yes, force bool
	cmd := &cobra.Command{
		Use:   "recover [--config FILE] --dead NODE[,NODE...] [--yes]",
		Short: "Accept changes again without a pair's dead peer, or after a lost majority",
		Long: `Declare other members dead, so that this node accepts changes again. It keeps the table.
If you can start those members, do that instead.

A pair refuses changes after one director has crashed. If a change cannot wait, run recover
on the survivor, without --config and while its agent runs. The survivor keeps serving. The
dead peer may return, or be replaced: it joins by itself. With cluster.changes_alone, that
peer may have accepted changes while this director was stopped. The command then warns, and
needs --force.

In any other cluster, use recover only if a majority of the members is lost for good. Stop
the agent first, and run recover on its host. It becomes the only member of a new cluster.

--dead lists all lost members by name or id. You confirm that they are down and will
never restart with their old data directories. Otherwise both they and this node serve the
VIPs. The remaining members can join the new cluster once their data directories are
emptied.

Run recover on one node only, because each node that runs it becomes a cluster of its own
and takes the VIPs. Choose the surviving node with the most recent log: the highest term
and, among equal terms, the highest index.

Without --yes, recover only prints what it would do.`,
		Example: `  ipvs-ha recover --dead d1 --yes
  ipvs-ha recover --dead d2,d3
  ipvs-ha recover --dead d2,d3 --yes`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case file == "" && len(dead) == 1 && dead[0] != "" && !stoppedHere(o, cmd):
				return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
					return recoverPair(ctx, cmd.OutOrStdout(), client, dead[0], yes, force)
				})
			case len(dead) == 0 || slices.Contains(dead, ""):
				return session.Usagef("recover: --dead NODE[,NODE...] is required")
			case file == "" && (o.API != "" || o.Cluster != ""):
				return session.Usagef("recover: a running agent recovers only a pair, with one --dead NODE; otherwise stop it, and run recover on its host")
			case o.API != "" || o.Cluster != "":
				return session.Usagef("recover: --config is for a stopped node of this host, and --api and --cluster are for a running one; leave one out")
			}
			return recoverStopped(cmd, file, dead, yes, force)
		},
	}
	session.ConfigFlag(cmd, &file)
	cmd.Flags().StringSliceVar(&dead, "dead", nil, "all lost `nodes`, by name or id, separated by commas")
	cmd.Flags().BoolVar(&yes, "yes", false, "start the new cluster instead of printing the plan")
	cmd.Flags().BoolVar(&force, "force", false, "recover a director of a pair although its table may be old")
	return cmd
}

// stoppedHere reports whether no other agent was chosen, and this host has a node whose agent is not running. Half of a
// pair does not count: it should recover while it serves.
func stoppedHere(o *session.Options, cmd *cobra.Command) bool {
	cfg, err := session.LoadConfig(cmd, "")
	if err != nil || cfg.Cluster.Pair || o.API != "" || os.Getenv("IPVS_HA_API") != "" {
		return false
	}
	client, err := o.Connect()
	if err != nil {
		return false
	}
	client.Close()
	conn, err := net.Dial("unix", cfg.API.Socket)
	if err == nil {
		conn.Close()
	}
	return o.Target == "" && (errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED))
}

const outdatedWarning = `Warning: the table of this director may be old. The changes that its peer accepted while
this one was stopped are lost by a recovery, even if that peer returns later.
`

// recoverPair recovers the running half of a pair.
func recoverPair(ctx context.Context, w io.Writer, client *apiclient.Client, dead string, yes, force bool) error {
	outdated, loss, flags := false, " No acknowledged change is lost.", "--yes"
	ctx = api.OnOutdated(ctx, func() { outdated = true })
	if err := client.Recover(api.WithForce(ctx, force), dead, !yes); err != nil {
		return err
	}
	if outdated {
		loss, flags = "", "--yes --force"
		fmt.Fprint(w, outdatedWarning, "\n")
	}
	if yes {
		fmt.Fprintf(w, "Done: %s is no longer a member, and changes are accepted. When it returns or is replaced, it joins by itself.\n", dead)
		return nil
	}
	fmt.Fprintf(w, `%[1]s does not answer, and its heartbeats do not arrive. The survivor would keep serving, become
the only member of a new cluster, and accept changes.%[2]s

If %[1]s is still running, both may serve the VIPs until they hear each other. Do not run recover there too.

Nothing was changed. To start the new cluster, run the command again with %[3]s.
`, dead, loss, flags)
	return nil
}
