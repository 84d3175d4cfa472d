package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// CommandLine returns the arguments of argv. A link to this program that is called ipvsadm runs the
// ipvsadm subcommand.
func CommandLine(argv []string) []string {
	if len(argv) == 0 {
		return nil
	}
	if filepath.Base(argv[0]) == "ipvsadm" {
		return append([]string{"ipvsadm"}, argv[1:]...)
	}
	return argv[1:]
}

// IpvsadmCommand returns the command ipvs-ha ipvsadm.
func IpvsadmCommand(o *session.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "ipvsadm [ARGUMENT]...",
		Short: "Accept ipvsadm command lines and change the cluster's table",
		Long: `Accept ipvsadm command lines and change the cluster's table, so that old scripts
keep working. A link to this program that is called ipvsadm does the same.

  -A -E -D -a -e -d --set  change the table of all directors. As in ipvsadm, an edit resets
                           the settings that it does not name.
  -R                       makes all changes at once, or none if any line is invalid.
  -C                       asks on a terminal. In a script, it refuses to delete services.
  -L -S                    print what ipvsadm prints, from this host's kernel.
  -Z                       resets the counters of this host's kernel.
  --start-daemon, --stop-daemon
                           do nothing: the agents run the sync daemons.

Messages and exit statuses are those of ipvsadm 1.31, and 1, 3 and 4 as in the other
commands. $IPVS_HA_API is the address of the agent's API socket.`,
		Example: `  ipvs-ha ipvsadm -a -t 10.9.0.100:80 -r 10.9.0.21 -m -w 2
  ln -s /usr/bin/ipvs-ha /usr/local/sbin/ipvsadm`,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := ipvsadm.Parse(args, ipvsadm.SystemNames(cmd.Context()))
			if err != nil {
				return err
			}
			for _, reason := range c.Ineffective {
				fmt.Fprintln(cmd.ErrOrStderr(), "ipvsadm: "+reason)
			}
			o.API = cmp.Or(os.Getenv("IPVS_HA_API"), session.DefaultAPI) // this host's agent, whatever cluster is selected
			return runIpvsadm(o, cmd, c)
		},
	}
}

func runIpvsadm(o *session.Options, cmd *cobra.Command, c *ipvsadm.Command) error {
	switch c.Verb {
	case ipvsadm.Help:
		return cmd.Help()
	case ipvsadm.Version:
		fmt.Fprintf(cmd.OutOrStdout(), "ipvsadm v1.31 (%s)\n", session.VersionText(o.Version))
		return nil
	case ipvsadm.List, ipvsadm.Save, ipvsadm.Zero:
		return kernelCommand(cmd, c)
	case ipvsadm.StartDaemon, ipvsadm.StopDaemon:
		explainDaemons(cmd)
		return nil
	case ipvsadm.Flush:
		return ipvsadmClear(o, cmd)
	case ipvsadm.Restore:
		return ipvsadmRestore(o, cmd)
	case ipvsadm.SetTimeouts:
		return ipvsadmTimeouts(o, cmd, c)
	}
	if skipsInternal(cmd, c, ipvs.Table{}) {
		return nil
	}
	return ipvsadmChange(o, cmd, c)
}

// skipsInternal reports whether c would add a service that directors with the table t add themselves, or one of its
// servers, and says so. The rules that ipvsadm saves on a director have such lines. The API does not tell the marks of
// port lists, so any mark of their block stands for one if t has lists, but no service for that mark.
func skipsInternal(cmd *cobra.Command, c *ipvsadm.Command, t ipvs.Table) bool {
	k := c.Service.Key
	skip := (k.IsInternal() || hasListMark(k) && t.UsesPortLists() && t.Service(k) == nil) && (c.Verb == ipvsadm.AddService || c.Verb == ipvsadm.AddServer)
	if skip {
		fmt.Fprintf(cmd.ErrOrStderr(), "ipvsadm: left out: the directors add %s and its servers themselves\n", k)
	}
	return skip
}

// hasListMark reports whether k may stand for a port list in a kernel.
func hasListMark(k ipvs.ServiceKey) bool {
	return k.FWMark >= ipvs.FirstListMark && k.FWMark <= ipvs.LastListMark
}

