package vip

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/vip/internal/neighbor"
)

// addressesToRecord returns the addresses for the ownership record: the VIPs that the fence covers
// and the addresses that are still on the host. The next process covers the addresses in the record
// before it does anything else.
func (g *guard) addressesToRecord(all []Address, p plan) map[Address]bool {
	record := make(map[Address]bool, len(all))
	for _, a := range g.admitted.VIPs {
		record[onLoopback(a)] = true
	}
	for a := range p.served {
		record[onLoopback(a)] = true
	}
	for _, a := range slices.Concat(all, p.ours) {
		if g.covered[a.Addr()] {
			record[a.withoutSubnet()] = true
		}
	}
	return record
}

func linksFor(h host.Snapshot, all []Address) []neighbor.Link {
	found := map[string]neighbor.Link{}
	for _, a := range all {
		if l, ok := h.Links[a.Interface]; ok {
			found[l.Name] = neighbor.Link{Link: l, IPv6: found[l.Name].IPv6 || a.Addr().Is6()}
		}
	}
	return slices.Collect(maps.Values(found))
}

// observe takes the addresses that a scan has found, and returns those that the owner has lost.
func (s *ownerState) observe(p plan) (lost map[netip.Addr]bool) {
	lost, held := map[netip.Addr]bool{}, map[netip.Addr]Address{}
	if len(p.ours) == 0 {
		s.expires = host.Forever
	}
	for _, a := range p.ours {
		if held[a.Addr()] = a; s.held[a.Addr()] != a {
			s.expires = 0 // an earlier process has added it
		}
	}
	for _, a := range p.add {
		if _, had := s.held[a.Addr()]; had && s.owner {
			lost[a.Addr()] = true
		}
	}
	s.held, s.heldList = held, nil
	return lost
}

// apply adds and removes addresses and routes. If the plan was applied before, only routes can be missing.
func (k *Keeper) apply(p plan, again bool) {
	var lost map[netip.Addr]bool
	if !again {
		lost = k.observe(p)
		defer k.trackForeign()
	}
	k.failures.set(fault.VIPAddresses, fault.OneLine(slices.Concat(
		k.applyAll(removeAddress, p.displace, nil), k.applyAll(addAddress, p.add, lost), k.applyAll(readdAddress, p.readd, nil),
		k.applyAll(removeAddress, p.remove, nil), k.applyAll(addSubnetRoute, p.subnetRoutes, nil),
	)))
	k.route()
}

// applyAll makes one kind of change to addresses. Hundreds of them take longer than a short lease, so it renews
// the owner's permit after each batch.
func (k *Keeper) applyAll(kind changeKind, addresses []Address, lost map[netip.Addr]bool) (errs []error) {
	for batch := range slices.Chunk(addresses, maxBatch) {
		if kind != removeAddress && k.now() >= k.newestRequest().end() {
			k.expires = 0 // the next round removes the addresses, or renews them all
			break
		}
		errs = append(errs, k.applyBatch(kind, batch, lost)...)
		if k.owner && !k.keepServing() {
			k.demote()
		}
		if !k.owner && k.ready { // the lease arrived during this batch
			k.promote()
		}
	}
	return errs
}

// applyBatch makes one kind of change to a batch of addresses.
func (k *Keeper) applyBatch(kind changeKind, batch []Address, lost map[netip.Addr]bool) []error {
	changes, lifetime := make([]change, len(batch)), k.newestRequest().lifetime(k.now())
	if kind != removeAddress && kind != addSubnetRoute {
		k.expires = min(k.expires, k.now()+lifetime)
	}
	for i, a := range batch {
		index := k.host.Links[a.Interface].Index
		changes[i] = change{kind: kind, prefix: a.Prefix, index: index, lifetime: lifetime, label: k.plan.labels[a.Addr()], routed: k.routed[index]}
	}
	var results []error
	k.hostCurrent = k.hostCurrent && (kind == renewAddress || kind == addSubnetRoute)
	k.adding = kind == addAddress || kind == readdAddress
	k.runBlocking(func() {
		if kind == readdAddress {
			results = readd(k.network, changes)
		} else {
			results = k.network.Apply(changes)
		}
	})
	k.adding = false
	if kind == addAddress || kind == removeAddress {
		k.heldList = nil
	}
	var errs []error
	for i, a := range batch {
		var err error
		if results != nil {
			err = results[i]
		}
		_, there := k.held[a.Addr()]
		switch {
		case kind == addSubnetRoute && (err == nil || !there): // adding the address has reported the error
			continue
		case err != nil && !(kind == removeAddress && isGone(err)):
			errs = append(errs, changeError(kind, a, err))
			continue
		case kind == removeAddress:
			if k.held[a.Addr()] == a { // the host has the address in no other form
				delete(k.held, a.Addr())
			}
			continue
		}
		k.held[a.Addr()] = a
		if kind == addAddress && a.Addr().Is6() {
			k.newestIPv6 = a.Addr()
		}
		if kind == addAddress && k.owner {
			k.schedule.restart(a.Addr(), k.now())
		}
		if kind == addAddress && lost[a.Addr()] {
			k.repaired++
			k.lastRepaired = a.Addr()
			k.log.Warn("another program removed a VIP of this host; restored", "address", a)
		}
	}
	return errs
}

// readd removes and adds each address, and returns the errors of the additions. A stand-in has the address meanwhile.
// Otherwise the kernel would refuse its packets for a moment, and delete all routes with that source.
func readd(n network, changes []change) []error {
	const steps, addition = 4, 2 // the steps of one address share a system call, because they divide maxBatch
	var all []change
	for _, c := range changes {
		for i, kind := range [steps]changeKind{addAddress, removeAddress, addAddress, removeAddress} {
			c.kind, c.standIn = kind, i == 0 || i == steps-1
			all = append(all, c)
		}
	}
	errs := make([]error, len(changes))
	for i, err := range n.Apply(all) {
		if i%steps == addition {
			errs[i/steps] = err
		}
	}
	return errs
}

func changeError(kind changeKind, a Address, err error) error {
	return fmt.Errorf("%s %s: %w", [...]string{"add", "renew", "remove", "add a route to the subnet of", "remove and add"}[kind], a, err)
}
