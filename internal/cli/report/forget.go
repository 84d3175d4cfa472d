package report

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// ForgetCommand returns the command ipvs-ha forget.
func ForgetCommand(o *session.Options) *cobra.Command {
	var f session.Output
	cmd := &cobra.Command{
		Use:   "forget VIP:PORT",
		Short: "Forget the clients of a port that you have retired",
		Long: `Make all directors forget the clients of a TCP port.

The owner of a VIP reports a port on which its clients keep failing, also if you have drained or
deleted its service. If you have closed that port on purpose, this command ends the report. The
port is measured again as soon as it serves a client.`,
		Example: "  ipvs-ha forget 10.9.0.100:8080",
		Args:    session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			address, err := typed.AddrPort(strings.TrimPrefix(args[0], "tcp://"))
			if err != nil {
				return &session.UsageError{Err: err}
			}
			return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				return forget(ctx, o, cmd, client, address, f.Format)
			})
		},
	}
	f.Add(cmd, "text", "json", "yaml")
	return cmd
}

func forget(ctx context.Context, o *session.Options, cmd *cobra.Command, client *apiclient.Client, address netip.AddrPort, format string) error {
	result, err := apiclient.Forget(ctx, client, api.ForgetRequest{Address: address})
	if err != nil {
		return err
	}

	if len(result.Missed) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s did not answer; if that is the owner of %s, run the command again\n", strings.Join(result.Missed, ", "), address.Addr())
	}
	return o.Print(cmd, cmd.OutOrStdout(), format, result, func(w io.Writer) error {
		text := "the directors have forgotten the clients of %s\n"
		if !result.Known {
			text = "no director knows a client of %s; ipvs-ha status -o wide lists the ports that have some\n"
		}
		_, err := fmt.Fprintf(w, text, address)
		return err
	})
}
