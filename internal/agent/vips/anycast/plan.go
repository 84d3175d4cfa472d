// Package anycast tells this host's routing daemon, such as BIRD or FRR, which addresses of groups to announce.
//
// The signal is an address on one of three interfaces, because addresses can expire and IPv4 routes cannot. There is no
// lease, fence or ARP: any number of directors may accept the same address.
//
// A director keeps an address that it does not serve, because open connections still need it. Its own clients therefore
// never reach another director through that address.
//
// Each director serves such a group while it is fit, hears a leader and is warm: it exchanges sync records with all
// serving directors, and has copied their connections (internal/agent/connsync/warmth.go). Otherwise it keeps the group
// in reserve, as a last resort for the routers, so that no shared fault withdraws it everywhere. A stopping agent hands
// over, withdraws its groups, and only then stops its node.
package anycast

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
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
	places  map[place]bool      // false: only the address's marker is left
	bare    map[place]bool      // IPv4 addresses that are behind no marker
	subnets []subnet            // of other interfaces
	others  map[netip.Addr]bool // their addresses
}

type subnet struct {
	prefix netip.Prefix
	on     string
}

// A step adds or renews an address, or removes it.
type step struct {
	place
	add bool
}

// A plan is the way from a host to the wishes.
type plan struct {
	steps   []step
	refused []fault.Fault
}

// makePlan returns the changes that h needs. Without serves, no address is served. The order of the steps matters to
// FRR; see zebra.go.
func makePlan(h hostState, wishes []Wish, allow []netip.Prefix, serves bool) (p plan) {
	planned := map[netip.Addr]bool{}
	// keep removes the other copies of a. The served one goes first: routers should leave before the host stops accepting.
	keep := func(a netip.Addr, on ...string) {
		planned[a] = true
		for _, name := range slices.Backward(interfaces) {
			if _, found := h.places[place{name, a}]; found && !slices.Contains(on, name) {
				p.steps = append(p.steps, step{place{name, a}, false})
			}
		}
	}
	for _, w := range wishes {
		if reason, remedy := refuse(h, w.Addr, allow); reason != "" {
			p.refused = append(p.refused, faultOf(w.Addr, "not announced: "+reason, remedy))
			continue
		}
		if w.Waits && !h.places[place{Reserve, w.Addr}] && !h.places[place{Hidden, w.Addr}] {
			continue
		}
		base, served, serve := place{Hidden, w.Addr}, place{Serve, w.Addr}, w.Serve && serves
		if w.Reserve {
			base.on = Reserve
		}
		if serve && h.places[base] {
			keep(w.Addr, base.on, Serve)
		} else {
			keep(w.Addr, base.on)
		}
		if !h.places[base] {
			p.steps = append(p.steps, step{base, true})
		}
		if serve {
			p.steps = append(p.steps, serving(h, base, served)...)
		}
	}
	for at := range h.places {
		if !planned[at.addr] {
			keep(at.addr)
		}
	}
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
