package report

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// WhyCommand returns the command ipvs-ha why.
func WhyCommand(o *session.Options) *cobra.Command {
	var f session.Output
	cmd := &cobra.Command{
		Use:   "why CLIENT [SERVICE]",
		Short: "Explain why a client's connections work or fail",
		Long: `Explain why a client's connections work or fail, and what helps.

why knows only the present. For a failure that is over, use "ipvs-ha outages SERVICE" and
"ipvs-ha events".

CLIENT is the client's IP address as the directors see it: behind NAT, that of the NAT
gateway. Run the command while the client is trying to connect, or shortly after. Without
SERVICE, why looks at the services that the client has connections to.

SERVICE may also be a VIP without a port. That stands for its services, and for the ports of
programs that have had clients there lately. For a VIP and a port without a service, why says
which director has the VIP, and whether a program listens there.

The owner of the VIP answers. It looks for the client in its kernel's connections for at
most 3 seconds, and says if that was not enough for all of them. For an anycast address,
all directors that serve its group answer.`,
		Example: `  ipvs-ha why 198.51.100.7 web
  ipvs-ha why 198.51.100.7 10.9.0.100
  ipvs-ha why 198.51.100.7`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			var query api.WhyQuery
			var err error
			if query.Client, err = typed.Addr(args[0]); err != nil {
				return session.Usagef("client %q: must be an IP address", args[0])
			}
			if err := ipvs.CheckUnicast(query.Client); err != nil {
				return session.Usagef("client: %w", err)
			}
			var vip netip.Addr
			if len(args) > 1 {
				vip, _ = typed.Addr(args[1]) // anything else names a service
			}
			if vip.IsValid() && !cmd.Flags().Changed("timeout") {
				o.Timeout = whyVIPTimeout
			}

			get := func(client *apiclient.Client, ctx context.Context) (why api.Why, err error) {
				if vip.IsValid() {
					return whyAt(ctx, cmd, client, query.Client, vip)
				}
				if len(args) > 1 {
					key, err := o.ServiceKey(ctx, client, withProtocol(args[1]))
					if err != nil {
						return why, err
					}
					query.Service = &key
				}
				return client.Why(ctx, query)
			}
			return session.Show(o, cmd, &f, get, func(out io.Writer, why api.Why) error {
				printWhy(out, why, vip)
				return nil
			})
		},
	}
	f.Add(cmd, "text", "json", "yaml")
	f.AddWatch(cmd)
	return cmd
}

// withProtocol returns the key for an address and a port, which stand for TCP. It returns any other text as it is.
func withProtocol(text string) string {
	if _, err := netip.ParseAddrPort(text); err == nil {
		return "tcp://" + text
	}
	return text
}

// printWhy prints the answer. vip is the address that was asked about without a port, or zero.
func printWhy(out io.Writer, why api.Why, vip netip.Addr) {
	for i, s := range why.Services {
		if i > 0 {
			fmt.Fprintln(out)
		}
		fmt.Fprint(out, s.Service)
		if s.Name != "" {
			fmt.Fprintf(out, " (%s)", s.Name)
		}
		fmt.Fprintln(out)
		for _, fact := range s.Facts {
			fmt.Fprintf(out, "  %s\n", fact)
		}
		for _, cause := range s.Causes {
			fmt.Fprintf(out, "cause: %s\n", cause.Message)
			if cause.Remedy != "" {
				session.PrintRemedy(out, cause.Remedy)
			}
		}
		switch nodes := cmp.Or(strings.Join(s.Nodes, ", "), why.Node); {
		case len(s.Causes) > 0:
		case len(s.Unexamined) == 0 && why.Missing == "":
			fmt.Fprintf(out, "nothing is wrong on %s\n", nodes)
		default:
			fmt.Fprintf(out, "no cause was found on %s, but not everything could be examined\n", nodes)
		}
		for _, what := range s.Unexamined {
			fmt.Fprintf(out, "not examined: %s\n", what)
		}
	}
	for _, fact := range why.Facts {
		fmt.Fprintln(out, fact)
	}
	switch {
	case vip.IsValid() && len(why.Services) == 0:
		if len(why.Facts) == 0 {
			fmt.Fprintf(out, "%s has no service, and no port there is known to have clients\n", vip)
		}
		fmt.Fprintf(out, "name the port to learn more: ipvs-ha why %s %s\n", why.Client, net.JoinHostPort(vip.String(), "PORT"))
	case len(why.Facts) > 0:
		fmt.Fprintf(out, "name a VIP and a port to learn more: ipvs-ha why %s tcp://VIP:PORT\n", why.Client)
	case len(why.Services) == 0:
		none := why.Node + " has no"
		if len(why.Nodes) > 1 {
			none = "none of " + strings.Join(why.Nodes, ", ") + " has a"
		}
		fmt.Fprintf(out, "%s connection of %s; name a service to learn more: ipvs-ha why %s SERVICE\n", none, why.Client, why.Client)
	}
	if why.Missing != "" {
		fmt.Fprintf(out, "\nattention: connections of the client may be missing: %s\n", why.Missing)
	}

	service := "SERVICE"
	if len(why.Services) == 1 {
		service = cmp.Or(why.Services[0].Name, why.Services[0].Service.String())
	}
	fmt.Fprintf(out, "\nwhy knows only the present; for earlier failures, see ipvs-ha outages %s and ipvs-ha events\n", service)
}
