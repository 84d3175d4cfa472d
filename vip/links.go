package vip

import (
	"fmt"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// named returns the interface with that name or alternative name, or the zero link.
func (h host) named(name string) link {
	if l, ok := h.links[name]; ok {
		return l
	}
	for _, l := range h.links {
		if slices.Contains(l.AltNames, name) {
			return l
		}
	}
	return link{}
}

// withPrimaryNames returns all without alternative interface names, which sysctls and nftables do not know.
func (h host) withPrimaryNames(all []Address) []Address {
	all = slices.Clone(all)
	for i, a := range all {
		if l := h.named(a.Interface); l.Name != "" {
			all[i].Interface = l.Name
		}
	}
	return all
}

// wiring describes how frames reach l. If it changes, what neighbours and switches have learned may be
// wrong. It covers the interfaces below l, such as the bond below a VLAN.
func (h host) wiring(l link) []string {
	var all []string
	seen := map[int]bool{l.Index: true}
	for queue := []link{l}; len(queue) > 0; queue = queue[1:] {
		l := queue[0]
		all = append(all, fmt.Sprint(l.Index, l.MAC, l.Carrier, l.CarrierChanges, l.ActivePort))
		for _, below := range h.links {
			if !seen[below.Index] && (below.Index == l.Parent || below.Master == l.Index) {
				seen[below.Index] = true
				queue = append(queue, below)
			}
		}
	}
	slices.Sort(all)
	return all
}

// listLinks returns all interfaces. The library's own list lacks the count of carrier changes.
func (n *rtnetlink) listLinks() ([]link, error) {
	const skipStats = 1 << 3 // RTEXT_FILTER_SKIP_STATS; with a filter, the kernel also makes room for large replies
	e := netlink.NewAttributeEncoder()
	e.Uint32(unix.IFLA_EXT_MASK, skipStats)
	filter, err := e.Encode()
	if err != nil {
		return nil, err
	}
	if err := n.openWriter(); err != nil {
		return nil, err
	}
	if err := n.conn.SetDeadline(time.Now().Add(linksTimeout)); err != nil {
		return nil, err
	}
	messages, err := n.conn.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.RTM_GETLINK, Flags: netlink.Request | netlink.Dump},
		Data:   append(make([]byte, unix.SizeofIfInfomsg), filter...),
	})
	if err != nil {
		n.closeWriter()
		return nil, err
	}
	links := make([]link, len(messages))
	for i, m := range messages {
		if m.Header.Flags&netlink.DumpInterrupted != 0 {
			return nil, vlink.ErrDumpInterrupted
		}
		if links[i], err = decodeLink(m.Data); err != nil {
			return nil, err
		}
	}
	return links, nil
}

// linksTimeout includes the wait for the kernel's RTNL lock, which other programs can hold for seconds.
const linksTimeout = time.Minute

func decodeLink(data []byte) (link, error) {
	device, err := vlink.LinkDeserialize(nil, data)
	if err != nil {
		return link{}, err
	}
	a := device.Attrs()
	l := link{
		Name: a.Name, AltNames: a.AltNames, Index: a.Index, MAC: a.HardwareAddr,
		Up:      a.RawFlags&unix.IFF_UP != 0,
		Carrier: a.RawFlags&unix.IFF_RUNNING != 0,
		NoARP:   a.RawFlags&(unix.IFF_LOOPBACK|unix.IFF_NOARP|unix.IFF_POINTOPOINT) != 0 || len(a.HardwareAddr) != 6,
	}
	if a.NetNsID < 0 { // otherwise the index is from another namespace
		l.Parent = a.ParentIndex
	}
	if _, bonded := a.Slave.(*vlink.BondSlave); bonded || device.Type() != "veth" && device.Type() != "tuntap" {
		l.Master = a.MasterIndex
	}
	if bond, ok := device.(*vlink.Bond); ok {
		l.ActivePort = bond.ActiveSlave
	}
	attributes, err := netlink.NewAttributeDecoder(data[unix.SizeofIfInfomsg:])
	if err != nil {
		return link{}, err
	}
	for attributes.Next() {
		if attributes.Type() == unix.IFLA_CARRIER_CHANGES {
			l.CarrierChanges = attributes.Uint32()
		}
	}
	return l, attributes.Err()
}
