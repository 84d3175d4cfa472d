package vip

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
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
		if g.covers(a.Addr()) {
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
func (k *Keeper) observe(p plan) (lost map[netip.Addr]bool) {
	lost, held, heldFor := map[netip.Addr]bool{}, map[netip.Addr]Address{}, map[netip.Addr]slot.ID{}
	if len(p.ours) == 0 {
		k.expires = host.Forever
	}
	for _, a := range p.ours {
		if held[a.Addr()] = a; k.held[a.Addr()] != a {
			k.expires = 0 // an earlier process has added it
		}
		id, known := k.heldFor[a.Addr()]
		if heldFor[a.Addr()] = id; !known {
			heldFor[a.Addr()] = slot.Waiting
		}
	}
	for _, a := range p.held {
		if id := k.slotOf(a.Addr()); k.scanned.Has(id) {
			heldFor[a.Addr()] = id
		}
	}
	for _, a := range p.add {
		if _, had := k.held[a.Addr()]; had && k.owns(a.Addr()) {
			lost[a.Addr()] = true
		}
	}
	k.held, k.heldFor, k.heldList = held, heldFor, nil
	return lost
}

// heldOutside returns the addresses that the host has for other slots than these.
func (k *Keeper) heldOutside(ids slot.Set) (list []Address) {
	for a, on := range k.held {
		if !ids.Has(k.heldFor[a]) {
			list = append(list, on)
		}
	}
	slices.SortFunc(list, Address.compare)
	return list
}

// removeOutside removes those addresses.
func (k *Keeper) removeOutside(ids slot.Set) {
	list := k.heldOutside(ids)
	k.handOverSubnets(list)
	for batch := range slices.Chunk(list, maxBatch) {
		k.applyBatch(removeAddress, batch, nil)
		k.keepServing()
	}
}

// subnetRoutes returns the VIPs that give their subnets a route. A subnet has only one, and in IPv4 the last VIP is
// its source. So VIPs behind a shut fence give way to those that this host owns.
func (k *Keeper) subnetRoutes() []Address {
	subnet := func(a Address) Address { return Address{Prefix: a.Prefix.Masked(), Interface: a.Interface} }
	served := map[Address]bool{}
	for _, a := range k.plan.subnetRoutes {
		if _, held := k.held[a.Addr()]; held && k.owns(a.Addr()) {
			served[subnet(a)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(k.plan.subnetRoutes), func(a Address) bool { return served[subnet(a)] && !k.owns(a.Addr()) })
}

// handOverSubnets makes a VIP that stays the source of each subnet route that the kernel would remove with an address that leaves.
func (k *Keeper) handOverSubnets(leaving []Address) {
	if len(leaving) == 0 {
		return
	}
	taken := map[netip.Prefix]bool{}
	heirs := slices.DeleteFunc(k.subnetRoutes(), func(a Address) bool {
		if _, held := k.held[a.Addr()]; !held || !(k.owned | k.ready).Has(k.slotOf(a.Addr())) || a.Addr().Is6() || taken[a.Prefix.Masked()] {
			return true
		}
		taken[a.Prefix.Masked()] = true
		return !slices.ContainsFunc(leaving, func(l Address) bool { return a.Prefix.Contains(l.Addr()) })
	})
	for batch := range slices.Chunk(heirs, maxBatch) {
		k.applyBatch(addSubnetRoute, batch, nil) // the next scan tries again, and reports an error
	}
}

// apply adds and removes addresses and routes. If the plan was applied before, only routes can be missing.
func (k *Keeper) apply(p plan, again bool) {
	var lost map[netip.Addr]bool
	if !again {
		lost = k.observe(p)
		defer k.trackForeign()
	}
	errs := slices.Concat(k.applyAll(removeAddress, p.displace, nil), k.applyAll(addAddress, p.add, lost), k.applyAll(readdAddress, p.readd, nil))
	k.handOverSubnets(p.remove)
	errs = append(errs, k.applyAll(removeAddress, p.remove, nil)...)
	k.failures.set(fault.VIPAddresses, changeErrors(append(errs, k.applyAll(addSubnetRoute, k.subnetRoutes(), nil)...)).orNil())
	k.route()
}

// applyAll makes one kind of change to addresses. Hundreds of them take longer than a short lease, so it renews
// the owner's permits after each batch. It leaves out the addresses of slots that have ended in the meantime.
func (k *Keeper) applyAll(kind changeKind, addresses []Address, lost map[netip.Addr]bool) (errs []error) {
	for batch := range slices.Chunk(addresses, maxBatch) {
		if kind != removeAddress {
			all := len(batch)
			if batch = k.stillWanted(batch); len(batch) < all && kind != addSubnetRoute {
				k.expires = 0 // the next round removes the addresses, or renews them all
			}
		}
		if len(batch) == 0 {
			continue
		}
		errs = append(errs, k.applyBatch(kind, batch, lost)...)
		k.keepServing()
		k.promote(k.ready) // a lease may have arrived during this batch
	}
	return errs
}

// stillWanted returns those of the addresses whose slots have not ended. If no fence stops the packets of such slots, it
// first removes their addresses, which cannot wait for the changes of other slots.
func (k *Keeper) stillWanted(batch []Address) []Address {
	leased, expected := k.requested()
	active := k.scanned & (leased | expected)
	if active != k.scanned && active != 0 && !k.guard.dependable() {
		k.demote(k.scanned &^ active)
		k.scanned, k.ready, k.planned = active, k.ready&active, -maxPlanAge
		k.removeOutside(active | slot.Of(slot.Waiting))
	}
	return slices.DeleteFunc(slices.Clone(batch), func(a Address) bool { return !active.Has(k.slotOf(a.Addr())) })
}

// applyBatch makes one kind of change to a batch of addresses.
func (k *Keeper) applyBatch(kind changeKind, batch []Address, lost map[netip.Addr]bool) []error {
	r := k.newestRequest()
	changes, lifetime := make([]change, len(batch)), r.lifetime(k.now())
	if kind != removeAddress && kind != addSubnetRoute {
		k.expires = min(k.expires, k.now()+lifetime)
		for _, a := range batch {
			id := k.slotOf(a.Addr())
			k.heldFor[a.Addr()], k.adding = id, k.adding.With(id, kind != renewAddress)
		}
	}
	for i, a := range batch {
		index := k.host.Links[a.Interface].Index
		changes[i] = change{kind: kind, prefix: a.Prefix, index: index, lifetime: lifetime, label: k.plan.labels[a.Addr()], routed: k.routed[index]}
	}
	var results []error
	k.hostCurrent = k.hostCurrent && (kind == renewAddress || kind == addSubnetRoute)
	k.runBlocking(func() {
		if kind == readdAddress {
			results = readd(k.network, changes)
		} else {
			results = k.network.Apply(changes)
		}
	})
	k.adding = 0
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
			if !there {
				delete(k.heldFor, a.Addr())
			}
			continue
		case kind == removeAddress:
			if k.held[a.Addr()] == a { // the host has the address in no other form
				delete(k.held, a.Addr())
				delete(k.heldFor, a.Addr())
			}
			continue
		}
		k.held[a.Addr()] = a
		if id := k.heldFor[a.Addr()]; kind == addAddress && a.Addr().Is6() {
			k.newestIPv6[id] = a.Addr()
		}
		if kind == addAddress && k.owns(a.Addr()) {
			k.schedule.restart(a.Addr(), k.now())
		}
		if kind == addAddress && lost[a.Addr()] {
			k.repaired++
			k.lastRepaired = a.Addr()
			k.log.Warn("a VIP of this host had expired, or another program had removed it; restored", "address", a)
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

// A failedChange is the kernel's refusal to change one address.
type failedChange struct {
	error
	vip netip.Addr // zero for a removal: that address may be in no group any more, so it concerns the whole host
}

func changeError(kind changeKind, a Address, err error) error {
	f := failedChange{error: fmt.Errorf("%s %s: %w", [...]string{"add", "renew", "remove", "add a route to the subnet of", "remove and add"}[kind], a, err)}
	if kind != removeAddress {
		f.vip = a.Addr()
	}
	return f
}

func (f failedChange) Unwrap() error { return f.error }

// changeErrors are the results of changeError in one round.
type changeErrors []error

func (errs changeErrors) Error() string { return fault.OneLine(errs).Error() }

func (errs changeErrors) orNil() error {
	if len(errs) == 0 {
		return nil
	}
	return errs
}

// faults returns one fault for each slot, so that a group's refused address speaks against no other group.
func (errs changeErrors) faults(slotOf func(netip.Addr) slot.ID) (list []fault.Fault) {
	bySlot, vips := map[slot.ID][]error{}, map[slot.ID]netip.Addr{}
	for _, err := range errs {
		id := slot.Waiting
		if f, _ := errors.AsType[failedChange](err); f.vip.IsValid() && slotOf(f.vip) != slot.Waiting {
			id = slotOf(f.vip)
			vips[id] = cmp.Or(vips[id], f.vip)
		}
		bySlot[id] = append(bySlot[id], err)
	}
	for id, own := range bySlot {
		list = append(list, fault.Fault{Code: fault.VIPAddresses, Subject: fault.Subject{Address: vips[id]}, Object: objects[fault.VIPAddresses], Message: fault.OneLine(own).Error()})
	}
	return list
}
