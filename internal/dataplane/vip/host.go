package vip

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// subnetOf returns the widest subnet configured on l that contains a, or the zero Prefix. VIPs do not
// count, because they are added without a subnet: see Address.withoutSubnet.
func subnetOf(h host.Snapshot, l host.Link, a netip.Addr) netip.Prefix {
	var widest netip.Prefix
	for _, own := range h.Addresses {
		if own.Index == l.Index && !own.Prefix.IsSingleIP() && own.Prefix.Masked().Contains(a) && (!widest.IsValid() || own.Prefix.Bits() < widest.Bits()) {
			widest = own.Prefix.Masked()
		}
	}
	return widest
}

// routedLinks returns the indexes of the interfaces whose VIPs a routing daemon may have to announce: those without ARP,
// and those without an address of the host.
func routedLinks(h host.Snapshot) map[int]bool {
	routed, hasOwn := make(map[int]bool, len(h.Links)), map[int]bool{}
	for _, a := range h.Addresses {
		if a.Lifetime > maxAddressLifetime && !a.Prefix.Addr().IsLinkLocalUnicast() {
			hasOwn[a.Index] = true
		}
	}
	for _, l := range h.Links {
		routed[l.Index] = l.NoARP || !hasOwn[l.Index]
	}
	return routed
}

// withPrimaryNames returns all without alternative interface names, which sysctls and nftables do not know.
func withPrimaryNames(h host.Snapshot, all []Address) []Address {
	all = slices.Clone(all)
	for i, a := range all {
		if l := h.Named(a.Interface); l.Name != "" {
			all[i].Interface = l.Name
		}
	}
	return all
}

// uplink returns the interface of a VIP on this host. It returns false if there is none with a MAC
// address.
func uplink(h host.Snapshot, vip Address) (host.Link, bool) {
	l := h.Links[vip.Interface]
	return l, len(l.MAC) == len(fence.MAC{})
}

// linkLocal returns a link-local IPv6 address that is not a VIP for each interface with an IPv6 VIP, by
// interface index.
func linkLocal(h host.Snapshot, vips []Address) map[int]netip.Addr {
	wanted, isVIP := map[int]bool{}, map[netip.Addr]bool{}
	for _, v := range vips {
		if v.Addr().Is6() {
			wanted[h.Named(v.Interface).Index], isVIP[v.Addr()] = true, true
		}
	}
	found := map[int]netip.Addr{}
	for _, own := range h.Addresses {
		if a := own.Prefix.Addr(); wanted[own.Index] && a.Is6() && a.IsLinkLocalUnicast() && !isVIP[a] {
			found[own.Index] = a
		}
	}
	return found
}

// changeKind is the operation of a change.
type changeKind int

const (
	addAddress     changeKind = iota // fails if the host has the address
	renewAddress                     // resets the lifetime of the address
	removeAddress                    // fails with an error that matches isGone if the host lacks the address
	addSubnetRoute                   // adds a route to the subnet of the address, until the address is removed or the lifetime ends
	readdAddress                     // removes and adds the address, since the kernel cannot change a label or the order; not for network.Apply
)

// change is one change to the addresses of the host.
type change struct {
	kind     changeKind
	prefix   netip.Prefix
	index    int // of the link
	lifetime time.Duration
	label    string
	standIn  bool // concerns a second entry for the same IPv4 address
	routed   bool // the link is one of routedLinks
}

// network reads and changes the addresses of the host. Each call ends within a few seconds.
type network interface {
	// Read returns all interfaces and addresses.
	Read() (host.Snapshot, error)
	// Apply carries out changes in order and continues after a failure. It returns one error for
	// each change, or nil if all succeeded.
	Apply(changes []change) []error
	// Delivers reports whether packets to a that arrive on the link with that index stay on this host. For an
	// IPv6 address, a worker of the kernel sees to that after Apply has returned, in the order of the changes.
	Delivers(a netip.Addr, index int) bool
	// HideLoopback makes an interface neither answer ARP for IPv4 addresses of other interfaces, nor
	// announce them in its requests.
	HideLoopback(name string) error
}

// routes reads the routing tables of the host.
type routes interface {
	// NextHops returns the next hops of all routes. A million routes take seconds. When ctx is
	// done, NextHops returns early, with any result.
	NextHops(ctx context.Context) (map[netip.Addr]bool, error)
}
