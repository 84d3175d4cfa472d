package table

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A newMachine has an address for each family, with a port if the operator has given one.
type newMachine map[string]netip.AddrPort

func familyOf(server netip.AddrPort) string {
	if server.Addr().Is4() {
		return "IPv4"
	}
	return "IPv6"
}

// addMachine adds the machine with the addresses in args to all services of the machine model.
func addMachine(o *session.Options, cmd *cobra.Command, model string, args []string, flags *destinationFlags) error {
	addresses := newMachine{}
	for _, arg := range args {
		server, err := parseDestination(arg, 0)
		if err != nil {
			return session.Usagef("%w; with --like, the arguments are only the addresses of the new machine", err)
		}
		if other, taken := addresses[familyOf(server)]; taken {
			return session.Usagef("%s and %s are both %s addresses; --like adds one machine, with one address of each family", other.Addr(), server.Addr(), familyOf(server))
		}
		addresses[familyOf(server)] = server
	}

	return rereading(o, cmd, func(ctx context.Context, client *apiclient.Client) error {
		m, err := findMachine(ctx, client, model)
		if err != nil {
			return fmt.Errorf("--like: %w", err)
		}
		if err := addresses.checkName(m, flags.name); err != nil {
			return err
		}

		changes, err := addresses.like(m, model)
		if err != nil {
			return err
		}
		for _, c := range changes {
			if err := flags.change(cmd, c.Destination); err != nil {
				return err
			}
		}
		return m.write(ctx, o, cmd, client, changes, changedText(flags.name, changes, "added to"))
	})
}

// checkName refuses the name of another machine, because neither could then be drained by it.
func (n newMachine) checkName(m foundMachine, name string) error {
	namesake, _ := m.view.Named(name)
	for _, b := range namesake.Bearers {
		if own, has := n[familyOf(b)]; has && own.Addr() != b.Addr() {
			return fmt.Errorf("nothing was added, because %s already has the name %q; choose another --name", b.Addr(), name)
		}
	}
	return nil
}

// like returns the changes that put n beside each destination of m, whose name is model. It leaves out those that exist.
func (n newMachine) like(m foundMachine, model string) (changes []ipvs.Change, err error) {
	ports := map[string]uint16{} // of m, by family
	for _, s := range m.services {
		for _, d := range s.Destinations {
			if !m.Servers.Has(d.Addr) {
				continue
			}

			family := familyOf(d.Addr)
			server, given := n[family]
			if !given {
				return nil, fmt.Errorf("nothing was added, because %s has the %s address %s in %s; give the new machine's %s address too, or name one address of %s after --like",
					model, family, d.Addr.Addr(), s.Key, family, model)
			}
			if port, seen := ports[family]; seen && port != d.Addr.Port() && server.Port() != 0 {
				return nil, fmt.Errorf("nothing was added, because %s has several ports, such as %d and %d; write %s without a port", model, port, d.Addr.Port(), server.Addr())
			}
			ports[family] = d.Addr.Port()

			if server.Port() == 0 {
				server = netip.AddrPortFrom(server.Addr(), d.Addr.Port())
			}
			if _, exists := s.Destination(server); !exists {
				d.Addr, d.Name, d.Comment = server, "", ""
				changes = append(changes, ipvs.Change{Op: ipvs.AddDestination, Key: s.Key, Destination: &d})
			}
		}
	}

	for _, family := range []string{"IPv4", "IPv6"} {
		if _, used := ports[family]; !used && n[family].IsValid() {
			return nil, fmt.Errorf("nothing was added, because %s has no %s address; leave out %s", model, family, n[family].Addr())
		}
	}
	if len(changes) == 0 {
		return nil, fmt.Errorf("nothing was added, because all services of %s have the new machine already", model)
	}
	return changes, nil
}
