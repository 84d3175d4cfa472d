package host

import (
	"net"
	"net/netip"

	"github.com/mdlayher/netlink"
	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A Packet is what a route look-up asks about. All but To may be zero.
type Packet struct {
	To, From netip.Addr
	Mark     uint32
	In, Out  int    // indexes of the interfaces on which it arrives, or must leave
	Device   string // Out by name
}

// A Route is what the host does with a Packet.
type Route struct {
	Local   bool       // it stays on this host, whichever program configured the address
	Index   int        // of the link
	Gateway netip.Addr // zero: none; may be of the other family
	Source  netip.Addr // that the host would choose
}

// IsLocal reports whether packets to a stay on this host. It returns false if the look-up fails.
func IsLocal(a netip.Addr) bool {
	r, _ := RouteOf(Packet{To: a})
	return r.Local
}

// RouteOf asks as "ip route get" does. Without a route, it returns the zero Route and an error.
func RouteOf(p Packet) (Route, error) { return Reader{}.RouteOf(p) }

// RouteOf is like the function.
func (r Reader) RouteOf(p Packet) (Route, error) {
	found, err := r.library().RouteGetWithOptions(p.To.AsSlice(), &vlink.RouteGetOptions{
		SrcAddr: p.From.AsSlice(), Mark: p.Mark, IifIndex: p.In, OifIndex: p.Out, Oif: p.Device,
	})
	if err != nil {
		return Route{}, err
	} else if len(found) == 0 {
		return Route{}, unix.ENETUNREACH
	}
	f := found[0]
	return Route{Local: f.Type == unix.RTN_LOCAL, Index: f.LinkIndex, Gateway: gateway(f.Gw, f.Via), Source: Addr(f.Src)}, nil
}

func gateway(plain net.IP, via vlink.Destination) netip.Addr {
	if via, ok := via.(*vlink.Via); ok {
		return Addr(via.Addr)
	}
	return Addr(plain)
}

// Marks returns the firewall mark of each policy rule that has one.
func (r Reader) Marks() (marks []uint32) {
	rules, _ := r.library().RuleList(vlink.FAMILY_ALL) // fails without policy routing
	for _, rule := range rules {
		if rule.Mark != 0 {
			marks = append(marks, rule.Mark)
		}
	}
	return marks
}

// A LinkRoute is a route without a gateway. Protocol, Scope and Type are those of struct rtmsg.
type LinkRoute struct {
	To                           netip.Prefix
	Index                        int // of the link
	Table, Protocol, Scope, Type byte
}

// Request returns a request about r. It adds its attributes to those in e, which may be nil.
func (r LinkRoute) Request(kind netlink.HeaderType, flags netlink.HeaderFlags, e *netlink.AttributeEncoder) netlink.Message {
	if e == nil {
		e = netlink.NewAttributeEncoder()
	}
	e.Bytes(unix.RTA_DST, r.To.Masked().Addr().AsSlice())
	e.Uint32(unix.RTA_OIF, uint32(r.Index))
	family := byte(unix.AF_INET6)
	if r.To.Addr().Is4() {
		family = unix.AF_INET
	}
	return Request(kind, flags, []byte{family, byte(r.To.Bits()), 0, 0, r.Table, r.Protocol, r.Scope, r.Type, 0, 0, 0, 0}, e)
}
