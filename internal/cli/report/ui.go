package report

import (
	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/browser"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// UICommand returns the command ipvs-ha ui.
func UICommand(o *session.Options) *cobra.Command {
	var listen string
	var noBrowser bool
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Show the cluster in a browser",
		Long: `Show the cluster in a browser: the owner of each group, faults, services with their traffic,
real servers, changes and events, as they happen. The page can drain directors and real
servers, move a group, and undo or confirm changes.

The command serves the page on this machine until you interrupt it, and passes requests on
to the agent. The link that it prints works once, in one browser.

For a page that a team can bookmark, set api.listen, create tokens with "ipvs-ha token create",
and open https://ADDRESS:PORT of that listener.`,
		Example: `  ipvs-ha ui
  ipvs-ha ui --listen 127.0.0.1:8080 --no-browser`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			address, err := typed.LocalAddrPort(listen)
			if err != nil || !address.Addr().IsLoopback() {
				return session.Usagef("--listen %q: must be a loopback address and a port, such as 127.0.0.1:8080", listen)
			}
			client, ctx, cancel, err := o.Client(cmd)
			if err != nil {
				return err
			}
			defer cancel()
			if _, err := client.Status(ctx); err != nil {
				return err
			}
			return browser.Serve(cmd.Context(), cmd.OutOrStdout(), client, address.String(), !noBrowser)
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:0", "loopback `address` and port; port 0 picks a free one")
	cmd.Flags().BoolVar(&noBrowser, "no-browser", false, "only print the link")
	return cmd
}
