package host

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/mdlayher/netlink"
	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// NextHops returns the next hops of the routes in all tables, because policy rules and VRFs use tables of their own. A
// million routes take seconds. When ctx is done, NextHops returns early, with any result.
func (c *Conn) NextHops(ctx context.Context) (map[netip.Addr]bool, error) {
	hops, err := c.nextHopObjects()
	if err != nil {
		return nil, fmt.Errorf("list the next hops: %w", err)
	}
	for _, family := range []int{vlink.FAMILY_V4, vlink.FAMILY_V6} {
		_, err := Complete("routes", func() ([]vlink.Route, error) {
			// One route at a time: a list of a million routes would take hundreds of megabytes.
			return nil, c.library().RouteListFilteredIter(family, &vlink.Route{}, vlink.RT_FILTER_TABLE, func(r vlink.Route) bool {
				hops[gateway(r.Gw, r.Via)] = true
				for _, m := range r.MultiPath {
					hops[gateway(m.Gw, m.Via)] = true
				}
				return ctx.Err() == nil
			})
		})
		if err != nil {
			return nil, err
		}
	}
	delete(hops, netip.Addr{})
	return hops, nil
}

// nextHopObjects returns the gateways of nexthop objects. With sysctl
// net.ipv4.nexthop_compat_mode=0, routes that use such an object do not name the gateway.
func (c *Conn) nextHopObjects() (map[netip.Addr]bool, error) {
	const header = 8 // struct nhmsg
	objects, err := c.execute(2*time.Second, Request(unix.RTM_GETNEXTHOP, netlink.Dump, make([]byte, header), netlink.NewAttributeEncoder()))
	if err != nil && !errors.Is(err, unix.EOPNOTSUPP) { // Linux before 5.3
		return nil, err
	}
	hops := map[netip.Addr]bool{}
	for _, o := range objects {
		attributes, err := netlink.NewAttributeDecoder(o.Data[min(header, len(o.Data)):])
		if err != nil {
			return nil, err
		}
		for attributes.Next() {
			if attributes.Type() == unix.NHA_GATEWAY {
				a, _ := netip.AddrFromSlice(attributes.Bytes())
				hops[a] = true
			}
		}
		if err := attributes.Err(); err != nil {
			return nil, err
		}
	}
	return hops, nil
}

// HasNextHop reports whether a message concerns a route with a next hop. The routes that come with
// an address, such as a VIP, have none.
func HasNextHop(m netlink.Message) bool {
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
