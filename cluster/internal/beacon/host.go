package beacon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	minScanInterval = 100 * time.Millisecond
	maxScanInterval = 30 * time.Second // not every change is notified
	scanRetry       = time.Second
	firstSearch     = 2 * time.Second

	notRead = "the interface has not been read yet"
)

// faraway are addresses that no network uses, so the route to them is the default route. Looking them up
// takes no time even among a million routes. There are two of each family, in case one is filtered.
var faraway = [...]netip.Addr{
	netip.MustParseAddr("240.0.0.1"), netip.MustParseAddr("192.88.99.254"),
	netip.MustParseAddr("3fff:ffff::1"), netip.MustParseAddr("4000::1"),
}

// A device is what the kernel says about a VIP interface.
type device struct {
	index     int
	mac       mac
	virtual   mac        // its address, if all directors share that
	source6   netip.Addr // the sender of questions for IPv6 VIPs; may be zero
	carrier   bool
	skipped   bool       // an earlier slot has the same interface, or it has a virtual MAC
	problem   string     // why no frame can pass
	gateway   netip.Addr // may be zero
	source    netip.Addr // the sender of questions to the gateway
	noGateway string     // why the gateway cannot be asked

	neighbours []neighbour // that may stand in for the gateway; sorted, and never modified
}

func (d device) asksGateway() bool {
	return d.problem == "" && !d.skipped && d.gateway.IsValid() && d.noGateway == ""
}

// A scanner reads interfaces and routes, which may wait for the kernel's RTNL lock.
type scanner struct {
	names   []string
	own     netip.Addr // of the cluster port
	kernel  host.Reader
	changes host.Subscription
	await   func(ctx context.Context, limit time.Duration)

	// withNeighbours makes it list the neighbours, if there is no gateway. The kernel does not notify it of new ones,
	// so it scans more often when searching has just been set.
	withNeighbours bool
	searching      atomic.Bool

	// These are from the last complete list.
	lacksOwn bool
	sources  []host.Address // no VIPs; never modified
}

func openScanner(names []string, own netip.Addr, await func(context.Context, time.Duration)) (*scanner, error) {
	changes, err := host.Subscribe(host.Interest{Groups: host.LinkChanges | host.AddressChanges | host.RouteChanges, Filter: relevantChanges})
	if err != nil {
		return nil, err
	}
	kernel, err := host.OpenReader()
	if err != nil {
		changes.Close()
		return nil, err
	}
	if await == nil {
		await = changes.Await
	}
	return &scanner{names: names, own: own, kernel: kernel, changes: changes, await: await}, nil
}

// relevantChanges drops the notifications about VIPs, and about routes other than default routes.
var relevantChanges = []bpf.Instruction{
	bpf.LoadAbsolute{Off: unix.SizeofNlMsghdr + 1, Size: 1}, // the length of the prefix; 0 for an interface
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 5},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: 32, SkipTrue: 5},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: 128, SkipTrue: 4},
	bpf.LoadAbsolute{Off: 4, Size: 2}, // nlmsg_type
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(rawip.BigEndian(unix.RTM_NEWROUTE)), SkipTrue: 2},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(rawip.BigEndian(unix.RTM_DELROUTE)), SkipTrue: 1},
	bpf.RetConstant{Val: math.MaxUint32},
	bpf.RetConstant{},
}

func (h *scanner) close() {
	h.changes.Close()
	h.kernel.Close()
}

// follow calls scan at once and after each change, until ctx ends.
func (h *scanner) follow(ctx context.Context, log *slog.Logger, scan func() error) {
	search := firstSearch
	for failures := 0; ctx.Err() == nil; {
		limit := maxScanInterval
		if err := scan(); err == nil {
			failures = 0
			if h.searching.Load() {
				limit, search = search, min(2*search, maxScanInterval)
			} else {
				search = firstSearch
			}
		} else {
			limit = scanRetry
			if failures++; failures == 3 { // a list is often interrupted once
				log.Warn("cannot read the VIP interfaces", "error", err)
			}
		}
		if notify.Sleep(ctx, minScanInterval) {
			h.await(ctx, limit)
		}
	}
}

