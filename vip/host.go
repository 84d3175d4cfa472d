package vip

import (
	"context"
	"math"
	"net"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/vip/fence"
)

// forever is the lifetime of an address that never expires.
const forever = time.Duration(math.MaxInt64)

// link is a network interface.
type link struct {
	Name             string
	Index            int
	MAC              net.HardwareAddr // empty on interfaces without one, such as loopback
	Up               bool             // administratively up (IFF_UP)
	Carrier          bool             // operational (IFF_RUNNING)
	NoARP            bool             // neighbours do not resolve addresses here: loopback, point-to-point or IFF_NOARP
	AnswersForOthers bool             // has an IPv4 subnet, and answers ARP for addresses of other interfaces
	HasIPv6VIP       bool             // only set by linksFor
	AltNames         []string
	CarrierChanges   uint32 // reveals a loss of the carrier between two scans
	ActivePort       int    // index of a bond's active port
	Parent           int    // index of the interface below a VLAN or the like
	Master           int    // index of its bond or bridge; 0 for the bridge ports of guests, which come and go
}

// hostAddress is an address configured on the host.
type hostAddress struct {
	Prefix   netip.Prefix
	Index    int           // of its link
	Lifetime time.Duration // remaining valid lifetime in whole seconds, or forever
	Label    string        // empty if it is the name of the link
}

// host is a snapshot of the interfaces and addresses of this host.
type host struct {
	links     map[string]link
	addresses []hostAddress
}

// subnet returns the widest subnet configured on l that contains a, or the zero Prefix. VIPs do not
// count, because they are added without a subnet: see Address.withoutSubnet.
func (h host) subnet(l link, a netip.Addr) netip.Prefix {
	var widest netip.Prefix
	for _, own := range h.addresses {
		if own.Index == l.Index && !own.Prefix.IsSingleIP() && own.Prefix.Masked().Contains(a) && (!widest.IsValid() || own.Prefix.Bits() < widest.Bits()) {
			widest = own.Prefix.Masked()
		}
	}
	return widest
}

// uplink returns the interface of a VIP on this host. It returns false if there is none with a MAC
// address.
func (h host) uplink(vip Address) (link, bool) {
	l := h.links[vip.Interface]
	return l, len(l.MAC) == len(fence.MAC{})
}

// linkLocal returns a link-local IPv6 address that is not a VIP for each interface with an IPv6 VIP, by
// interface index.
func (h host) linkLocal(vips []Address) map[int]netip.Addr {
	wanted, isVIP := map[int]bool{}, map[netip.Addr]bool{}
	for _, v := range vips {
		if v.Addr().Is6() {
			wanted[h.named(v.Interface).Index], isVIP[v.Addr()] = true, true
		}
	}
	found := map[int]netip.Addr{}
	for _, own := range h.addresses {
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
	relabelAddress                   // removes and adds the address, since the kernel cannot change a label; not for network.Apply
)

// change is one change to the addresses of the host.
type change struct {
	kind     changeKind
	prefix   netip.Prefix
	index    int // of the link
	lifetime time.Duration
	label    string
}

// network reads and changes the addresses of the host. Each call ends within a few seconds.
type network interface {
	// Read returns all interfaces and addresses.
	Read() (host, error)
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
