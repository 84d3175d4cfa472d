package table

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// serverFlags are the flags for the destinations of a service.
type serverFlags struct {
	regular, backups []string
	forward          string
}

func (f *serverFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&f.regular, "server", nil, "all regular real `servers`, separated by commas")
	cmd.Flags().StringSliceVar(&f.backups, "backup", nil, "all `servers` that get connections only if the others are down")
	cmd.Flags().StringVar(&f.forward, "forward", "droute", "forwarding method of the servers: masq (or nat), droute (dr) or tunnel (tun)")
}

// destinations returns the servers that s is to get. s has its new settings, and the servers so far.
func (f *serverFlags) destinations(cmd *cobra.Command, s ipvs.Service) ([]ipvs.Destination, error) {
	given := cmd.Flags().Changed
	method := s.DefaultForward()
	if given("forward") {
		if err := typed.Unmarshal(&method, f.forward); err != nil {
			return nil, session.Usagef("--forward: %w", err)
		}
	}
	if !s.SNAT.IsZero() && method != ipvs.Masq {
		return nil, session.Usagef("--snat needs masq, not %s; leave out --forward, or use --snat=off", method)
	}
	s.Destinations = slices.Clone(s.Destinations)
	if given("forward") || !s.SNAT.IsZero() {
		for i := range s.Destinations {
			if d := &s.Destinations[i]; d.Forward != method {
				d.Forward, d.Tunnel = method, ipvs.TunnelOptions{}
			}
		}
	}

	var list []ipvs.Destination
	named := map[netip.AddrPort]bool{}
	for i, text := range slices.Concat(f.regular, f.backups) {
		backup := i >= len(f.regular)
		d, err := listedServer(&s, text, backup, method, given)
		if err != nil {
			return nil, err
		}
		if named[d.Addr] {
			return nil, fmt.Errorf("%s: the server %s is named twice; remove one", s.Key, d.Addr)
		}
		named[d.Addr] = true
		d.Backup = backup
		list = append(list, d)
	}
	for _, flag := range []string{"server", "backup", "forward"} {
		if len(list)+len(s.Destinations) == 0 && given(flag) {
			return nil, session.Usagef("--%s has no effect without a server, such as: --server 10.9.0.21", flag)
		}
	}
	for _, d := range s.Destinations {
		isReplaced := d.Backup && given("backup") || !d.Backup && given("server")
		if !isReplaced && !named[d.Addr] {
			list = append(list, d)
		}
	}

	// An empty variable or file in a script must not delete servers.
	dropsBackup := slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return d.Backup && !named[d.Addr] })
	const isEmpty = "--%s is empty; to delete the last servers of %s, use ipvs-ha destination delete"
	switch {
	case len(s.Destinations) > 0 && given("server") && len(f.regular) == 0:
		return nil, session.Usagef(isEmpty, "server", s.Key)
	case dropsBackup && given("backup") && len(f.backups) == 0:
		return nil, session.Usagef(isEmpty, "backup", s.Key)
	}
	return list, nil
}

// listedServer returns the existing or new destination of s that [NAME=]ADDRESS[:PORT] stands for.
func listedServer(s *ipvs.Service, text string, backup bool, method ipvs.Forward, given func(flag string) bool) (d ipvs.Destination, err error) {
	name, address, hasName := strings.Cut(text, "=")
	if !hasName {
		name, address = "", text
	}
	name, address = strings.TrimSpace(name), strings.TrimSpace(address)
	if err := ipvs.CheckText(name, ipvs.MaxName); err != nil {
		return d, session.Usagef("the name of server %q %w", address, err)
	}
	addr, err := parseDestination(address, s.Key.Port)
	if err != nil {
		return d, err
	}
	meant := ipvs.Service{Key: s.Key}
	for _, o := range s.Destinations {
		if o.Addr == addr || o.Addr.Addr() == addr.Addr() && names(address, o) {
			meant.Destinations = append(meant.Destinations, o)
		}
	}
	// A host may have a regular server on one port, and a backup on another.
	if slices.ContainsFunc(meant.Destinations, func(o ipvs.Destination) bool { return o.Backup == backup }) {
		meant.Destinations = slices.DeleteFunc(meant.Destinations, func(o ipvs.Destination) bool { return o.Backup != backup })
	}
	switch existing, found := meant.Destination(addr); {
	case found:
		d = existing
	case len(meant.Destinations) > 0 && meant.Destinations[0].Backup != backup:
		// That port may belong to another program, such as a sorry page.
		err = fmt.Errorf("%s: %s is unclear without a port; write %s to change that server's role, or %s to add one", s.Key, address, meant.Destinations[0].Addr, addr)
	case len(meant.Destinations) > 0:
		d, err = findDestination(meant, address)
	default:
		d = ipvs.DefaultDestination
		d.Addr = addr
		d.Backup = backup
		d.Forward = method
		err = reachLikeOthers(s, &d, address, given)
	}
	d.Name = cmp.Or(name, d.Name)
	return d, err
}
