package vip

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// policy decides which VIPs this host may take.
type policy struct {
	allow    []netip.Prefix // empty: the subnets of the VIP's interface
	recorded map[Address]bool
	admitted []netip.Addr           // VIPs of the real server on this host, as the fence knows them: sorted
	hops     map[netip.Addr]bool    // next hops of the host's routes; nil: not read yet
	covered  fence.Slots            // by the fence: these VIPs had started before another program added them
	held     map[netip.Addr]Address // as of the last scan
	foresees bool                   // the plan is for Examine, which only warns of disabled IPv6
}

// plan lists the changes that bring a host's addresses to the desired state.
type plan struct {
	all          []Address       // the VIPs, with primary interface names; set by reconcile, like uplinks
	uplinks      []neighbor.Link // their interfaces
	add          []Address
	remove       []Address
	displace     []Address             // copies of VIPs in add, which must go first
	readd        []Address             // they have the wrong label, or come before an address of the host
	labels       map[netip.Addr]string // of the wanted VIPs
	subnetRoutes []Address             // VIPs with a subnet that the host has no other address in
	held         []Address             // wanted VIPs that the host has
	ours         []Address             // addresses on the host that ipvs-ha added
	reclaimed    []Address             // those of ours that another program has made permanent
	foreign      map[netip.Addr]bool
	expiring     []netip.Addr        // those of foreign with the lifetime of a VIP
	served       map[netip.Addr]bool // VIPs on the loopback interface, for the real server on this host
	own          []netip.Addr        // see Status.Addresses
	macs         []fence.MAC         // see Status.MACs
	down         []string            // interfaces of VIPs that are missing, down or without carrier, sorted
	missing      []string            // those of down that the host does not have
	problems     []fault.Fault
}

// settled reports whether the host's addresses are as they should be.
func (p *plan) settled() bool { return len(p.add)+len(p.remove)+len(p.readd)+len(p.problems) == 0 }

