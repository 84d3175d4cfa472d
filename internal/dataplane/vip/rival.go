package vip

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

// FindRival asks several times, because a frame can get lost.
const questions = 5

// questionTime is how long those questions take.
const questionTime = 500 * time.Millisecond

// Rival is a host that answers ARP or neighbour discovery for an address of this host.
type Rival struct {
	MAC       string       `json:"mac"`
	Addresses []netip.Addr `json:"addresses"` // of that host, as far as this host knows, sorted
}

// FindRival asks the neighbours on an interface who has the address a. It returns nil if no
// other host answers within half a second. The request changes no ARP cache (RFC 5227, section
// 2.1.1). FindRival needs CAP_NET_RAW.
func FindRival(ctx context.Context, device string, a netip.Addr) (*Rival, error) {
	return findRival(ctx, nil, device, a)
}

// FindRival is like the function, but keeps to Config.ARP, and so may wait for a second.
func (k *Keeper) FindRival(ctx context.Context, device string, a netip.Addr) (*Rival, error) {
	return findRival(ctx, k.arp, device, a)
}

func findRival(ctx context.Context, budget *arplimit.Budget, device string, a netip.Addr) (_ *Rival, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("ask on %s who has %s: %w", device, a, err)
		}
	}()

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

	// A former owner ends its connections when it has found the next one, and its agent may be about to stop.
	pace, deadline := paceOf(budget, h, l), time.Now().Add(questionTime)
	pace.Urgent = true
	for range questions {
		found, err := neighbor.WhoHas(ctx, h, l, pace, []netip.Addr{a}, nil)
		if mac := found[a]; mac != nil {
			return &Rival{MAC: mac.String(), Addresses: addressesOf(l.Index, mac)}, nil
		}
		if errors.Is(err, arplimit.ErrNoRoom) {
			break
		} else if err != nil {
			return nil, err
		}
		pace.Urgent, pace.Deadline = false, deadline
	}
	return nil, nil
}

// paceOf returns the pace of questions on l.
func paceOf(budget *arplimit.Budget, h host.Snapshot, l host.Link) neighbor.Pace {
	return neighbor.Pace{Budget: budget, Port: belowVirtualMAC(h, l).Index}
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
	found, err := neighbor.WhoHas(ctx, h, l, neighbor.Pace{}, addresses, neighbour)
	return slices.SortedFunc(maps.Keys(found), netip.Addr.Compare), err
}

// Contested is like Answering, but leaves out proxies, such as a router with proxy ARP or a cloud's network. A proxy
// also answers for most of a few nearby addresses that are no VIPs.
func Contested(ctx context.Context, all []Address, isVIP func(netip.Addr) bool) (map[netip.Addr]net.HardwareAddr, error) {
	return contested(ctx, nil, all, isVIP)
}

// Contested is like the function, but waits for room in Config.ARP. It ends with context.Canceled when this host gives up
// a slot, because the next owner would have to answer the remaining questions.
func (k *Keeper) Contested(ctx context.Context, all []Address, isVIP func(netip.Addr) bool) (map[netip.Addr]net.HardwareAddr, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	resigned := k.Resigned()
	go func() {
		select {
		case <-resigned:
			cancel()
		case <-ctx.Done():
		}
	}()

	return contested(ctx, k.arp, all, isVIP)
}

func contested(ctx context.Context, budget *arplimit.Budget, all []Address, isVIP func(netip.Addr) bool) (map[netip.Addr]net.HardwareAddr, error) {
	found := map[netip.Addr]net.HardwareAddr{}
	return found, eachSegment(all, func(h host.Snapshot, l host.Link, targets []netip.Addr) error {
		slices.SortFunc(targets, netip.Addr.Compare)
		l = belowVirtualMAC(h, l)
		pace := paceOf(budget, h, l)
		claimants, err := neighbor.Claimants(ctx, h, l, pace, targets)
		if err != nil {
			return err
		}

		test := proxyTest{h: h, l: l, pace: pace, isVIP: isVIP, known: map[[6]byte]bool{}}
		for _, a := range targets {
			for _, c := range claimants[a] {
				proxy, err := test.isProxy(ctx, a, c)
				if err != nil {
					return err
				}
				if !proxy {
					found[a] = c.MAC[:]
				}
			}
		}
		return nil
	})
}

// A proxyTest tells the proxies on a link from the hosts that have an address themselves.
type proxyTest struct {
	h     host.Snapshot
	l     host.Link
	pace  neighbor.Pace
	isVIP func(netip.Addr) bool
	limit int              // of the hosts to ask, after which the others count as no proxies; 0: none
	known map[[6]byte]bool // the results so far
}

// isProxy reports whether c answers for a on behalf of others. The first call for a host takes about 100 ms.
func (p proxyTest) isProxy(ctx context.Context, a netip.Addr, c neighbor.Claimant) (bool, error) {
	proxy, known := p.known[c.MAC]
	isExhausted := p.limit > 0 && len(p.known) >= p.limit
	if c.Yields || known || isExhausted {
		return c.Yields || proxy, nil
	}

	answered, err := neighbor.WhoHas(ctx, p.h, p.l, p.pace, nearby(a, subnetBits(p.h, p.l, a), p.isVIP), c.MAC[:])
	p.known[c.MAC] = 2*len(answered) > nearbyCount
	return p.known[c.MAC], err
}

const nearbyCount = 3

// belowVirtualMAC returns the interface through which to ask for the addresses of l. A frame from a MAC address that all
// directors share would draw the traffic here if the VIP has just moved.
func belowVirtualMAC(h host.Snapshot, l host.Link) host.Link {
	for _, below := range h.Links {
		if below.Index == l.Parent && rawip.IsVirtualMAC(l.MAC) && !rawip.IsVirtualMAC(below.MAC) {
			return below
		}
	}
	return l
}

// subnetBits returns the number of host bits in the subnet of l that has a. It is at most 16, also without such a subnet.
func subnetBits(h host.Snapshot, l host.Link, a netip.Addr) int {
	bits := 16
	for _, own := range h.Addresses {
		if n := a.BitLen() - own.Prefix.Bits(); own.Index == l.Index && own.Prefix.Contains(a) && n > 2 {
			bits = min(bits, n)
		}
	}
	return bits
}

// nearby returns addresses that differ from a in its last bits. They are scattered, because one host often has
// consecutive ones. They are in its subnet if that has enough, because a proxy may answer for no others.
func nearby(a netip.Addr, bits int, skip func(netip.Addr) bool) (list []netip.Addr) {
	const stride = 37 // odd, so that it reaches every address
	for _, size := range []int{1 << bits, 1 << 16} {
		for i := 1; i < size && len(list) < nearbyCount; i++ {
			mask, b := i*stride%size, a.AsSlice()
			last := (int(b[len(b)-2])<<8 | int(b[len(b)-1])) ^ mask
			b[len(b)-2], b[len(b)-1] = byte(last>>8), byte(last)
			other, _ := netip.AddrFromSlice(b)
			if edge := last%size == 0 || last%size == size-1; !edge && !skip(other) && !slices.Contains(list, other) {
				list = append(list, other)
			}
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
