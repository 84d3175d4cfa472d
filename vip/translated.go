package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"

	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// translated selects the conntrack entries that send packets for these addresses elsewhere, as to a container.
type translated map[netip.Addr]bool

// MatchConntrackFlow implements vlink.CustomConntrackFilter.
func (vips translated) MatchConntrackFlow(flow *vlink.ConntrackFlow) bool {
	to, _ := netip.AddrFromSlice(flow.Forward.DstIP)
	return vips[to.Unmap()] && !flow.Forward.DstIP.Equal(flow.Reverse.SrcIP)
}

// endTranslated deletes these entries. Without the fence they would go on serving, although the host has lost the addresses.
func endTranslated(addresses map[Address]bool) error {
	vips := translated{}
	for a := range addresses {
		vips[a.Addr()] = true
	}
	count, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count") // asking over netlink would load the modules
	if len(vips) == 0 || errors.Is(err, os.ErrNotExist) || strings.TrimSpace(string(count)) == "0" {
		return nil
	}
	for _, family := range []vlink.InetFamily{unix.AF_INET, unix.AF_INET6} {
		if _, err := vlink.ConntrackDeleteFilters(vlink.ConntrackTable, family, vips); err != nil {
			return fmt.Errorf("delete the conntrack entries of the VIPs, which needs the kernel module nf_conntrack_netlink: %w", err)
		}
	}
	return nil
}
