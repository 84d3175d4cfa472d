package cli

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
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

func reloadCommand() *cobra.Command {
	var file string
	var format output
	o := options{timeout: time.Minute} // the agent waits for the first results of new entries of track
	cmd := &cobra.Command{
		Use:   "reload",
		Short: "Apply the changed configuration file of this host's agent",
		Long: `Make this host's agent and its checker apply track, hooks, notify, mail, checks,
vip.initial, vip.arp_limit and cluster.changes_alone of the configuration file, and wait
for the outcome. No VIP moves. Other keys need a restart, and the output names them.
"systemctl reload ipvs-ha" runs this command.

A file with a mistake changes nothing, and the exit status is 1. So does a new entry of
track that fails on a director that serves.

The agent reads the file that it was started with. --config only serves to find its socket.`,
		Example: "  ipvs-ha reload",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var unread error
			if o.api == "" {
				if o.api, unread = localAPI(cmd, file); o.api == "" {
					return unread
				}
			}
			err := o.withClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				result, err := apiclient.Reload(ctx, client)
				if err != nil {
					return err
				}
				return o.print(cmd, cmd.OutOrStdout(), format.format, result, func(w io.Writer) error { return printReloaded(w, result) })
			})
			if err != nil && unread != nil && api.KindOf(err) != api.Refused { // the agent has not seen the mistake
				return errors.Join(unread, errors.New(message(err)))
			}
			return err
		},
	}
	configFlag(cmd, &file)
	format.add(cmd, "table", "json", "yaml")
	cmd.Flags().StringVar(&o.api, "api", "", "`address` of the agent's API (default: api.socket of --config, $IPVS_HA_API, or this host's agent)")
	cmd.Flags().Var((*timeoutValue)(&o.timeout), "timeout", "time to wait for the result, at most 10m")
	return cmd
}

// localAPI returns the address of this host's agent, and the mistake in its file, if there is one. The agent of the
// default file is still told of that, at the default socket, so that it reports the failure too.
func localAPI(cmd *cobra.Command, file string) (address string, unread error) {
	if address = os.Getenv("IPVS_HA_API"); address != "" && file == "" {
		return address, nil
	}
	cfg, unread := loadConfig(cmd, file)
	if unread == nil {
		address = "unix://" + cfg.API.Socket
		_, err := os.Stat(cfg.API.Socket)
		if err == nil {
			return address, nil
		}
	}
	if file == "" || file == defaultConfig { // a changed api.socket is not in use yet
		address = defaultAPI
	}
	return address, unread
}

func printReloaded(w io.Writer, r api.Reloaded) error {
	text := fmt.Sprintf("%s has reloaded %s: no setting has changed\n", r.Node, r.File)
	if len(r.Changed) > 0 {
		text = fmt.Sprintf("%s has reloaded %s: changed %s\n", r.Node, r.File, strings.Join(r.Changed, ", "))
	}
	if len(r.Restart) > 0 {
		text += "not in effect until the agent restarts: " + strings.Join(r.Restart, ", ") + "\n"
	}
	for _, warning := range r.Warnings {
		text += "warning: " + warning + "\n"
	}
	_, err := io.WriteString(w, source.EscapeLines(text))
	return err
}
