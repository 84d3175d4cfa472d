package host

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"net"
	"net/netip"
	"time"

	"github.com/mdlayher/netlink"
	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Forever is the lifetime of an address that never expires.
const Forever = time.Duration(math.MaxInt64)

// An Address is configured on an interface.
type Address struct {
	Prefix   netip.Prefix  // a single address if it has a peer
	Index    int           // of its link
	Lifetime time.Duration // remaining valid lifetime in whole seconds, or Forever
	Label    string
	Flags    uint32     // IFA_F_*
	Scope    uint8      // RT_SCOPE_*
	Metric   uint32     // of the route to Prefix; only for requests
	Peer     netip.Addr // IPv4 entries that differ in it may have the same address
}

// Addr converts an address of package net, which may keep IPv4 in 16 bytes. It returns the zero value for nil.
func Addr(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}

// Addresses returns the addresses of all interfaces. Like package net, it puts up with an interrupted list.
func Addresses() ([]Address, error) {
	all, err := Reader{}.Addresses()
	if errors.Is(err, ErrInterrupted) {
		err = nil
	}
	return all, err
}

// Addresses returns the addresses of all interfaces. With ErrInterrupted, it returns those that it has found.
func (r Reader) Addresses() ([]Address, error) {
	list, err := r.library().AddrList(nil, vlink.FAMILY_ALL)
	all := make([]Address, 0, len(list))
	for _, a := range list {
		if a.IPNet == nil || !Addr(a.IP).IsValid() { // of another family
			continue
		}
		bits, _ := a.Mask.Size()
		valid := time.Duration(a.ValidLft) * time.Second
		if uint32(a.ValidLft) == math.MaxUint32 { // 0 means less than a second
			valid = Forever
		}
		all = append(all, Address{
			Prefix: netip.PrefixFrom(Addr(a.IP), bits), Index: a.LinkIndex, Lifetime: valid, Label: a.Label, Flags: uint32(a.Flags), Scope: uint8(a.Scope),
		})
		if a.Peer != nil {
			all[len(all)-1].Peer = Addr(a.Peer.IP)
		}
	}
	return all, err
}

// Add returns a change that fails if the host has a.
func (a Address) Add() netlink.Message {
	return a.request(unix.RTM_NEWADDR, netlink.Create|netlink.Excl)
}

// Renew returns a change that resets the lifetime of a, and adds a if necessary.
func (a Address) Renew() netlink.Message {
	return a.request(unix.RTM_NEWADDR, netlink.Create|netlink.Replace)
}

// Remove returns a change that fails with EADDRNOTAVAIL if the host lacks a.
func (a Address) Remove() netlink.Message { return a.request(unix.RTM_DELADDR, 0) }

// request treats a as a virtual address. Duplicate address detection would only delay it, and in IPv6 it is
// deprecated, so that the host's own connections never use it.
func (a Address) request(kind netlink.HeaderType, flags netlink.HeaderFlags) netlink.Message {
	valid := uint32(min(a.Lifetime/time.Second, math.MaxUint32))
	family, preferred := byte(unix.AF_INET), valid
	if a.Prefix.Addr().Is6() {
		family, preferred = unix.AF_INET6, 0
	}
	e := netlink.NewAttributeEncoder()
	e.Bytes(unix.IFA_LOCAL, a.Prefix.Addr().AsSlice())
	e.Bytes(unix.IFA_ADDRESS, cmp.Or(a.Peer, a.Prefix.Addr()).AsSlice())
	if kind == unix.RTM_NEWADDR {
		if a.Label != "" {
			e.String(unix.IFA_LABEL, a.Label)
		}
		if a.Metric != 0 {
			e.Uint32(unix.IFA_RT_PRIORITY, a.Metric)
		}
		e.Uint32(unix.IFA_FLAGS, a.Flags|unix.IFA_F_NODAD)
		life := binary.NativeEndian.AppendUint32(nil, preferred)
		life = binary.NativeEndian.AppendUint32(life, valid)
		e.Bytes(unix.IFA_CACHEINFO, append(life, make([]byte, 8)...)) // two timestamps that only the kernel sets
	}
	header := []byte{family, byte(a.Prefix.Bits()), unix.IFA_F_NODAD, a.Scope} // struct ifaddrmsg
	return Request(kind, flags, binary.NativeEndian.AppendUint32(header, uint32(a.Index)), e)
}

// Neighbours returns the hardware addresses that the kernel knows on a link, or as many as it can read.
func Neighbours(index int) map[netip.Addr]net.HardwareAddr { return Reader{}.Neighbours(index) }

// Neighbours is like the function.
func (r Reader) Neighbours(index int) map[netip.Addr]net.HardwareAddr {
	list, _ := r.library().NeighList(index, vlink.FAMILY_ALL)
	known := map[netip.Addr]net.HardwareAddr{}
	for _, n := range list {
		if len(n.HardwareAddr) > 0 && n.State&(unix.NUD_FAILED|unix.NUD_INCOMPLETE) == 0 {
			known[Addr(n.IP)] = n.HardwareAddr
		}
	}
	return known
}
