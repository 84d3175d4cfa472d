package table

import (
	"context"
	"errors"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A drainSubject is what the arguments of drain and undrain name.
type drainSubject struct {
	name string // empty if the target has an address
	ipvs.Target
}

// readSubject reads the last argument as ADDRESS, ADDRESS:PORT or a name. The first of two arguments, or service, limits it
// to one service.
func readSubject(o *session.Options, cmd *cobra.Command, args []string, service string) (s drainSubject, err error) {
	if len(args) == 2 {
		if service != "" {
			return s, session.Usagef("%sgive either SERVICE or --service", session.CommandPath(cmd))
		}
		// An empty variable in a script must not widen the drain to all services.
		if _, err := parseDestination(args[0], 0); err == nil || args[0] == "" {
			return s, session.Usagef("%s%q is not a service; the command takes one server, and perhaps a service before it", session.CommandPath(cmd), args[0])
		}
		service = args[0]
	}

	text := args[len(args)-1]
	switch server, isAddress := api.ServerAddress(text); {
	case text == "":
		return s, unknownServer(text)
	case !isAddress:
		s.name = text
	default:
		if err := ipvs.CheckUnicast(server.Addr()); err != nil {
			return s, session.Usagef("%q: %w", text, err)
		}
		s.Address, s.Port = server.Addr(), server.Port()
	}

	if service != "" {
		err = o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) (err error) {
			s.Service, err = o.ServiceKey(ctx, client, service)
			return err
		})
	}
	return s, err
}

func unknownServer(text string) error { return session.Usagef("%q %w", text, machine.ErrUnknown) }

// askByName makes a request with the name of s. If s has none, or the agent is of release 0.8.0 and takes no names, it
// returns the targets to ask for instead.
func (s drainSubject) askByName(o *session.Options, cmd *cobra.Command, ask func(context.Context, *apiclient.Client) error) (instead []ipvs.Target, err error) {
	if s.name == "" {
		return []ipvs.Target{s.Target}, nil
	}

	err = o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		err := ask(ctx, client)
		if api.KindOf(err) == api.Malformed {
			instead, err = s.expand(ctx, client)
		}
		if err != nil && strings.HasSuffix(err.Error(), machine.ErrUnknown.Error()) {
			return unknownServer(s.name)
		}
		return err
	})
	return instead, err
}

// expand returns the destinations with the name of s.
func (s drainSubject) expand(ctx context.Context, client *apiclient.Client) ([]ipvs.Target, error) {
	table, err := client.Table(ctx, false)
	if err != nil {
		return nil, err
	}

	view := session.MachinesWithDeleted(ctx, client, table.Table)
	view.Service = s.Service
	m, err := view.Named(s.name)
	return m.Bearers.Targets(s.Target), errors.Join(err, m.CheckAlone())
}

// describe names the machine of s with the servers that the agent has found.
func (s drainSubject) describe(servers []netip.AddrPort) string {
	text := s.name + " (" + serversText(servers) + ")"
	if s.Service != (ipvs.ServiceKey{}) {
		text += " in " + s.Service.String()
	}
	return text
}

// serversText lists servers without the port 0.
func serversText(servers machine.Servers) string {
	return session.JoinFirst(servers.Targets(ipvs.Target{}), len(servers))
}
