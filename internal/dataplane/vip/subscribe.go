package vip

import (
	"encoding/binary"
	"math"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

// After a notification, the next scan is not due before the end of the pause anyway.
var (
	linkChanges  = host.Interest{Groups: host.LinkChanges | host.AddressChanges | host.TCChanges, Filter: skipVIPs, Pause: minScanInterval}
	routeChanges = host.Interest{Groups: host.RouteChanges | host.NextHopChanges, Filter: skipLocalRoutes, Relevant: host.HasNextHop, Pause: minRouteInterval}
)

// skipLocalRoutes drops notifications for the routes in the local table. Every host address has
// a few such routes, so hundreds change when VIPs move, and none of them has a next hop.
var skipLocalRoutes = []bpf.Instruction{
	bpf.LoadAbsolute{Off: 4, Size: 2}, // nlmsg_type
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(rawip.BigEndian(unix.RTM_NEWROUTE)), SkipTrue: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(rawip.BigEndian(unix.RTM_DELROUTE)), SkipTrue: 4},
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
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(rawip.BigEndian(unix.RTM_NEWADDR)), SkipTrue: 12},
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

// bpfValue32 converts a number in the kernel's byte order to what a BPF filter loads, which is big endian.
func bpfValue32(v uint32) uint32 {
	return binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, v))
}
