package table

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func addServiceCommand(o *session.Options) *cobra.Command {
	var f serviceFlags
	cmd := &cobra.Command{
		Use:   "add SERVICE",
		Short: "Add a virtual service, with its servers and health checks",
		Long: `Add a virtual service, with its servers and health checks, all or nothing.

` + serviceForms + `

A server is [NAME=]ADDRESS[:PORT]; without a port it gets the service's. With the default
method, droute, each server needs the VIP on lo, and must not answer ARP for it. With
--snat, a server needs nothing, but the directors need IP forwarding. The servers of a port
list have no port, so its checks must name one, as with --check-port.

` + addVIPHelp,
		Example: `  sysctl -w net.ipv4.ip_forward=1   # on each director, for --snat
  ipvs-ha service add tcp://10.9.0.100:80 --name web --server 10.9.0.21,10.9.0.22 --checks tcp --snat
  ipvs-ha service add tcp://10.9.0.100:80 --server web1=10.1.0.21:8080 --forward masq --check-http /healthz
  ipvs-ha service add tcp://10.9.0.100:80,443 --server 10.9.0.21,10.9.0.22 --snat --check-port 80
  ipvs-ha service add udp://[2001:db8::100]:53 --flags one-packet
  ipvs-ha service add fwmark://7 --persistence-timeout 5m`,
		Args: serviceArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			key, err := session.ParseService(args[0])
			if err != nil {
				return err
			}
			s := ipvs.Service{Key: key, Scheduler: ipvs.DefaultScheduler}
			if err := f.change(cmd, &s); err != nil {
				return err
			}
			if s.Destinations, err = f.servers.destinations(cmd, s); err != nil {
				return err
			}
			return rereading(o, cmd, func(ctx context.Context, client *apiclient.Client) error {
				return writeService(ctx, o, cmd, client, &f, serviceEdit{after: s})
			})
		},
	}
	f.add(cmd)
	cmd.Flag("add-vip").Usage = "true: add the missing VIPs, or fail; false: leave the list of VIPs alone (default: add them if possible)"
	return cmd
}
