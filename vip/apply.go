package vip

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

// addressesToRecord returns the addresses for the ownership record: the VIPs that the fence covers
// and the addresses that are still on the host. The next process covers the addresses in the record
// before it does anything else.
func (k *Keeper) addressesToRecord(all, ours []Address) map[Address]bool {
	record := make(map[Address]bool, len(all))
	for _, a := range k.guard.admitted.VIPs {
		record[onLoopback(a)] = true
	}
	for a := range k.plan.served {
		record[onLoopback(a)] = true
	}
	for _, a := range slices.Concat(all, ours) {
		if k.guard.covered[a.Addr()] {
			record[a.withoutSubnet()] = true
		}
	}
	return record
}

func linksFor(h host, all []Address) []link {
	found := map[string]link{}
	for _, a := range all {
		if l, ok := h.links[a.Interface]; ok {
			l.HasIPv6VIP = found[l.Name].HasIPv6VIP || a.Addr().Is6()
			found[l.Name] = l
		}
	}
	return slices.Collect(maps.Values(found))
}

// apply adds, renews and removes addresses. Hundreds of addresses take longer than a short lease,
// so it renews the owner's permit after each batch.
func (k *Keeper) apply(p plan) {
	lost := map[netip.Addr]bool{}
	held := map[netip.Addr]Address{}
	for _, a := range p.ours {
		held[a.Addr()] = a
	}
	for _, a := range p.add {
		if _, had := k.held[a.Addr()]; had && k.owner {
			lost[a.Addr()] = true
		}
	}
	k.held = held
	var errs []error
	for _, step := range []struct {
		kind      changeKind
		addresses []Address
	}{{addAddress, p.add}, {renewAddress, p.renew}, {relabelAddress, p.relabel}, {removeAddress, p.remove}, {addSubnetRoute, p.subnetRoutes}} {
		for batch := range slices.Chunk(step.addresses, maxBatch) {
			if step.kind != removeAddress && k.now() >= k.newestRequest().end() {
				break // the next round removes the addresses
			}
			errs = append(errs, k.applyBatch(step.kind, batch, lost)...)
			if k.owner && !k.keepServing() {
				k.demote()
			}
			if !k.owner && k.ready { // the lease arrived during this batch
				k.promote()
			}
		}
	}
	k.failures.set(fault.VIPAddresses, oneLine(errs))
	k.route()
	k.trackForeign()
}

// applyBatch makes one kind of change to a batch of addresses.
func (k *Keeper) applyBatch(kind changeKind, batch []Address, lost map[netip.Addr]bool) []error {
	changes := make([]change, len(batch))
	for i, a := range batch {
		changes[i] = change{kind: kind, prefix: a.Prefix, index: k.host.links[a.Interface].Index, lifetime: addressLifetime, label: k.plan.labels[a.Addr()]}
	}
	var results []error
	k.hostCurrent, k.adding = false, kind == addAddress || kind == relabelAddress
	k.runBlocking(func() {
		if kind == relabelAddress {
			results = relabel(k.network, changes)
		} else {
			results = k.network.Apply(changes)
		}
	})
	k.adding = false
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

// relabel removes and adds each address in one system call, and returns the errors of the additions.
func relabel(n network, changes []change) []error {
	errs := make([]error, len(changes))
	for i, c := range changes {
		pair := []change{c, c}
		pair[0].kind, pair[1].kind = removeAddress, addAddress
		if results := n.Apply(pair); results != nil {
			errs[i] = results[1]
		}
	}
	return errs
}

func changeError(kind changeKind, a Address, err error) error {
	return fmt.Errorf("%s %s: %w", [...]string{"add", "renew", "remove", "add a route to the subnet of", "change the label of"}[kind], a, err)
}
