// Package fib reads and changes the kernel's routes and policy rules.
//
// Whatever it adds carries the number Protocol, and the kernel lets it remove nothing else. Ownership
// therefore needs no file, and survives a crash.
package fib

import (
	"encoding/binary"
	"fmt"
	"math"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// Protocol marks the routes and rules of ipvs-ha. linux/rtnetlink.h does not assign it. It must never
// change, or a release would not recognize the entries of another.
const Protocol = 164

// Entry is a route or a rule.
type Entry struct {
	Rule  bool
	To    netip.Prefix
	Table uint32
	Rank  uint32 // the metric of a route, the priority of a rule

	Via, Source netip.Addr // of a route; may be zero
	Link        int        // index of a route's interface

	From netip.Prefix // of a rule
	Mark uint32       // of a rule; 0 = any
}

// Slot returns the part of e that selects packets. Entries with the same slot compete.
func (e Entry) Slot() Entry {
	e.Via, e.Source, e.Link = netip.Addr{}, netip.Addr{}, 0
	if e.Rule {
		e.Table = 0
	}
	return e
}

// String describes e with the keys of a table file.
func (e Entry) String() string {
	s := "route"
	if e.Rule {
		s = "rule"
	}
	add := func(set bool, key string, value any) {
		if set {
			s += fmt.Sprintf(" %s %v", key, value)
		}
	}
	add(e.Rule, "from", e.From)
	add(e.To.Bits() > 0, "to", e.To)
	add(e.To.Bits() == 0 && !e.Rule, "to", "default")
	add(e.Via.IsValid(), "via", e.Via)
	add(e.Mark != 0, "fwmark", e.Mark)
	add(e.Rule || e.Table != unix.RT_TABLE_MAIN, "table", e.Table)
	add(e.Rule, "priority", e.Rank)
	add(!e.Rule && e.Rank != 0, "metric", e.Rank)
	return s
}

// Offsets in struct rtmsg. Struct fib_rule_hdr is the same, without protocol and scope.
const (
	atFamily = iota
	atToBits
	atFromBits
	atTOS
	atTable
	atProtocol
	atScope
	atType
	atFlags
)

// request returns a request to add or remove e.
func (e Entry) request(kind netlink.HeaderType, flags netlink.HeaderFlags) netlink.Message {
	head := make([]byte, unix.SizeofRtMsg)
	head[atFamily], head[atToBits] = unix.AF_INET6, byte(e.To.Bits())
	if e.To.Addr().Is4() {
		head[atFamily] = unix.AF_INET
	}
	a := netlink.NewAttributeEncoder()
	// These three attributes have the same numbers for rules.
	a.Bytes(unix.RTA_DST, e.To.Addr().AsSlice())
	a.Uint32(unix.RTA_TABLE, e.Table)
	a.Uint32(unix.RTA_PRIORITY, e.Rank)
	if e.Rule {
		head[atFromBits], head[atType] = byte(e.From.Bits()), unix.FR_ACT_TO_TBL
		a.Bytes(unix.FRA_SRC, e.From.Addr().AsSlice())
		a.Uint8(unix.FRA_PROTOCOL, Protocol)
		if e.Mark != 0 {
			a.Uint32(unix.FRA_FWMARK, e.Mark)
		}
	} else {
		head[atProtocol], head[atScope], head[atType] = Protocol, unix.RT_SCOPE_LINK, unix.RTN_UNICAST
		a.Uint32(unix.RTA_OIF, uint32(e.Link))
		if e.Via.IsValid() { // with "onlink", no route depends on another
			head[atScope] = unix.RT_SCOPE_UNIVERSE
			binary.NativeEndian.PutUint32(head[atFlags:], unix.RTNH_F_ONLINK)
			a.Bytes(unix.RTA_GATEWAY, e.Via.AsSlice())
		}
		if e.Source.IsValid() {
			a.Bytes(unix.RTA_PREFSRC, e.Source.AsSlice())
		}
	}
	return host.Request(kind, flags, head, a)
}

// decode calls visit for the route or rule in m, unless it selects packets in a way that an Entry cannot.
func decode(m netlink.Message, visit func(e Entry, ours bool)) error {
	head := m.Data[:unix.SizeofRtMsg]
	zero := netip.IPv6Unspecified()
	if head[atFamily] == unix.AF_INET {
		zero = netip.IPv4Unspecified()
	}
	e := Entry{Rule: m.Header.Type == unix.RTM_NEWRULE, To: netip.PrefixFrom(zero, 0), Table: uint32(head[atTable])}
	protocol, flags := head[atProtocol], binary.NativeEndian.Uint32(head[atFlags:])
	plain := head[atFromBits] == 0 && flags&unix.RTM_F_CLONED == 0
	if e.Rule {
		e.From, plain = e.To, flags&unix.FIB_RULE_INVERT == 0
	}
	a, err := netlink.NewAttributeDecoder(m.Data[len(head):])
	if err != nil {
		return err
	}
	var hops []byte
	for a.Next() {
		switch t := a.Type(); {
		case t == unix.RTA_DST:
			e.To = netip.PrefixFrom(address(a), int(head[atToBits]))
		case t == unix.RTA_TABLE:
			e.Table = a.Uint32()
		case t == unix.RTA_PRIORITY:
			e.Rank = a.Uint32()
		case e.Rule:
			switch t {
			case unix.FRA_SRC:
				e.From = netip.PrefixFrom(address(a), int(head[atFromBits]))
			case unix.FRA_FWMARK:
				e.Mark = a.Uint32()
			case unix.FRA_PROTOCOL:
				protocol = a.Uint8()
			case unix.FRA_FWMASK, unix.FRA_SUPPRESS_PREFIXLEN:
				plain = plain && a.Uint32() == math.MaxUint32
			default:
				plain = false
			}
		case t == unix.RTA_GATEWAY:
			e.Via = address(a)
		case t == unix.RTA_PREFSRC:
			e.Source = address(a)
		case t == unix.RTA_OIF:
			e.Link = int(a.Uint32())
		case t == unix.RTA_MULTIPATH:
			hops = a.Bytes()
		}
	}
	if a.Err() != nil || !plain || head[atTOS] != 0 {
		return a.Err()
	}
	if len(hops) >= unix.SizeofRtNexthop && protocol == Protocol {
		// IPv6 lists a route that another program has appended as a further hop of ours.
		visit(e, false)
		if err := e.takeFirst(hops); err != nil {
			return err
		}
	}
	visit(e, protocol == Protocol)
	return nil
}

// takeFirst sets the next hop of e from a list of struct rtnexthop.
func (e *Entry) takeFirst(hops []byte) error {
	e.Link = int(binary.NativeEndian.Uint32(hops[4:]))
	end := min(max(int(binary.NativeEndian.Uint16(hops)), unix.SizeofRtNexthop), len(hops))
	a, err := netlink.NewAttributeDecoder(hops[unix.SizeofRtNexthop:end])
	if err != nil {
		return err
	}
	for a.Next() {
		if a.Type() == unix.RTA_GATEWAY {
			e.Via = address(a)
		}
	}
	return a.Err()
}

func address(a *netlink.AttributeDecoder) netip.Addr {
	addr, _ := netip.AddrFromSlice(a.Bytes())
	return addr
}
