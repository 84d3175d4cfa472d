package vip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// Recorded returns the addresses in the ownership record. Before the first Set, these are the VIPs of the previous process.
func (k *Keeper) Recorded() (list []netip.Addr) {
	recorded, _ := k.recorder.current()
	for a := range recorded {
		list = append(list, a.Addr())
	}
	return list
}

// Occupied returns the addresses that other programs have put on the interfaces with these names, or on one that is
// stacked on them, as keepalived's for a virtual MAC address is. Those on the loopback interface never count.
func (k *Keeper) Occupied(interfaces []string) (map[netip.Addr]bool, error) {
	recorded, _ := k.recorder.current() // first: an address leaves the host before it leaves the record
	h, err := takeSnapshot()
	if err != nil {
		return nil, err
	}
	return occupied(h, interfaces, recorded), nil
}

func occupied(h host.Snapshot, interfaces []string, recorded map[Address]bool) map[netip.Addr]bool {
	names := map[int]string{} // of the interfaces that count
	for _, name := range interfaces {
		base := h.Named(name)
		if base.Index == 0 || base.Name == loopback {
			continue
		}
		for _, l := range h.Links {
			if l.Index == base.Index || l.Parent == base.Index {
				names[l.Index] = l.Name
			}
		}
	}
	found := map[netip.Addr]bool{}
	for _, a := range h.Addresses {
		if name := names[a.Index]; name != "" && !ours(Address{Prefix: a.Prefix, Interface: name}, a, recorded) {
			found[a.Prefix.Addr()] = true
		}
	}
	return found
}

// ours reports whether ipvs-ha has added a as a VIP. It has not added one with a longer lifetime, even if the record has it.
func ours(a Address, found host.Address, recorded map[Address]bool) bool {
	return recorded[a] && found.Lifetime <= maxAddressLifetime
}

// Answering returns the other hosts that answer ARP or neighbour discovery for the addresses. It takes about 100 ms for
// each interface and family, and needs CAP_NET_RAW. With an error, the result lacks some interfaces.
func Answering(ctx context.Context, all []Address) (map[netip.Addr]net.HardwareAddr, error) {
	return new(census).take(ctx, nil, all)
}

// Answering is like the function, but asks only about as many addresses as Config.ARP has room for now, in the given order.
// The others are in the result with a nil value.
func (k *Keeper) Answering(ctx context.Context, all []Address) (map[netip.Addr]net.HardwareAddr, error) {
	return k.census.take(ctx, k.arp, all)
}

// A census asks again and again which addresses other hosts have.
type census struct {
	mu       sync.Mutex
	answered map[netip.Addr]bool // when they were last asked for
}

func (c *census) take(ctx context.Context, budget *arplimit.Budget, all []Address) (map[netip.Addr]net.HardwareAddr, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	found, answered := map[netip.Addr]net.HardwareAddr{}, map[netip.Addr]bool{}
	err := eachSegment(all, func(h host.Snapshot, l host.Link, targets []netip.Addr) error {
		n := c.reserve(paceOf(budget.For(len(targets)), h, l), targets)
		for _, a := range targets[n:] {
			found[a] = nil
			answered[a] = c.answered[a]
		}
		if n == 0 {
			return nil
		}

		some, err := neighbor.WhoHas(ctx, h, l, neighbor.Pace{}, targets[:n], nil)
		for a, mac := range some {
			found[a] = mac
			answered[a] = true
		}

		// A program that has released one address has probably released those that had no room too.
		if slices.ContainsFunc(targets[:n], func(a netip.Addr) bool { return c.answered[a] && !answered[a] }) {
			for _, a := range targets[n:] {
				delete(answered, a)
			}
		}
		return err
	})

	c.answered = answered
	return found, err
}

// reserve returns how many of the targets have room. Those that keep answering leave some for a VIP that may be about to
// start. The first does not, because repeated announcements could otherwise keep all of them out for ever.
func (c *census) reserve(pace neighbor.Pace, targets []netip.Addr) int {
	for i, a := range targets {
		pace.Urgent = i == 0 || !c.answered[a]
		if a.Is4() && !pace.Reserve() {
			return i
		}
	}
	return len(targets)
}

// eachSegment calls ask with the addresses of each interface and family, if the interface has neighbours.
func eachSegment(all []Address, ask func(host.Snapshot, host.Link, []netip.Addr) error) error {
	h, err := takeSnapshot()
	if err != nil {
		return err
	}
	type segment struct {
		name string
		ipv4 bool
	}
	asked := map[segment][]netip.Addr{}
	for _, a := range all {
		if l := h.Named(a.Interface); l.Carrier && !l.NoARP {
			s := segment{l.Name, a.Addr().Is4()}
			asked[s] = append(asked[s], a.Addr())
		}
	}
	for s, targets := range asked {
		err = errors.Join(err, ask(h, h.Links[s.name], targets))
	}
	return err
}
