package conntrack

import (
	"encoding/binary"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Requests (include/uapi/linux/netfilter/nfnetlink_conntrack.h).
const (
	msgNew    = unix.NFNL_SUBSYS_CTNETLINK << 8
	msgGet    = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1
	msgDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | 2
	msgCount  = unix.NFNL_SUBSYS_CTNETLINK<<8 | 5
)

// A tuple is one direction of an entry. The kernel finds an entry by either.
type tuple struct {
	protocol uint8
	from, to netip.AddrPort
}

func (t *Translation) request() tuple { return tuple{t.Protocol, t.Client, t.Service} }
func (t *Translation) reply() tuple   { return tuple{t.Protocol, t.Server, t.Source} }

// requests are the messages of one system call. Unlike the libraries' encoders, they reuse their memory.
type requests struct {
	b    []byte
	last int // where the newest message begins
}

// begin begins a message. Its answers have the same tag.
func (r *requests) begin(kind, flags uint16, tag uint32, family byte) {
	host := binary.NativeEndian
	r.last = len(r.b)
	b := host.AppendUint32(r.b, unix.NLMSG_HDRLEN+nl.SizeofNfgenmsg)
	b = host.AppendUint32(host.AppendUint16(host.AppendUint16(b, kind), flags|unix.NLM_F_REQUEST), tag)
	r.b = append(b, 0, 0, 0, 0, family, nl.NFNETLINK_V0, 0, 0)
}

// about begins a message about the entry that has t.
func (r *requests) about(kind, flags uint16, tag uint32, t tuple) {
	family := byte(unix.AF_INET)
	if t.from.Addr().Is6() {
		family = unix.AF_INET6
	}
	r.begin(kind, flags, tag, family)
	r.tuple(nl.CTA_TUPLE_ORIG, t)
}

// add adds an attribute to the newest message.
func (r *requests) add(kind uint16, value ...byte) {
	host := binary.NativeEndian
	b := append(host.AppendUint16(host.AppendUint16(r.b, uint16(unix.NLA_HDRLEN+len(value))), kind), value...)
	r.b = append(b, 0, 0, 0)[:aligned(len(b))]
	host.PutUint32(r.b[r.last:], uint32(len(r.b)-r.last))
}

func (r *requests) number(kind uint16, n uint32) {
	r.add(kind, byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
}

func (r *requests) nest(kind uint16, fill func()) {
	at := len(r.b)
	r.add(kind | unix.NLA_F_NESTED)
	fill()
	binary.NativeEndian.PutUint16(r.b[at:], uint16(len(r.b)-at))
}

// addresses adds two addresses. The types of their attributes begin at four or six, depending on the family.
func (r *requests) addresses(four, six uint16, a, b netip.Addr) {
	first, skip := four, 12
	if a.Is6() {
		first, skip = six, 0
	}
	x, y := a.As16(), b.As16()
	r.add(first, x[skip:]...)
	r.add(first+1, y[skip:]...)
}

func (r *requests) ports(first, a, b uint16) {
	r.add(first, byte(a>>8), byte(a))
	r.add(first+1, byte(b>>8), byte(b))
}

func (r *requests) tuple(kind uint16, t tuple) {
	r.nest(kind, func() {
		r.nest(nl.CTA_TUPLE_IP, func() { r.addresses(nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, t.from.Addr(), t.to.Addr()) })
		r.nest(nl.CTA_TUPLE_PROTO, func() {
			r.add(nl.CTA_PROTO_NUM, t.protocol)
			r.ports(nl.CTA_PROTO_SRC_PORT, t.from.Port(), t.to.Port())
		})
	})
}

// delete deletes the entry with that tuple and id, and so no newer one; 0 = any id.
func (r *requests) delete(tag uint32, t tuple, id uint32) {
	if r.about(msgDelete, 0, tag, t); id != 0 {
		r.number(nl.CTA_ID, id)
	}
}

// create adds a copy of one.
func (r *requests) create(tag uint32, one *Translation) {
	const source, minIPv4, ports, minIPv6, minPort = 6, 1, 3, 4, 1 // CTA_NAT_SRC, which is a range
	r.about(msgNew, unix.NLM_F_CREATE|unix.NLM_F_EXCL, tag, one.request())
	// The reply tuple is the one that IPVS makes: only NAT that changes it sets the bit that translates packets.
	r.tuple(nl.CTA_TUPLE_REPLY, tuple{one.Protocol, one.Server, one.Client})
	r.nest(source, func() {
		r.addresses(minIPv4, minIPv6, one.Source.Addr(), one.Source.Addr())
		r.nest(ports, func() { r.ports(minPort, one.Source.Port(), one.Source.Port()) })
	})
	r.status(one.Assured)
	r.state(one)
}

// update gives the entry of one its state. It names the server's tuple, which a client that uses its port again leaves.
func (r *requests) update(tag uint32, one *Translation) {
	r.about(msgNew, 0, tag, one.reply())
	if one.Assured { // no update may clear a bit
		r.status(true)
	}
	r.state(one)
}

func (r *requests) status(assure bool) {
	r.number(nl.CTA_STATUS, confirmed|seenReply|uint32(when(assure, assured)))
}

func (r *requests) state(one *Translation) {
	if r.number(nl.CTA_TIMEOUT, one.Timeout); one.Protocol != unix.IPPROTO_TCP {
		return
	}
	// The kernel, too, assumes SACK and is liberal if it meets a connection in the middle.
	const flags = windowScale | sackPermitted | liberal
	ofClient := flags | when(one.HalfClosed() || one.Closed(), closeInit)
	client, server := one.Scales.shifts()
	r.nest(nl.CTA_PROTOINFO, func() {
		r.nest(nl.CTA_PROTOINFO_TCP, func() {
			r.add(nl.CTA_PROTOINFO_TCP_STATE, one.CopyState())
			r.add(nl.CTA_PROTOINFO_TCP_WSCALE_ORIGINAL, client)
			r.add(nl.CTA_PROTOINFO_TCP_WSCALE_REPLY, server)
			r.add(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, ofClient, flags|closeInit) // the second byte is a mask
			r.add(nl.CTA_PROTOINFO_TCP_FLAGS_REPLY, flags, flags)
		})
	})
}
