package vip

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/vip/internal/neighbor"
)

// FindRival asks several times, because a frame can get lost.
const questions = 5

// Rival is a host that answers ARP or neighbour discovery for an address of this host.
type Rival struct {
	MAC       string       `json:"mac"`
	Addresses []netip.Addr `json:"addresses"` // of that host, as far as this host knows, sorted
}

// FindRival asks the neighbours on an interface who has the address a. It returns nil if no
// other host answers within half a second. The request changes no ARP cache (RFC 5227, section
// 2.1.1). FindRival needs CAP_NET_RAW.
func FindRival(ctx context.Context, device string, a netip.Addr) (*Rival, error) {
	found, err := findRival(ctx, device, a)
	if err != nil {
		return nil, fmt.Errorf("ask on %s who has %s: %w", device, a, err)
	}
	return found, nil
}

func findRival(ctx context.Context, device string, a netip.Addr) (*Rival, error) {
	h, err := takeSnapshot()
	if err != nil {
		return nil, err
	}
	l := h.Named(device)
	if l.Index == 0 {
		return nil, unix.ENODEV
	}
	if l.NoARP {
		return nil, nil
	}
	for range questions {
		found, err := neighbor.WhoHas(ctx, h, l, []netip.Addr{a}, nil)
		if mac := found[a]; mac != nil {
			return &Rival{MAC: mac.String(), Addresses: addressesOf(l.Index, mac)}, nil
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// AnsweredBy returns those of the addresses, all of one family, for which one neighbour answers ARP or neighbour
// discovery. No other host gets the questions. It takes about 100 ms, and needs CAP_NET_RAW.
func AnsweredBy(ctx context.Context, device string, neighbour net.HardwareAddr, addresses []netip.Addr) ([]netip.Addr, error) {
	h, err := takeSnapshot()
	if err != nil || len(addresses) == 0 {
		return nil, err
	}
	l := h.Named(device)
	if l.Index == 0 {
		return nil, unix.ENODEV
	}
	found, err := neighbor.WhoHas(ctx, h, l, addresses, neighbour)
	return slices.SortedFunc(maps.Keys(found), netip.Addr.Compare), err
}

// Contested is like Answering, but leaves out proxies, such as a router with proxy ARP or a cloud's network. A proxy
// also answers for most of a few nearby addresses that are no VIPs.
func Contested(ctx context.Context, all []Address, isVIP func(netip.Addr) bool) (map[netip.Addr]net.HardwareAddr, error) {
	found := map[netip.Addr]net.HardwareAddr{}
	return found, eachSegment(all, func(h host.Snapshot, l host.Link, targets []netip.Addr) error {
		claimants, err := neighbor.Claimants(ctx, h, l, targets)
		if err != nil {
			return err
		}
		proxy := map[[6]byte]bool{}
		for _, a := range targets {
			for _, mac := range claimants[a] {
				if _, known := proxy[mac]; !known {
					answered, err := neighbor.WhoHas(ctx, h, l, nearby(a, isVIP), mac[:])
					if err != nil {
						return err
					}
					proxy[mac] = 2*len(answered) > nearbyCount
				}
				if !proxy[mac] {
					found[a] = mac[:]
				}
			}
		}
		return nil
	})
}

const nearbyCount = 3

// nearby returns addresses near a. They are scattered, because one host often has consecutive ones.
func nearby(a netip.Addr, skip func(netip.Addr) bool) (list []netip.Addr) {
	const stride = 37
	for mask := stride; mask <= math.MaxUint16 && len(list) < nearbyCount; mask += stride {
		b := a.AsSlice()
		b[len(b)-2] ^= byte(mask >> 8)
		b[len(b)-1] ^= byte(mask)
		if other, _ := netip.AddrFromSlice(b); !skip(other) || mask > math.MaxUint16-nearbyCount*stride {
			list = append(list, other)
		}
	}
	return list
}

// addressesOf returns the IPv4 addresses of a neighbour that this host knows.
func addressesOf(index int, mac net.HardwareAddr) []netip.Addr {
	var list []netip.Addr
	for a, at := range host.Neighbours(index) {
		if a.Is4() && slices.Equal(at, mac) {
			list = append(list, a)
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return list
}