// makePlan compares the addresses of the host with the VIPs. Only those of the active slots are wanted there.
// A standby gets the same list of problems, so that an operator can fix them before a failover.
//
// Another program's copy of a started VIP on the VIP's interface is no obstacle, because the fence covers it. Cloud
// images add one wherever the VIP goes, so a move would not help. If the copy has the VIP's own form, the kernel has
// only one entry for both, which the owner treats as its own: otherwise the address would outlast the lease. IPv6
// has only one entry in any case, so the owner replaces a copy that has a subnet or is not usable. If the host has no other
// address in that subnet, the copy stays, and is an obstacle that keeps the director from being eligible.
func makePlan(h host.Snapshot, all []Address, active slot.Set, r policy) plan {
	p := plan{foreign: map[netip.Addr]bool{}, served: map[netip.Addr]bool{}, labels: map[netip.Addr]string{}}
	names := map[int]string{}
	for _, l := range h.Links {
		names[l.Index] = l.Name
	}
	present := make(map[Address]host.Address, len(h.Addresses)) // the addresses in p.ours
	others := map[netip.Addr]Address{}
	started, copied := make(map[Address]bool, len(all)), map[Address]Address{}
	wants := make(map[netip.Addr]bool, len(all))
	for _, v := range slices.Backward(all) { // the first of two entries counts
		_, covered := r.covered[v.Addr()]
		started[v.withoutSubnet()], wants[v.Addr()] = covered && r.recorded[v.withoutSubnet()], active.Has(v.Slot)
	}
	for _, ha := range h.Addresses {
		a := Address{Prefix: ha.Prefix, Interface: names[ha.Index]}
		if a == onLoopback(a.Addr()) && ha.Lifetime == host.Forever && r.servesLocally(a) { // an owner's VIP on lo has a lifetime
			p.served[a.Addr()] = true
			continue
		}
		isOurs, usable := ours(a, ha, r.recorded), ha.Flags&unix.IFA_F_TENTATIVE == 0
		if !isOurs && started[a] && usable && (wants[a.Addr()] || r.held[a.Addr()] == a) {
			isOurs, p.reclaimed = true, append(p.reclaimed, a)
		}
		if isOurs {
			present[a] = ha
			p.ours = append(p.ours, a)
			continue
		}
		if v := a.withoutSubnet(); started[v] && (v == a || v.Addr().Is4() || !carriesSubnet(h, ha)) {
			copied[v] = a
			continue
		}
		others[ha.Prefix.Addr()] = a
		p.foreign[ha.Prefix.Addr()] = true
		if ha.Lifetime <= maxAddressLifetime {
			p.expiring = append(p.expiring, ha.Prefix.Addr())
		}
	}
	p.own, p.macs = identity(h, p.foreign)
	early := tooEarly(h, all)
	wanted := make(map[Address]bool, len(all))
	seen := make(map[netip.Addr]bool, len(all))
	for _, v := range all {
		a := v.withoutSubnet()
		if seen[a.Addr()] {
			p.problem(a, "listed twice")
			continue
		}
		seen[a.Addr()] = true
		if l := h.Links[a.Interface]; !l.Up || !l.Carrier {
			p.down = append(p.down, a.Interface)
			if l.Name == "" {
				p.missing = append(p.missing, a.Interface)
			}
		}
		have, held := present[a]
		other, isCopied := copied[a]
		if isCopied {
			p.problems = append(p.problems, a.fault(fault.VIPCopied, alreadyOn(a.Interface)))
		}
		reason := obstacle(h, a, others, r)
		if reason != "" {
			p.problem(a, reason)
			// A VIP that the host already has stays in spite of the problem, unless the host would
			// lose a gateway: packets for a next hop must not end at this host.
			if !held || h.Links[a.Interface].Name == "" || r.hops[a.Addr()] {
				continue
			}
		}
		if !wants[a.Addr()] {
			continue
		}
		wanted[a] = true
		if v.Label != "" && v.Label != a.Interface {
			p.labels[a.Addr()] = v.Label
		}
		switch {
		case !held:
			if p.add = append(p.add, a); isCopied && a.Addr().Is6() {
				p.displace = append(p.displace, other)
			}
		case have.Label != p.labels[a.Addr()] || early[a.Addr()]:
			p.readd = append(p.readd, a)
		}
		if held {
			p.held = append(p.held, a)
		}
		if reason == "" && !v.Prefix.IsSingleIP() {
			if own := subnetOf(h, h.Links[a.Interface], a.Addr()); !own.IsValid() || own.Bits() > v.Prefix.Bits() {
				p.subnetRoutes = append(p.subnetRoutes, v)
			}
		}
	}
	// IPv6 addresses come first, because the kernel makes each usable in a background worker while
	// the next ones are added.
	slices.SortStableFunc(p.add, func(a, b Address) int { return cmp.Compare(b.Addr().BitLen(), a.Addr().BitLen()) })
	for _, a := range p.ours {
		if !wanted[a] {
			p.remove = append(p.remove, a)
		}
	}
	slices.Sort(p.down)
	p.down = slices.Compact(p.down)
	slices.Sort(p.missing)
	p.missing = slices.Compact(p.missing)
	p.checkARPReplies(h, all)
	return p
}

// carriesSubnet reports whether a is the only address of its subnet on its link, so that the host needs it.
func carriesSubnet(h host.Snapshot, a host.Address) bool {
	return !slices.ContainsFunc(h.Addresses, func(o host.Address) bool {
		return o.Index == a.Index && o.Prefix != a.Prefix && o.Prefix.Masked() == a.Prefix.Masked()
	})
}

// tooEarly returns the IPv4 VIPs that come before their interface's first address of the host, or before one with a
// subnet. The kernel, and many programs, take the first address for the host's. A new address comes after all others
// except the secondary ones. In IPv6 the order cannot be chosen, and the kernel avoids VIPs because they are deprecated.
func tooEarly(h host.Snapshot, all []Address) map[netip.Addr]bool {
	isVIP := make(map[netip.Addr]bool, len(all))
	for _, v := range all {
		isVIP[v.Addr()] = true
	}
	early, before, hasOwn := map[netip.Addr]bool{}, map[int][]netip.Addr{}, map[int]bool{}
	for _, a := range h.Addresses {
		switch addr := a.Prefix.Addr(); {
		case addr.Is6() || a.Scope != unix.RT_SCOPE_UNIVERSE || a.Flags&unix.IFA_F_SECONDARY != 0:
		case a.Prefix.IsSingleIP() && a.Lifetime <= maxAddressLifetime: // also another cluster's, or both would keep moving
			before[a.Index] = append(before[a.Index], addr)
		case !isVIP[addr] && (!hasOwn[a.Index] || !a.Prefix.IsSingleIP()):
			for _, v := range before[a.Index] {
				early[v] = true
			}
			before[a.Index], hasOwn[a.Index] = nil, true
		}
	}
	return early
}