// explainDaemons prints that the agents run the sync daemons. The exit status stays 0, because scripts
// start and stop daemons to get what the agents do: a master on the active director, and a backup on the
// others.
func explainDaemons(cmd *cobra.Command) {
	fmt.Fprintln(cmd.ErrOrStderr(), "ipvsadm: nothing was done: the agent starts and stops this host's sync daemons by its role; see sync in the table, and sync.interface in the agent's configuration")
}

// kernelCommand runs a command that concerns this host's kernel only.
func kernelCommand(cmd *cobra.Command, c *ipvsadm.Command) error {
	k, err := dialKernel()
	if err == nil {
		defer k.Close()
		_, err = k.Info(cmd.Context())
	}
	if err != nil {
		return &ipvsadm.Error{Text: fmt.Sprintf("Can't initialize ipvs: %v", err), Status: ipvsadm.StatusUsage}
	}
	if c.Verb != ipvsadm.Zero {
		return c.List(cmd.Context(), cmd.OutOrStdout(), k, ipvsadm.SystemNames(cmd.Context()))
	}
	var key *ipvs.ServiceKey
	if c.Service.Key != (ipvs.ServiceKey{}) {
		key = &c.Service.Key
	}
	err = k.Zero(cmd.Context(), key)
	if errors.Is(err, kernel.ErrNoService) {
		return &ipvsadm.Error{Text: "No such service", Status: ipvsadm.StatusRefused}
	}
	return err
}

// ipvsadmChange changes one service or one of its destinations.
func ipvsadmChange(o *session.Options, cmd *cobra.Command, c *ipvsadm.Command) error {
	return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		if hasListMark(c.Service.Key) {
			if view, err := client.Table(ctx, false); err != nil || skipsInternal(cmd, c, view.Table) {
				return err
			}
		}
		for try := 1; ; try++ {
			var have *ipvs.Service
			service, revision, err := client.Service(ctx, c.Service.Key)
			switch {
			case err == nil:
				have = &service
			case api.KindOf(err) != api.NotFound:
				return err
			}
			change, err := c.Change(have)
			if err != nil {
				return err
			}
			w := api.Write{Changes: []ipvs.Change{change}}
			if change.Op == ipvs.SetService || change.Op == ipvs.SetDestination {
				w.IfRevision = &revision // the change keeps settings that were read
			}
			err = writeSilently(ctx, cmd, client, w)
			switch api.KindOf(err) {
			case api.Conflict, api.NotFound, api.Exists: // another writer was faster
				if try < session.EditTries {
					continue
				}
			}
			return err
		}
	})
}

func ipvsadmTimeouts(o *session.Options, cmd *cobra.Command, c *ipvsadm.Command) error {
	return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		for try := 1; ; try++ {
			view, err := client.Table(ctx, false)
			if err != nil {
				return err
			}
			timeouts := c.MergeTimeouts(view.Table.Timeouts())
			err = writeSilently(ctx, cmd, client, api.Write{
				IfRevision: &view.Revision,
				Changes:    []ipvs.Change{{Op: ipvs.SetTimeouts, Timeouts: &timeouts}},
			})
			if api.KindOf(err) != api.Conflict || try == session.EditTries {
				return err
			}
		}
	})
}

// writeSilently commits w and waits for all kernels. Like ipvsadm, it prints nothing on success, except
// warnings and removed VIPs on standard error.
func writeSilently(ctx context.Context, cmd *cobra.Command, client *apiclient.Client, w api.Write) error {
	w.Wait, w.By = api.WaitAll, session.Caller()
	w.Cut = api.CutUnlessWritten // ipvsadm knows no delay
	result, err := client.Write(ctx, w)
	if result.VIPs != nil && len(result.VIPs.Removed) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "ipvs-ha: "+impact.Describe(result.VIPs)+session.UndoHint(cmd))
	}
	session.Warn(cmd, result.Warnings)
	switch api.KindOf(err) {
	case api.Invalid, api.Refused:
		const hint = "to add the service anyway, run ipvs-ha service add with --vip=false or --force" // ipvsadm has neither flag
		return &ipvsadm.Error{Text: strings.Replace(err.Error(), impact.ForceHint, hint, 1), Status: ipvsadm.StatusRefused}
	}
	if err == nil && len(result.Pending) > 0 {
		return &session.PendingError{Result: result}
	}
	return err
}
