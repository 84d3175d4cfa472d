package typed

import (
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// These find the host in a text that may also have brackets and ports.
var (
	withLength = lazy.MustCompile(`^(\[?)([[:xdigit:].:]+/\d+)(\]?(?::[\d,-]+)?)$`)
	withRange  = lazy.MustCompile(`^\[?([\d.]+|[[:xdigit:]:]+)\]? ?(?:-|–|\.\.) ?\[?((?:[[:xdigit:]]*:){2}[[:xdigit:]:]*|[[:xdigit:].]+)\]?(.*)$`)
)

// Host returns s without the prefix length of its address, as VIPs are written. It refuses a range or a subnet, and leaves any
// other text unchanged.
func Host(s string) (string, error) {
	if err := NoRange(s); err != nil || !strings.Contains(s, "/") {
		return s, err
	}
	m := withLength().FindStringSubmatch(s)
	if m == nil {
		return s, nil
	}
	p, err := ipvs.ParsePrefix(m[2])
	switch {
	case err != nil:
		return s, err
	case p == p.Masked() && p.Bits() < p.Addr().BitLen()-1: // both ends of a /31 are hosts
		return s, fmt.Errorf("%s is a subnet; write a single address, such as %s, and in a list one entry for each", p, p.Addr().Next())
	case p.Addr().Is6() && strings.HasPrefix(m[3], ":"): // the port would become a part of the address
		return "[" + p.Addr().String() + "]" + m[3], nil
	}
	return m[1] + p.Addr().String() + m[3], nil
}

// cutRange reads FIRST-LAST at the start of s. As in keepalived, LAST may be only the last number of an address.
func cutRange(s string) (first, last netip.Addr, rest string, ok bool) {
	if !strings.ContainsAny(s, "-–") && !strings.Contains(s, "..") { // spares large tables the pattern
		return first, last, s, false
	}
	m := withRange().FindStringSubmatch(s)
	if m == nil {
		return first, last, s, false
	}
	if !strings.ContainsAny(m[2], ".:") {
		m[2] = m[1][:strings.LastIndexAny(m[1], ".:")+1] + m[2]
	}
	first, _ = netip.ParseAddr(m[1])
	last, _ = netip.ParseAddr(m[2])
	return first, last, m[3], first.IsValid() && last.IsValid()
}

// NoRange returns an error if s is a range of addresses.
func NoRange(s string) error {
	if first, last, rest, ok := cutRange(s); ok && strings.Trim(rest, ":/,-0123456789") == "" {
		return fmt.Errorf("%s-%s is a range; write a single address, such as %[1]s, and in a list one entry for each", first, last)
	}
	return nil
}

func unbracketed(s string) string {
	if len(s) > 2 && s[0] == '[' && s[len(s)-1] == ']' {
		return s[1 : len(s)-1]
	}
	return s
}

// Addr reads one address, also in brackets or with a prefix length.
func Addr(s string) (netip.Addr, error) {
	host, err := Host(s)
	if err != nil {
		return netip.Addr{}, err
	}
	if a, err := netip.ParseAddr(unbracketed(host)); err == nil {
		return a, nil
	}
	if a, err := netip.ParseAddrPort(host); err == nil {
		return netip.Addr{}, fmt.Errorf("%q is not an IP address; write %s, without the port", s, a.Addr())
	}
	return netip.Addr{}, fmt.Errorf("%q is not an IP address", s)
}

// AddrPort is ipvs.ParseAddrPort with the forms of Host.
func AddrPort(s string) (netip.AddrPort, error) {
	s, err := Host(s)
	if err != nil {
		return netip.AddrPort{}, err
	}
	return ipvs.ParseAddrPort(s)
}

// Loopback returns the address for a name that every host has for itself, and any other host unchanged. It asks no resolver.
func Loopback(host string) string {
	switch strings.TrimSuffix(strings.ToLower(host), ".") {
	case "localhost", "localhost.localdomain", "localhost4":
		return "127.0.0.1"
	case "ip6-localhost", "localhost6":
		return "::1"
	}
	return host
}

// LocalAddrPort is AddrPort with the names of Loopback, for an address that only this host uses.
func LocalAddrPort(s string) (netip.AddrPort, error) {
	host, port, _ := strings.Cut(s, ":")
	host = unbracketed(host)
	switch address := Loopback(host); {
	case address == host:
		return AddrPort(s)
	case port == "":
		return netip.AddrPort{}, fmt.Errorf("%q has no port; write it like %s:80", s, host)
	default:
		return AddrPort(net.JoinHostPort(address, port))
	}
}

// Prefix is ipvs.ParsePrefix, also in brackets.
func Prefix(s string) (netip.Prefix, error) {
	if err := NoRange(s); err != nil {
		return netip.Prefix{}, err
	}
	return ipvs.ParsePrefix(unbracketed(s))
}

// Netmask reads 255.255.255.0, /24 or 24.
func Netmask(s string) (netip.Addr, error) {
	if p, err := netip.ParsePrefix("255.255.255.255/" + strings.TrimPrefix(s, "/")); err == nil {
		return p.Masked().Addr(), nil
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		return a, fmt.Errorf("%q is not a netmask such as 255.255.255.0 or /24", s)
	}
	return a, nil
}
