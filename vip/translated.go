package vip

import (
	"net/netip"

	vlink "github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
)

// translated selects the conntrack entries that send packets for these addresses elsewhere, as to a container.
type translated map[netip.Addr]bool

// MatchConntrackFlow implements vlink.CustomConntrackFilter.
func (vips translated) MatchConntrackFlow(flow *vlink.ConntrackFlow) bool {
	return vips[host.Addr(flow.Forward.DstIP)] && !flow.Forward.DstIP.Equal(flow.Reverse.SrcIP)
}

// endTranslated deletes these entries. Without the fence they would go on serving, although the host has lost the addresses.
func endTranslated(addresses map[Address]bool) error {
	vips := translated{}
	for a := range addresses {
		vips[a.Addr()] = true
	}
	if len(vips) == 0 {
		return nil
	}
	_, err := conntrack.Delete(vips)
	return err
}
