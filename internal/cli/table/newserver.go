package table

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// reachLikeOthers gives d, a new server of s, the forwarding and the port of the other servers, or refuses if these differ.
// It keeps the port if address has one, and each setting whose flag is given.
func reachLikeOthers(s *ipvs.Service, d *ipvs.Destination, address string, given func(flag string) bool) error {
	// A backup is often another program, such as a sorry page, and so is no model for a regular server.
	models := slices.DeleteFunc(slices.Clone(s.Destinations), func(o ipvs.Destination) bool { return o.Backup && !d.Backup })
	onlyBackups := len(models) == 0 && len(s.Destinations) > 0
	if onlyBackups {
		models = slices.Clone(s.Destinations)
	}
	differ := func(what, flag string) error {
		return fmt.Errorf("%s: the servers differ in their %s, so that of %s is unknown; add it with ipvs-ha destination add %s", s.Key, what, address, flag)
	}

	if !given("forward") {
		d.Forward = s.DefaultForward()
		if !adopt(&d.Forward, models, func(o ipvs.Destination) ipvs.Forward { return o.Forward }) {
			return differ("forwarding", "--forward METHOD")
		}
	}
	models = slices.DeleteFunc(models, func(o ipvs.Destination) bool { return o.Forward != d.Forward })

	// Only masq rewrites the port of a service, so no other method leaves a choice.
	_, noPort := typed.AddrPort(address)
	if noPort != nil && (d.Forward == ipvs.Masq || s.Key.FWMark != 0) {
		port := s.Key.Port
		agree := adopt(&port, models, func(o ipvs.Destination) uint16 { return o.Addr.Port() })
		if !agree || onlyBackups && port != s.Key.Port {
			example := netip.AddrPortFrom(d.Addr.Addr(), models[0].Addr.Port())
			return fmt.Errorf("%s: the other servers do not tell the port of %s; write the address with its port, such as %s", s.Key, address, example)
		}
		d.Addr = netip.AddrPortFrom(d.Addr.Addr(), port)
	}

	if !given("tunnel-type") && !adopt(&d.Tunnel.Type, models, func(o ipvs.Destination) ipvs.TunnelType { return o.Tunnel.Type }) {
		return differ("tunnel type", "--tunnel-type TYPE")
	}
	models = slices.DeleteFunc(models, func(o ipvs.Destination) bool { return o.Tunnel.Type != d.Tunnel.Type })
	if !given("tunnel-port") && !adopt(&d.Tunnel.Port, models, func(o ipvs.Destination) uint16 { return o.Tunnel.Port }) {
		return differ("tunnel port", "--tunnel-port PORT")
	}
	if !given("tunnel-checksum") && !adopt(&d.Tunnel.Checksum, models, func(o ipvs.Destination) ipvs.Checksum { return o.Tunnel.Checksum }) {
		return differ("tunnel checksum", "--tunnel-checksum CHECKSUM")
	}
	return nil
}

// adopt stores the setting that all models have, and reports false if they differ. Without models it stores nothing.
func adopt[T comparable](to *T, models []ipvs.Destination, setting func(ipvs.Destination) T) bool {
	if len(models) > 0 {
		*to = setting(models[0])
	}
	return !slices.ContainsFunc(models, func(o ipvs.Destination) bool { return setting(o) != *to })
}
