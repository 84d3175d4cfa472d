package host

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// refusals has the types of routes that lead nowhere, by the error that their look-up gives.
var refusals = map[unix.Errno]byte{unix.EINVAL: unix.RTN_BLACKHOLE, unix.EHOSTUNREACH: unix.RTN_UNREACHABLE, unix.EACCES: unix.RTN_PROHIBIT}

// Blackholed returns those of the addresses that have a blackhole, unreachable or prohibit route of their own, as a ban
// gives them. Such a route for a network does not count, unless the routes cannot be listed.
func Blackholed(addresses []netip.Addr) (found []netip.Addr) {
	conn := Conn{Strict: true}
	defer conn.hangUp()

	// A look-up does not tell the length of such a route, so the routes of its type are listed, once.
	refused := map[[2]byte][]netip.Addr{}
	for _, a := range addresses {
		_, err := RouteOf(Packet{To: a})
		if errno, _ := errors.AsType[unix.Errno](err); refusals[errno] != 0 {
			kind := [2]byte{unix.AF_INET6, refusals[errno]}
			if a.Is4() {
				kind[0] = unix.AF_INET
			}
			refused[kind] = append(refused[kind], a)
		}
	}
	for kind, list := range refused {
		if own, err := conn.hostRoutes(kind[0], kind[1]); err == nil {
			list = slices.DeleteFunc(list, func(a netip.Addr) bool { return !own[a] })
		}
		found = append(found, list...)
	}
	return found
}

// hostRoutes returns the single addresses that have a route of that type.
func (c *Conn) hostRoutes(family, routeType byte) (map[netip.Addr]bool, error) {
	header := []byte{family, 0, 0, 0, 0, 0, 0, routeType, 0, 0, 0, 0} // struct rtmsg
	routes, err := c.execute(time.Second, netlink.Message{
		Header: netlink.Header{Type: unix.RTM_GETROUTE, Flags: netlink.Request | netlink.Dump}, Data: header,
	})

	found := map[netip.Addr]bool{}
	for _, m := range routes {
		if len(m.Data) < len(header) || m.Data[7] != routeType {
			continue
		}
		attributes, _ := netlink.UnmarshalAttributes(m.Data[len(header):])
		for _, attribute := range attributes {
			if a, ok := netip.AddrFromSlice(attribute.Data); ok && attribute.Type == unix.RTA_DST && int(m.Data[1]) == a.BitLen() {
				found[a] = true
			}
		}
	}
	return found, err
}