// checkARPReplies reports interfaces that answer ARP for a VIP of another interface in the same
// subnet. Some neighbours would then send packets for the VIP to the wrong interface. A VIP on an
// interface without ARP, such as dummy0, needs those answers.
func (p *plan) checkARPReplies(h host.Snapshot, all []Address) {
	for _, l := range h.Links {
		if !l.AnswersForOthers || !l.Carrier {
			continue
		}
		for _, own := range h.Addresses {
			if own.Index != l.Index || own.Prefix.IsSingleIP() {
				continue
			}
			subnet := own.Prefix.Masked()
			i := slices.IndexFunc(all, func(v Address) bool {
				home := h.Links[v.Interface]
				return home.Index != l.Index && home.Carrier && !home.NoARP && subnet.Contains(v.Addr()) && v.Addr().Is4()
			})
			if i < 0 {
				continue
			}
			p.problems = append(p.problems, fault.Fault{Code: fault.VIPAnswers, Subject: fault.Subject{Interface: l.Name}, Object: "interface " + l.Name, Message: fmt.Sprintf(
				"answers ARP for %s, a VIP on %s: set sysctl net.ipv4.conf.%s.arp_ignore=1",
				all[i].Addr(), all[i].Interface, strings.ReplaceAll(l.Name, ".", "/"))})
			break
		}
	}
}

func (p *plan) problem(a Address, reason string) {
	code := fault.VIP
	if slices.Contains(p.down, a.Interface) {
		code = fault.VIPWithoutLink
	}
	p.problems = append(p.problems, a.fault(code, reason))
}

func (a Address) subject() fault.Subject {
	return fault.Subject{Address: a.Addr(), Interface: a.Interface}
}

func (a Address) fault(code fault.Code, message string) fault.Fault {
	return fault.Fault{Code: code, Subject: a.subject(), Object: a.String(), Message: message}
}

// obstacle returns why this host must not or cannot take a, or "".
func obstacle(h host.Snapshot, a Address, others map[netip.Addr]Address, p policy) string {
	l, ok := h.Links[a.Interface]
	if !ok {
		return "there is no interface " + a.Interface
	}
	if p.hops[a.Addr()] {
		return "a route of this host uses the address as its next hop"
	}
	if o, ok := others[a.Addr()]; ok {
		return alreadyOn(o.Interface) + ": remove it there, or from the VIPs"
	}
	if !p.allows(h, l, a) {
		if len(p.allow) > 0 {
			return "not in vip.allow in the configuration of this node"
		}
		return fmt.Sprintf("not in a subnet of interface %s: add it to vip.allow in the configuration of this node", a.Interface)
	}
	switch {
	case lacksIPv6(l, a) != "" && !p.foresees:
		return lacksIPv6(l, a)
	case p.hops == nil:
		return "the routes of this host have not been read yet"
	case !p.recorded[a]:
		return "not in the ownership record of this node yet"
	case !l.Up:
		return "interface " + a.Interface + " is switched off"
	case !l.Carrier:
		return "interface " + a.Interface + " has no carrier"
	}
	return ""
}

func alreadyOn(name string) string {
	return "already configured on interface " + name + " of this host, not by ipvs-ha"
}

// lacksIPv6 returns why l cannot have a because of its family, or "". Without it, only an owner would notice.
func lacksIPv6(l host.Link, a Address) string {
	if !l.NoIPv6 || a.Addr().Is4() {
		return ""
	}
	return fmt.Sprintf("IPv6 is disabled on %s: set sysctl net.ipv6.conf.%s.disable_ipv6=0, and an MTU of at least 1280", l.Name, strings.ReplaceAll(l.Name, ".", "/"))
}

// allows reports whether a is in a network that this node may take VIPs from.
func (p policy) allows(h host.Snapshot, l host.Link, a Address) bool {
	if len(p.allow) > 0 {
		return slices.ContainsFunc(p.allow, func(p netip.Prefix) bool { return p.Contains(a.Addr()) })
	}
	return subnetOf(h, l, a.Addr()).IsValid()
}
