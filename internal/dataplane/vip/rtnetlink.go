package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

const (
	// netlinkTimeout bounds the wait for a reply from the kernel.
	netlinkTimeout = 2 * time.Second
	// maxBatch changes take one system call.
	maxBatch = host.MaxBatch
)

// rtnetlink is the network and the routes of the namespace that it was opened in. Each goroutine needs its own.
type rtnetlink struct{ *host.Conn }

func openNetwork() (rtnetlink, error) {
	conn, err := host.Dial(netlinkTimeout)
	return rtnetlink{conn}, err
}

// takeSnapshot reads the host through sockets of its own.
func takeSnapshot() (host.Snapshot, error) {
	n, err := openNetwork()
	if err != nil {
		return host.Snapshot{}, err
	}
	defer n.Close()
	return n.Read()
}

// Delivers implements network.
func (n rtnetlink) Delivers(a netip.Addr, index int) bool {
	r, _ := n.RouteOf(host.Packet{To: a, In: index})
	return r.Local
}

// Apply implements network.
func (n rtnetlink) Apply(changes []change) []error {
	messages := make([]netlink.Message, len(changes))
	for i, c := range changes {
		messages[i] = c.message()
	}
	for _, c := range changes {
		if c.kind == removeAddress && c.routed && c.prefix.Addr().Is6() {
			messages = append(messages, c.prefixRouteRemoval())
		}
	}
	errs := n.Conn.Apply(netlinkTimeout, messages...)
	if errs == nil || errors.Join(errs[:len(changes)]...) == nil { // a route that stays expires
		return nil
	}
	return errs[:len(changes)]
}

func (c change) message() netlink.Message {
	a := host.Address{Prefix: c.prefix, Index: c.index, Lifetime: c.lifetime, Label: c.label}
	if c.prefix.IsSingleIP() && !c.routed { // FRR 10 has no connected route for an address with this flag
		a.Flags = unix.IFA_F_NOPREFIXROUTE
	}
	if c.standIn {
		a.Peer = netip.IPv4Unspecified()
	}
	switch c.kind {
	case addSubnetRoute:
		return c.routeMessage()
	case renewAddress:
		return a.Renew()
	case removeAddress:
		return a.Remove()
	}
	return a.Add()
}

// prefixRouteRemoval returns the request to remove the kernel's route for an IPv6 address. That route outlasts an
// address with a lifetime, and would keep this host's packets from the next owner.
func (c change) prefixRouteRemoval() netlink.Message {
	route := host.LinkRoute{To: netip.PrefixFrom(c.prefix.Addr(), 128), Index: c.index, Table: unix.RT_TABLE_MAIN, Protocol: unix.RTPROT_KERNEL}
	return route.Request(unix.RTM_DELROUTE, 0, nil)
}

// subnetRouteMetric ranks the route to a VIP's subnet behind any route that the host gets from an
// address of its own. Those have metric 0 or 256.
const subnetRouteMetric = 1 << 20

// routeMessage returns the request for a route to the subnet of c.
func (c change) routeMessage() netlink.Message {
	route := host.LinkRoute{To: c.prefix, Index: c.index, Table: unix.RT_TABLE_MAIN, Protocol: unix.RTPROT_STATIC, Type: unix.RTN_UNICAST}
	e := netlink.NewAttributeEncoder()
	e.Uint32(unix.RTA_PRIORITY, subnetRouteMetric)
	if c.prefix.Addr().Is4() {
		route.Scope = unix.RT_SCOPE_LINK
		e.Bytes(unix.RTA_PREFSRC, c.prefix.Addr().AsSlice()) // the kernel removes the route with this address
	} else {
		e.Uint32(unix.RTA_EXPIRES, uint32(c.lifetime/time.Second))
	}
	return route.Request(unix.RTM_NEWROUTE, netlink.Create|netlink.Replace, e)
}

// HideLoopback implements network. The kernel uses the larger value of the interface and of "all".
func (rtnetlink) HideLoopback(name string) error {
	for _, s := range []struct {
		name string
		want int
	}{{"arp_ignore", 1}, {"arp_announce", 2}} {
		var err error
		highest := 0
		for _, of := range []string{"all", name} {
			value, failed := host.Sysctl("net/ipv4/conf/" + of + "/" + s.name)
			number, _ := strconv.Atoi(value)
			highest, err = max(highest, number), errors.Join(err, failed)
		}
		if highest < s.want {
			err = host.SetSysctl("net/ipv4/conf/"+name+"/"+s.name, strconv.Itoa(s.want))
		}
		if err != nil {
			return fmt.Errorf("%w: set sysctl net.ipv4.conf.%s.%s=%d", err, strings.ReplaceAll(name, ".", "/"), s.name, s.want)
		}
	}
	return nil
}
