package vip

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Address is a VIP: an address that the owner configures on an interface.
type Address struct {
	// Prefix is the address. A prefix length below /32 or /128 names the subnet that the host
	// reaches through Interface while it has the address.
	Prefix    netip.Prefix
	Interface string  // name or alternative name
	Slot      slot.ID // whose lease the host needs to serve the address

	// The host has these while it has the address. They must be valid: see ipvs.VIPs.Validate.
	Label  string
	Routes ipvs.List[ipvs.Route]
	Rules  ipvs.List[ipvs.Rule]
}

// String returns the form that ParseAddress reads.
func (a Address) String() string { return a.Prefix.String() + "@" + a.Interface }

// Addr returns the address without its prefix length.
func (a Address) Addr() netip.Addr { return a.Prefix.Addr() }

// withoutSubnet returns only the interface and a /32 or /128 of a. The Keeper adds every VIP in this
// form: if the host has two IPv4 addresses in one subnet, the kernel removes the second, which may
// be the host's own, together with the first (inet_del_ifa in net/ipv4/devinet.c, unless
// promote_secondaries is set).
func (a Address) withoutSubnet() Address {
	return Address{Prefix: netip.PrefixFrom(a.Addr(), a.Addr().BitLen()), Interface: a.Interface}
}

func (a Address) compare(b Address) int {
	return cmp.Or(a.Prefix.Addr().Compare(b.Prefix.Addr()), cmp.Compare(a.Prefix.Bits(), b.Prefix.Bits()), cmp.Compare(a.Interface, b.Interface))
}

// ParseAddress reads PREFIX@INTERFACE.
func ParseAddress(s string) (Address, error) {
	prefix, iface, ok := strings.Cut(s, "@")
	if !ok || iface == "" {
		return Address{}, fmt.Errorf("address %q: want PREFIX@INTERFACE", s)
	}
	p, err := netip.ParsePrefix(prefix)
	if err != nil {
		return Address{}, fmt.Errorf("address %q: %w", s, err)
	}
	return Address{Prefix: p, Interface: iface}, nil
}
