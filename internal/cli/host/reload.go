// Package host has the commands that set up, run and examine this host's node, such as setup, agent, turn and doctor.
// Most of them exist only on Linux.
package host

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// ReloadCommand returns the command ipvs-ha reload.
func ReloadCommand() *cobra.Command {
	var file string
	var format session.Output
	o := session.Options{Timeout: time.Minute} // the agent waits for the first results of new entries of track
	cmd := &cobra.Command{
		Use:   "reload",
		Short: "Apply the changed configuration file of this host's agent",
		Long: `Make this host's agent and its checker apply track, hooks, notify, mail, checks,
vip.initial, vip.arp_limit and cluster.changes_alone of the configuration file, and wait
for the outcome. No VIP moves. Other keys and a changed secret need a restart, and the
output names them. "systemctl reload ipvs-ha" runs this command.

A file with a mistake changes nothing, and the exit status is 1. So does a new entry of
track that fails on a director that serves.

The agent reads the file that it was started with. --config only serves to find its socket.`,
		Example: "  ipvs-ha reload",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var unread error
			if o.API == "" {
				if o.API, unread = localAPI(cmd, file); o.API == "" {
					return unread
				}
			}
			err := o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				result, err := apiclient.Reload(ctx, client)
				if err != nil {
					return err
				}
				return o.Print(cmd, cmd.OutOrStdout(), format.Format, result, func(w io.Writer) error { return printReloaded(w, result) })
			})
			if err != nil && unread != nil && api.KindOf(err) != api.Refused { // the agent has not seen the mistake
				return errors.Join(unread, errors.New(session.ErrorText(err)))
			}
			return err
		},
	}
	session.ConfigFlag(cmd, &file)
	format.Add(cmd, "table", "json", "yaml")
	cmd.Flags().StringVar(&o.API, "api", "", "`address` of the agent's API (default: api.socket of --config, $IPVS_HA_API, or this host's agent)")
	cmd.Flags().Var((*session.TimeoutValue)(&o.Timeout), "timeout", "time to wait for the result, at most 10m")
	return cmd
}

// localAPI returns the address of this host's agent, and the mistake in its file, if there is one. The agent of the
// default file is still told of that, at the default socket, so that it reports the failure too.
func localAPI(cmd *cobra.Command, file string) (address string, unread error) {
	if address = os.Getenv("IPVS_HA_API"); address != "" && file == "" {
		return address, nil
	}
	cfg, unread := session.LoadConfig(cmd, file)
	if unread == nil {
		address = "unix://" + cfg.API.Socket
		_, err := os.Stat(cfg.API.Socket)
		if err == nil {
			return address, nil
		}
	}
	if file == "" || file == session.DefaultConfig { // a changed api.socket is not in use yet
		address = session.DefaultAPI
	}
	return address, unread
}

func printReloaded(w io.Writer, r api.Reloaded) error {
	text := fmt.Sprintf("%s has reloaded %s", r.Node, r.File)
	if len(r.Changed) > 0 {
		text += ": changed " + strings.Join(r.Changed, ", ")
	} else if len(r.Restart)+len(r.Warnings) == 0 {
		text += ": no setting has changed"
	}
	text += "\n"

	if len(r.Restart) > 0 {
		text += "not in effect until the agent restarts: " + strings.Join(r.Restart, ", ") + "\n"
	}
	for _, warning := range r.Warnings {
		text += "warning: " + warning + "\n"
	}
	_, err := io.WriteString(w, source.EscapeLines(text))
	return err
}
