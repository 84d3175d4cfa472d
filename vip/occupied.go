package vip

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/vip/internal/neighbor"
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
	return answering(ctx, nil, all)
}

// Answering is like the function, but waits for room in Config.ARP.
func (k *Keeper) Answering(ctx context.Context, all []Address) (map[netip.Addr]net.HardwareAddr, error) {
	return answering(ctx, k.arp, all)
}

func answering(ctx context.Context, budget *arplimit.Budget, all []Address) (map[netip.Addr]net.HardwareAddr, error) {
	found := map[netip.Addr]net.HardwareAddr{}
	return found, eachSegment(all, func(h host.Snapshot, l host.Link, targets []netip.Addr) error {
		some, err := neighbor.WhoHas(ctx, h, l, paceOf(budget.For(len(targets)), h, l), targets, nil)
		maps.Copy(found, some)
		return err
	})
}

// eachSegment calls ask with the sorted addresses of each interface and family, if the interface has neighbours.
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
		slices.SortFunc(targets, netip.Addr.Compare)
		err = errors.Join(err, ask(h, h.Links[s.name], targets))
	}
	return err
}
