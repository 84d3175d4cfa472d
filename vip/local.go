package vip

import (
	"fmt"
	"net/netip"

	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// IsLocal reports whether this host delivers packets to a locally, whichever program configured the
// address.
func IsLocal(a netip.Addr) (bool, error) {
	routes, err := vlink.RouteGet(a.AsSlice())
	if err != nil {
		return false, fmt.Errorf("look up the route to %s: %w", a, err)
	}
	return len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL, nil
}

// Delivers implements network.
func (n *rtnetlink) Delivers(a netip.Addr, index int) bool {
	routes, err := n.handle.RouteGetWithOptions(a.AsSlice(), &vlink.RouteGetOptions{IifIndex: index})
	return err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
}
