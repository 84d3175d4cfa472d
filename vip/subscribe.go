package vip

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

const (
	linkGroups  = 1<<(unix.RTNLGRP_LINK-1) | 1<<(unix.RTNLGRP_IPV4_IFADDR-1) | 1<<(unix.RTNLGRP_IPV6_IFADDR-1) | 1<<(unix.RTNLGRP_TC-1)
	routeGroups = 1<<(unix.RTNLGRP_IPV4_ROUTE-1) | 1<<(unix.RTNLGRP_IPV6_ROUTE-1) | 1<<(unix.RTNLGRP_NEXTHOP-1)
)

// maxDrained is larger than the number of messages that a socket buffer holds.
const maxDrained = 10_000

// subscription is a socket that receives change notifications from the kernel.
type subscription struct {
	conn     *netlink.Conn
	relevant func(netlink.Message) bool // nil: all messages are
	pause    time.Duration              // after a relevant message; the next scan is not due earlier anyway
}

func subscribeLinks() (subscription, error) {
	return subscribe(linkGroups, nil, minScanInterval, skipVIPs)
}

func subscribeRoutes(relevant func(netlink.Message) bool) (subscription, error) {
	return subscribe(routeGroups, relevant, minRouteInterval, skipLocalRoutes)
}

// subscribe opens a socket that joins groups and receives the notifications that pass filter.
func subscribe(groups uint32, relevant func(netlink.Message) bool, pause time.Duration, filter []bpf.Instruction) (subscription, error) {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Groups: groups})
	if err == nil && filter != nil {
		var raw []bpf.RawInstruction
		if raw, err = bpf.Assemble(filter); err == nil {
			err = conn.SetBPF(raw)
		}
		if err != nil {
			_ = conn.Close()
		}
	}
	if err != nil {
		return subscription{}, fmt.Errorf("subscribe to interface and route changes: %w", err)
	}
	return subscription{conn, relevant, pause}, nil
}

// skipLocalRoutes drops notifications for the routes in the local table. Every host address has
// a few such routes, so hundreds change when VIPs move, and none of them has a next hop.
var skipLocalRoutes = []bpf.Instruction{
	bpf.LoadAbsolute{Off: 4, Size: 2}, // nlmsg_type
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: bpfValue(unix.RTM_NEWROUTE), SkipTrue: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: bpfValue(unix.RTM_DELROUTE), SkipTrue: 4},
	bpf.LoadAbsolute{Off: unix.SizeofNlMsghdr + 7, Size: 1}, // rtm_type
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.RTN_LOCAL, SkipTrue: 3},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.RTN_BROADCAST, SkipTrue: 2},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.RTN_ANYCAST, SkipTrue: 1},
	bpf.RetConstant{Val: math.MaxUint32},
	bpf.RetConstant{Val: 0},
}

// skipVIPs drops the notifications that a VIP was added or renewed, which would make each renewal cost a scan. It knows
// a VIP by its form: a single address that lives for maxAddressLifetime at most.
var skipVIPs = []bpf.Instruction{
	bpf.LoadAbsolute{Off: 4, Size: 2}, // nlmsg_type
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: bpfValue(unix.RTM_NEWADDR), SkipTrue: 12},
	bpf.LoadAbsolute{Off: unix.SizeofNlMsghdr, Size: 2}, // ifa_family and ifa_prefixlen
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.AF_INET<<8 | 32, SkipTrue: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.AF_INET6<<8 | 128, SkipTrue: 9},
	bpf.LoadConstant{Dst: bpf.RegA, Val: unix.SizeofNlMsghdr + unix.SizeofIfAddrmsg},
	bpf.LoadConstant{Dst: bpf.RegX, Val: unix.IFA_CACHEINFO},
	bpf.LoadExtension{Num: bpf.ExtNetlinkAttr},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 5},
	bpf.TAX{},
	bpf.LoadIndirect{Off: unix.SizeofRtAttr + 4, Size: 4}, // ifa_valid
	bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: ^bpfValue32(0xff), SkipTrue: 2},
	bpf.JumpIf{Cond: bpf.JumpGreaterThan, Val: bpfValue32(uint32(maxAddressLifetime / time.Second)), SkipTrue: 1},
	bpf.RetConstant{Val: 0},
	bpf.RetConstant{Val: math.MaxUint32},
}

// bpfValue32 is bpfValue for four bytes.
func bpfValue32(v uint32) uint32 {
	return binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, v))
}

// bpfValue converts a number in the kernel's byte order to what a BPF filter loads, which is big
// endian.
func bpfValue(v uint16) uint32 {
	return uint32(binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, v)))
}

func (e subscription) close() { _ = e.conn.Close() }

// run calls changed after each relevant notification until ctx is done. Lost notifications count as
// relevant.
func (e subscription) run(ctx context.Context, changed func()) {
	stop := context.AfterFunc(ctx, func() { _ = e.conn.SetReadDeadline(time.Unix(1, 0)) })
	defer func() { stop(); e.close() }()
	for {
		messages, err := e.conn.Receive()
		if ctx.Err() != nil || errors.Is(err, os.ErrClosed) {
			return
		}
		for more := err != nil || e.relevant == nil || slices.ContainsFunc(messages, e.relevant); more; more = e.drain() {
			changed()
			if !sleep(ctx, e.pause, nil) {
				return
			}
		}
	}
}

// drain discards the notifications that arrived during a pause. It reports whether there were any,
// or whether some were lost.
func (e subscription) drain() (more bool) {
	raw, err := e.conn.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Read(func(fd uintptr) bool {
		var buffer [1]byte // truncates each message
		for range maxDrained {
			_, _, err := unix.Recvfrom(int(fd), buffer[:], unix.MSG_DONTWAIT)
			if err == unix.EAGAIN {
				break
			}
			more = true
		}
		return true
	})
	return more
}

// hasNextHop reports whether a message concerns a route with a next hop. The routes that come with
// an address, such as a VIP, have none.
func hasNextHop(m netlink.Message) bool {
	const (
		routeHeader = 12 // struct rtmsg
		nextHopID   = 30 // RTA_NH_ID
	)
	switch m.Header.Type {
	case unix.RTM_NEWNEXTHOP, unix.RTM_DELNEXTHOP:
		return true
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
	default:
		return false
	}
	if len(m.Data) < routeHeader {
		return false
	}
	attributes, err := netlink.NewAttributeDecoder(m.Data[routeHeader:])
	if err != nil {
		return true
	}
	for attributes.Next() {
		switch attributes.Type() {
		case unix.RTA_GATEWAY, unix.RTA_VIA, unix.RTA_MULTIPATH, nextHopID:
			return true
		}
	}
	return attributes.Err() != nil
}
