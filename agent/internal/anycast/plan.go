// Package anycast tells this host's routing daemon, such as BIRD or FRR, which addresses of groups to announce.
//
// The signal is an address on one of three interfaces, because addresses can expire and IPv4 routes cannot. There is no
// lease, fence or ARP: any number of directors may accept the same address.
package anycast

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
)

// The interfaces. An address that is served is also on one of the other two, so that the host still accepts its
// packets while the routers change their paths.
const (
	Serve   = host.GroupLink // announce it; the address expires unless the agent renews it
	Reserve = "ipvs-reserve" // announce it as a last resort; the address outlives the agent
	Hidden  = "ipvs-hidden"  // do not announce it; local programs can still bind it
)

// interfaces is in the order of their indexes, in which a restarted FRR learns the addresses.
var interfaces = []string{Reserve, Hidden, Serve}

// A Wish says what this host must do with an address.
type Wish struct {
	Addr    netip.Addr
	Serve   bool
	Reserve bool // false: it is hidden when it is not served
	// Waits means that the kernel may lack the address's services. The address stays if the host has it, but is not added.
	Waits bool
}

// A place is an address on one of the interfaces.
type place struct {
	on   string
	addr netip.Addr
}

// A hostState is what a Keeper has read from the kernel.
type hostState struct {
	places  map[place]bool
	subnets []subnet            // of other interfaces
	others  map[netip.Addr]bool // their addresses
}

type subnet struct {
	prefix netip.Prefix
	on     string
}

// A plan is the way from a host to the wishes. The removals come first, and the served copy of an address is always the
// newest: when one of several copies goes, FRR 8.4 forgets the newest, whichever it was.
type plan struct {
	add, remove []place // add includes the served addresses that must be renewed
	refused     []fault.Fault
}

// makePlan returns the changes that h needs. Without serves, no address is served.
func makePlan(h hostState, wishes []Wish, allow []netip.Prefix, serves bool) (p plan) {
	wanted := map[place]bool{}
	for _, w := range wishes {
		if reason, remedy := refuse(h, w.Addr, allow); reason != "" {
			p.refused = append(p.refused, faultOf(w.Addr, "not announced: "+reason, remedy))
			continue
		}
		if w.Waits && !h.places[place{Reserve, w.Addr}] && !h.places[place{Hidden, w.Addr}] {
			continue
		}
		base := place{Hidden, w.Addr}
		if w.Reserve {
			base.on = Reserve
		}
		if wanted[base] = true; !h.places[base] {
			p.add = append(p.add, base)
		}
		if served := (place{Serve, w.Addr}); w.Serve && serves {
			wanted[served] = h.places[base]
			p.add = append(p.add, served)
		}
	}
	for at := range h.places {
		if !wanted[at] {
			p.remove = append(p.remove, at)
		}
	}
	// The served ones first: the routers should leave before the host stops accepting.
	slices.SortFunc(p.remove, func(a, b place) int { return slices.Index(interfaces, b.on) - slices.Index(interfaces, a.on) })
	return p
}

func faultOf(a netip.Addr, message, remedy string) fault.Fault {
	return fault.Fault{Code: fault.Anycast, Subject: fault.Subject{Address: a}, Object: "vip " + a.String(), Message: message, Remedy: remedy}
}

func allows(allow []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(allow, func(p netip.Prefix) bool { return p.Contains(a) })
}

// refuse returns why this host must not have an address, or "".
func refuse(h hostState, a netip.Addr, allow []netip.Prefix) (reason, remedy string) {
	if !allows(allow, a) {
		return "it is outside vip.allow", "add its network to vip.allow in the configuration, and restart the agent"
	}
	for _, s := range h.subnets {
		if s.prefix.Contains(a) { // all directors would answer ARP for it
			return fmt.Sprintf("it is in the subnet %s of %s", s.prefix, s.on), "choose an address that only routers lead to, or list it under vips"
		}
	}
	return "", ""
}
