package table

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

func setServiceCommand(o *session.Options) *cobra.Command {
	var f serviceFlags
	cmd := &cobra.Command{
		Use:   "set SERVICE",
		Short: "Change the given settings, servers or checks of a virtual service",
		Long: `Change the given settings, servers or checks of a virtual service, all or nothing. The flags
are those of service add. What you do not name stays as it is.

` + serviceForms + `
The name of a service works too.

--server is the whole list of regular servers, and --backup that of the backups: a server
that you leave out is deleted. Commas or line ends separate the servers. To add or delete just
one, or to delete the last, use ipvs-ha destination. A server that stays keeps its port, weight,
checks and drain. A new one gets the forwarding method and the port of the others, and weight 1.
With another port, a server counts as new. --forward changes the method of all servers.

--check-http and --check-port change the check that these flags have made before, or add one.
If there is none, --check-port alone replaces the check tcp. The service's other checks stay,
unless you give --checks too.

With --add-vip, the service's address and those of --snat become VIPs in the same change. An
address that is a VIP already keeps its group and its settings.`,
		Example: `  ipvs-ha service set tcp://10.9.0.100:80 --scheduler wrr
  ipvs-ha service set web --checks tcp --persistence-timeout 0
  ipvs-ha service set web --server 10.9.0.21,10.9.0.23 --check-http /healthz
  ipvs-ha service set web --snat=off --forward droute`,
		Args: serviceArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return rereading(o, cmd, func(ctx context.Context, client *apiclient.Client) error {
				before, revision, err := readService(ctx, o, client, args[0])
				if err != nil {
					return err
				}
				after := before
				if err := f.change(cmd, &after); err != nil {
					return err
				}
				if after.Destinations, err = f.servers.destinations(cmd, after); err != nil {
					return err
				}
				return writeService(ctx, o, cmd, client, &f, serviceEdit{before: &before, after: after, revision: &revision})
			})
		},
	}
	f.add(cmd)
	session.HideDefaults(cmd.Flags())
	return cmd
}