// scan returns a device for each name.
func (h *scanner) scan() ([]device, error) {
	// While VIPs move, the list may be incomplete. The carrier must not wait for that.
	addresses, incomplete := h.kernel.Addresses()
	if incomplete != nil && !errors.Is(incomplete, host.ErrInterrupted) {
		return nil, fmt.Errorf("list the addresses: %w", incomplete)
	}
	if incomplete == nil {
		h.sources = nil
		for _, a := range addresses {
			if !h.mayBeVIP(a) {
				h.sources = append(h.sources, a)
			}
		}
		if h.lacksOwn = !host.Has(addresses, h.own); h.lacksOwn {
			r, _ := h.kernel.RouteOf(host.Packet{To: h.own}) // a local route will do
			h.lacksOwn = !r.Local
		}
	}
	devices := make([]device, len(h.names))
	for i, name := range h.names {
		d := &devices[i]
		l, err := h.kernel.LinkNamed(name)
		if host.IsMissing(err) {
			d.problem = "the interface does not exist"
			continue
		} else if err != nil {
			return nil, fmt.Errorf("read interface %s: %w", name, err)
		}
		d.index, d.carrier = l.Index, l.Up && l.LowerUp
		if l.Ethernet && rawip.IsVirtualMAC(l.MAC) {
			d.virtual = mac(l.MAC)
		}
		d.skipped = slices.ContainsFunc(devices[:i], func(o device) bool { return o.index == d.index }) || d.virtual != mac{}
		switch {
		case !l.Up:
			d.problem = "the interface is down"
		case !d.carrier:
			d.problem = "the interface has no carrier"
		case !l.Ethernet:
			d.problem = "the interface is not Ethernet"
		case i >= maxSlots:
			d.problem = fmt.Sprintf("heartbeats use only the first %d VIP interfaces", maxSlots)
		default:
			d.mac = mac(l.MAC)
			d.source6 = h.source(d.index, netip.IPv6Unspecified(), h.sources)
			h.findGateway(d, addresses)
		}
	}
	if h.withNeighbours && !slices.ContainsFunc(devices, device.asksGateway) {
		h.findNeighbours(devices)
	}
	return devices, incomplete
}

// findGateway prefers a gateway in the family of the cluster port, whose datagrams it must route.
func (h *scanner) findGateway(d *device, addresses []host.Address) {
	for _, ipv6 := range [...]bool{h.own.Is6(), !h.own.Is6()} {
		hop := h.nextHop(d.index, ipv6)
		if !hop.IsValid() {
			continue
		}
		d.gateway, d.source, d.noGateway = hop, h.source(d.index, hop, addresses), ""
		switch {
		case slices.ContainsFunc(addresses, func(a host.Address) bool {
			return a.Prefix.Addr() == hop && (a.Index == d.index || !hop.IsLinkLocalUnicast())
		}):
			d.noGateway = "it is an address of this node, not a router"
		case !d.source.IsValid():
			d.noGateway = "the interface has no IPv6 address from which to ask it, not even a link-local one"
		default:
			return
		}
	}
}

func (h *scanner) nextHop(index int, ipv6 bool) netip.Addr {
	for _, to := range faraway {
		if to.Is6() != ipv6 {
			continue
		}
		r, _ := h.kernel.RouteOf(host.Packet{To: to, Out: index}) // fails without a route
		if r.Index == index && r.Gateway.IsValid() {
			return r.Gateway
		}
	}
	return netip.Addr{}
}

// mayBeVIP relies on VIPs having the longest prefix, or being secondary if keepalived has added them.
func (h *scanner) mayBeVIP(a host.Address) bool {
	return a.Prefix.Addr() != h.own && (a.Prefix.IsSingleIP() || a.Flags&unix.IFA_F_SECONDARY != 0)
}

// source returns the address from which to ask for hop. It is never a VIP, since the question would attract
// the VIP's traffic. Any goroutine may call it.
func (h *scanner) source(index int, hop netip.Addr, addresses []host.Address) (source netip.Addr) {
	if hop.Is4() {
		source = netip.IPv4Unspecified() // in IPv6, that would dispute the address of a router that is starting
	}
	for _, a := range addresses {
		own := a.Prefix.Addr()
		if a.Index != index || own.Is4() != hop.Is4() || a.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) != 0 {
			continue
		}
		switch {
		case h.mayBeVIP(a):
		case own.Is6() && own.IsLinkLocalUnicast(), own.Is4() && a.Prefix.Contains(hop):
			return own
		case own.Is6() || own == h.own:
			source = own
		}
	}
	return source
}
