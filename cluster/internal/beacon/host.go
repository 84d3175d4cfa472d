package beacon

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"time"

	subscription "github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/rawip"
)

const (
	minScanInterval = 100 * time.Millisecond
	maxScanInterval = 30 * time.Second // not every change is notified
	scanRetry       = time.Second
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
	carrier   bool
	alias     bool       // an earlier slot has the same interface
	problem   string     // why no frame can pass
	gateway   netip.Addr // may be zero
	source    netip.Addr // the sender of questions to the gateway
	noGateway string     // why the gateway cannot be asked
}

// A host reads interfaces and routes, which may wait for the kernel's RTNL lock.
type host struct {
	names   []string
	own     netip.Addr // of the cluster port
	kernel  *netlink.Handle
	changes *subscription.Conn
}

func openHost(names []string, own netip.Addr) (*host, error) {
	const groups = unix.RTMGRP_LINK | unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR | unix.RTMGRP_IPV4_ROUTE | unix.RTMGRP_IPV6_ROUTE
	changes, err := subscription.Dial(unix.NETLINK_ROUTE, &subscription.Config{Groups: groups})
	if err != nil {
		return nil, err
	}
	h := &host{names: names, own: own, changes: changes}
	filter, err := bpf.Assemble(relevantChanges)
	if err == nil {
		err = changes.SetBPF(filter)
	}
	if err == nil {
		h.kernel, err = netlink.NewHandle(unix.NETLINK_ROUTE)
	}
	if err != nil {
		_ = changes.Close()
		return nil, err
	}
	return h, nil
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

func (h *host) close() {
	_ = h.changes.Close()
	h.kernel.Close()
}

// await returns after a change, after limit, or when ctx ends. It discards all notifications.
func (h *host) await(ctx context.Context, limit time.Duration) {
	raw, err := h.changes.SyscallConn()
	if err != nil || h.changes.SetReadDeadline(time.Now().Add(limit)) != nil {
		return
	}
	defer context.AfterFunc(ctx, func() { _ = h.changes.SetReadDeadline(time.Unix(1, 0)) })()
	_ = raw.Read(func(fd uintptr) (changed bool) {
		var buffer [1]byte // truncates each message
		for range maxDrained {
			if _, err := unix.Read(int(fd), buffer[:]); err == unix.EAGAIN {
				break
			}
			changed = true
		}
		return changed
	})
}

// scan returns a device for each name.
func (h *host) scan() ([]device, error) {
	// While VIPs move, the list may be incomplete. The carrier must not wait for that.
	addresses, incomplete := h.kernel.AddrList(nil, netlink.FAMILY_ALL)
	if incomplete != nil && !errors.Is(incomplete, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("list the addresses: %w", incomplete)
	}
	devices := make([]device, len(h.names))
	for i, name := range h.names {
		d := &devices[i]
		l, err := h.kernel.LinkByName(name)
		if _, missing := errors.AsType[netlink.LinkNotFoundError](err); missing {
			d.problem = "the interface does not exist"
			continue
		} else if err != nil {
			return nil, fmt.Errorf("read interface %s: %w", name, err)
		}
		a := l.Attrs()
		d.index, d.carrier = a.Index, a.RawFlags&unix.IFF_UP != 0 && a.RawFlags&unix.IFF_LOWER_UP != 0
		d.alias = slices.ContainsFunc(devices[:i], func(o device) bool { return o.index == d.index })
		switch {
		case a.RawFlags&unix.IFF_UP == 0:
			d.problem = "the interface is down"
		case !d.carrier:
			d.problem = "the interface has no carrier"
		case a.EncapType != "ether" || len(a.HardwareAddr) != len(d.mac):
			d.problem = "the interface is not Ethernet"
		case i >= maxSlots:
			d.problem = fmt.Sprintf("beacons use only the first %d VIP interfaces", maxSlots)
		default:
			d.mac = mac(a.HardwareAddr)
			h.findGateway(d, addresses)
		}
	}
	return devices, incomplete
}

// findGateway prefers a gateway in the family of the cluster port, whose datagrams it must route.
func (h *host) findGateway(d *device, addresses []netlink.Addr) {
	for _, ipv6 := range [...]bool{h.own.Is6(), !h.own.Is6()} {
		hop := h.nextHop(d.index, ipv6)
		if !hop.IsValid() {
			continue
		}
		d.gateway, d.source, d.noGateway = hop, h.source(d.index, hop, addresses), ""
		switch {
		case slices.ContainsFunc(addresses, func(a netlink.Addr) bool {
			return addrOf(a.IP) == hop && (a.LinkIndex == d.index || !hop.IsLinkLocalUnicast())
		}):
			d.noGateway = "it is an address of this node, not a router"
		case !d.source.IsValid():
			d.noGateway = "the interface has no IPv6 address from which to ask it, not even a link-local one"
		default:
			return
		}
	}
}

func (h *host) nextHop(index int, ipv6 bool) netip.Addr {
	for _, to := range faraway {
		if to.Is6() != ipv6 {
			continue
		}
		routes, _ := h.kernel.RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{OifIndex: index}) // fails without a route
		for _, r := range routes {
			if via, ok := r.Via.(*netlink.Via); ok {
				r.Gw = via.Addr
			}
			if r.LinkIndex == index && r.Gw != nil {
				return addrOf(r.Gw)
			}
		}
	}
	return netip.Addr{}
}

// source returns the address from which to ask for hop. It is never a VIP, since the question would attract
// the VIP's traffic. VIPs have the longest prefix, or are secondary if keepalived has added them.
func (h *host) source(index int, hop netip.Addr, addresses []netlink.Addr) (source netip.Addr) {
	if hop.Is4() {
		source = netip.IPv4Unspecified() // in IPv6, that would dispute the address of a router that is starting
	}
	for _, a := range addresses {
		own := addrOf(a.IP)
		if a.LinkIndex != index || own.Is4() != hop.Is4() || a.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) != 0 {
			continue
		}
		bits, _ := a.Mask.Size()
		prefix := netip.PrefixFrom(own, bits)
		switch {
		case own != h.own && (prefix.IsSingleIP() || a.Flags&unix.IFA_F_SECONDARY != 0):
		case own.Is6() && own.IsLinkLocalUnicast(), own.Is4() && prefix.Contains(hop):
			return own
		case own.Is6() || own == h.own:
			source = own
		}
	}
	return source
}

func addrOf(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}
