package table

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// drainTargets returns the addresses of the real server that the last argument names by ADDRESS, by ADDRESS:PORT or by the name of a
// destination. The first of two arguments, or service, limits it to one service.
func drainTargets(o *session.Options, cmd *cobra.Command, args []string, service string) ([]ipvs.Target, error) {
	text := args[len(args)-1]
	if len(args) == 2 {
		if service != "" {
			return nil, session.Usagef("%sgive either SERVICE or --service", session.CommandPath(cmd))
		}
		// An empty variable in a script must not widen the drain to all services.
		if _, err := parseDestination(args[0], 0); err == nil || args[0] == "" {
			return nil, session.Usagef("%s%q is not a service; the command takes one server, and perhaps a service before it", session.CommandPath(cmd), args[0])
		}
		service = args[0]
	}
	var in ipvs.ServiceKey
	var servers []netip.AddrPort
	err := o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) (err error) {
		if service != "" {
			if in, err = o.ServiceKey(ctx, client, service); err != nil {
				return err
			}
		}
		servers, err = serverAddresses(ctx, client, text, in)
		return err
	})
	if err != nil {
		return nil, err
	}
	var targets []ipvs.Target
	for _, server := range servers {
		if err := ipvs.CheckUnicast(server.Addr()); err != nil {
			return nil, session.Usagef("%q: %w", text, err)
		}
		targets = append(targets, ipvs.Target{Address: server.Addr(), Port: server.Port(), Service: in})
	}
	return targets, nil
}

// serverAddresses returns the address that text is, or the addresses of the destinations with that name: in one service
// or, if in is zero, in all. A name may stand for one IPv4 and one IPv6 address; more are probably different hosts.
func serverAddresses(ctx context.Context, client *apiclient.Client, text string, in ipvs.ServiceKey) (servers []netip.AddrPort, err error) {
	if addr, err := typed.Addr(text); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(addr, 0)}, nil
	}
	if addr, err := typed.AddrPort(text); err == nil {
		return []netip.AddrPort{addr}, nil
	}
	bearers, err := namedServers(ctx, client, text, in)
	if err != nil {
		return nil, err
	}
	for _, b := range session.Meant(ctx, client, text, bearers) {
		servers = append(servers, b.Server)
	}
	if len(servers) == 0 {
		return nil, session.Usagef("%q is neither an IP address nor ADDRESS:PORT, and no destination has that name", text)
	}
	slices.SortFunc(servers, netip.AddrPort.Compare)
	servers = slices.Compact(servers)
	for i := 1; i < len(servers); i++ {
		if a, b := servers[i-1].Addr(), servers[i].Addr(); a != b && a.Is4() == b.Is4() {
			return nil, fmt.Errorf("several destinations have the name %q, such as %s and %s; use the address", text, servers[i-1], servers[i])
		}
	}
	return servers, nil
}

// namedServers returns the destinations with that name or, if the table has none, the deleted ones within their delay.
func namedServers(ctx context.Context, client *apiclient.Client, name string, in ipvs.ServiceKey) ([]ipvs.Bearer, error) {
	view, err := client.Table(ctx, false)
	if err != nil {
		return nil, err
	}
	elsewhere := func(b ipvs.Bearer) bool { return in != ipvs.ServiceKey{} && b.Service != in }
	bearers := slices.DeleteFunc(view.Table.Bearers(name, true), elsewhere)
	if len(bearers) > 0 || name == "" {
		return bearers, nil
	}
	// If the drains cannot be listed, the name counts as unknown.
	drains, _ := client.Drains(ctx)
	for _, d := range drains {
		if d.Deleted != nil && d.Deleted.Name == name {
			bearers = append(bearers, ipvs.Bearer{Service: d.Drain.Service, Server: d.Deleted.Addr})
		}
	}
	return slices.DeleteFunc(bearers, elsewhere), nil
}
