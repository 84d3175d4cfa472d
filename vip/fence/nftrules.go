package fence

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
)

var (
	inetTable = &nftables.Table{Name: TableName, Family: nftables.TableFamilyINet}
	arpTable  = &nftables.Table{Name: TableName, Family: nftables.TableFamilyARP}

	fenceTables = []*nftables.Table{inetTable, arpTable}

	// The library writes to sets without an ID, so each has one.
	vips4 = &nftables.Set{ID: 1, Table: inetTable, Name: "vips4", KeyType: nftables.TypeIPAddr, KeyByteOrder: binaryutil.BigEndian}
	vips6 = &nftables.Set{ID: 2, Table: inetTable, Name: "vips6", KeyType: nftables.TypeIP6Addr, KeyByteOrder: binaryutil.BigEndian}
	// A set belongs to one table, so ARP needs a set of its own.
	arpVIPs = &nftables.Set{ID: 3, Table: arpTable, Name: "vips4", KeyType: nftables.TypeIPAddr, KeyByteOrder: binaryutil.BigEndian}

	// See RealServer.
	served4   = &nftables.Set{ID: 6, Table: inetTable, Name: "served4", KeyType: nftables.TypeIPAddr, KeyByteOrder: binaryutil.BigEndian}
	served6   = &nftables.Set{ID: 7, Table: inetTable, Name: "served6", KeyType: nftables.TypeIP6Addr, KeyByteOrder: binaryutil.BigEndian}
	directors = &nftables.Set{ID: 8, Table: inetTable, Name: "directors", KeyType: nftables.TypeEtherAddr, KeyByteOrder: binaryutil.BigEndian}
	tunnels   = &nftables.Set{ID: 9, Table: inetTable, Name: "tunnels", KeyType: nftables.TypeARPHRD, KeyByteOrder: binaryutil.NativeEndian}

	permit    = &nftables.Set{ID: 4, Table: inetTable, Name: "permit", KeyType: nftables.TypeNFProto, HasTimeout: true}
	arpPermit = &nftables.Set{ID: 5, Table: arpTable, Name: "permit", KeyType: nftables.TypeNFProto, HasTimeout: true}

	sets = []*nftables.Set{vips4, vips6, arpVIPs, served4, served6, directors, tunnels, permit, arpPermit, relays, receiving, arpReceiving}

	lease    = &nftables.Chain{Table: inetTable, Name: "lease"}
	arpLease = &nftables.Chain{Table: arpTable, Name: "lease"}
)

// permits let packets pass while this host is the owner. In each table, a permit is an element for
// each protocol family, which the kernel removes after a timeout, and a rule that requires the
// element and compares the wall clock with the end of the permit. A permit covers all packets, so
// its size does not depend on the number of VIPs.
var permits = []struct {
	permit *nftables.Set
	keys   []byte
	lease  *nftables.Chain
}{
	{permit, []byte{unix.NFPROTO_IPV4, unix.NFPROTO_IPV6}, lease},
	{arpPermit, []byte{unix.NFPROTO_ARP}, arpLease},
}

// baseChain is a base chain and the expressions of each of its rules.
type baseChain struct {
	chain *nftables.Chain
	rules [][]expr.Any
}

// The fence runs before IPVS, whose hooks in LOCAL_IN have priorities 98 and 99, and before the
// host's own filters.
var priority = nftables.ChainPriorityRaw

var baseChains = []baseChain{
	{
		newBaseChain(inetTable, "input", nftables.ChainHookInput),
		[][]expr.Any{
			jump(lease),
			relayed,
			// Packets to a VIP for the real server on this host: see RealServer.
			mark(ipv4, load(l3, 16, 4), inSet(served4), interfaceType(), equal(native16(unix.ARPHRD_ETHER)), load(l2, 6, 6), inSet(directors)),
			mark(ipv6, load(l3, 24, 16), inSet(served6), interfaceType(), equal(native16(unix.ARPHRD_ETHER)), load(l2, 6, 6), inSet(directors)),
			mark(ipv4, load(l3, 16, 4), inSet(served4), interfaceType(), inSet(tunnels)),
			mark(ipv6, load(l3, 24, 16), inSet(served6), interfaceType(), inSet(tunnels)),
			rule(marked(ForwardedMark), accept),
			// Packets to a VIP. Neighbour solicitations to a multicast group pass, but not the
			// replies.
			drop(ipv4, load(l3, 16, 4), inSet(vips4)),
			drop(ipv6, load(l3, 24, 16), inSet(vips6)),
		},
	},
	{
		newBaseChain(inetTable, "output", nftables.ChainHookOutput),
		[][]expr.Any{
			// A program on this host that connects to a VIP of its real server reaches this real server.
			mark(ipv4, toLoopback(expr.CmpOpEq), marked(0), load(l3, 16, 4), inSet(served4)),
			mark(ipv6, toLoopback(expr.CmpOpEq), marked(0), load(l3, 24, 16), inSet(served6)),
			// IPVS may know an old connection from the same client port to a different destination. A packet
			// that it sent there could come back.
			rule(marked(ForwardedMark), toLoopback(expr.CmpOpNeq), dropped),
			jump(lease),
			answered,
			solicited,
			// Replies from the real server.
			rule(family(ipv4), load(l3, 12, 4), inSet(served4), accept),
			rule(family(ipv6), load(l3, 8, 16), inSet(served6), protocol(expr.CmpOpNeq, unix.IPPROTO_ICMPV6), accept),
			// Packets from a VIP. These include neighbour solicitations, from which neighbours
			// would learn the sender.
			drop(ipv4, load(l3, 12, 4), inSet(vips4)),
			drop(ipv6, load(l3, 8, 16), inSet(vips6)),
			// Neighbour advertisements for a VIP, by their target.
			drop(ipv6, protocol(expr.CmpOpEq, unix.IPPROTO_ICMPV6), load(l4, 0, 1), equal([]byte{neighbourAdvertisement}), load(l4, 8, 16), inSet(vips6)),
		},
	},
	{
		newBaseChain(arpTable, "output", nftables.ChainHookRef(1)), // NF_ARP_OUT
		[][]expr.Any{
			jump(arpLease),
			asked,
			// ARP requests and replies with a VIP as the sender.
			drop(arp, load(l3, 14, 4), inSet(arpVIPs)),
		},
	},
}

const neighbourAdvertisement = 136 // ICMPv6 type

// Short names for the list above.
const (
	ipv4 = unix.NFPROTO_IPV4
	ipv6 = unix.NFPROTO_IPV6
	arp  = unix.NFPROTO_ARP

	l2 = expr.PayloadBaseLLHeader
	l3 = expr.PayloadBaseNetworkHeader
	l4 = expr.PayloadBaseTransportHeader

	register = unix.NFT_REG_1
)

func newBaseChain(t *nftables.Table, name string, hook *nftables.ChainHook) *nftables.Chain {
	policy := nftables.ChainPolicyAccept
	return &nftables.Chain{Table: t, Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: priority, Policy: &policy}
}

var (
	accept  = []expr.Any{&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept}}
	dropped = []expr.Any{&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictDrop}}
)

// rule joins the parts of a rule.
func rule(parts ...[]expr.Any) []expr.Any { return slices.Concat(parts...) }

// drop returns a rule that counts and drops matching packets of a family.
func drop(of byte, match ...[]expr.Any) []expr.Any {
	return rule(family(of), rule(match...), dropped)
}

// mark returns a rule that gives ForwardedMark to matching packets of a family.
func mark(of byte, match ...[]expr.Any) []expr.Any {
	return rule(family(of), rule(match...), []expr.Any{
		&expr.Immediate{Register: register, Data: native32(ForwardedMark)},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: register},
	})
}

func family(number byte) []expr.Any {
	return rule([]expr.Any{&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: register}}, equal([]byte{number}))
}

func marked(number uint32) []expr.Any {
	return rule([]expr.Any{&expr.Meta{Key: expr.MetaKeyMARK, Register: register}}, equal(native32(number)))
}

// interfaceType loads the hardware type (ARPHRD) of the interface that a packet came from.
func interfaceType() []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyIIFTYPE, Register: register}}
}

// toLoopback compares the hardware type of the interface that a packet leaves by with that of lo.
func toLoopback(op expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyOIFTYPE, Register: register},
		&expr.Cmp{Op: op, Register: register, Data: native16(unix.ARPHRD_LOOPBACK)},
	}
}

func native16(n uint16) []byte { return binary.NativeEndian.AppendUint16(nil, n) }
func native32(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }

func jump(to *nftables.Chain) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: to.Name}}
}

// metaTimeNS is NFT_META_TIME_NS, the wall clock in nanoseconds in the host's byte order (Linux
// 5.4).
const metaTimeNS = 30

// acceptUntil returns a rule that accepts packets until the wall clock reaches end, if permit has
// their protocol family.
func acceptUntil(permit *nftables.Set, end time.Time) []expr.Any {
	const size = 8
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: register},
		&expr.Lookup{SourceRegister: register, SetName: permit.Name},
		&expr.Meta{Key: metaTimeNS, Register: register},
		&expr.Byteorder{SourceRegister: register, DestRegister: register, Op: expr.ByteorderHton, Len: size, Size: size},
		&expr.Cmp{Op: expr.CmpOpLt, Register: register, Data: binary.BigEndian.AppendUint64(nil, uint64(end.UnixNano()))},
		&expr.Verdict{Kind: expr.VerdictAccept},
	}
}

func load(base expr.PayloadBase, offset, length uint32) []expr.Any {
	return []expr.Any{&expr.Payload{DestRegister: register, Base: base, Offset: offset, Len: length}}
}

func inSet(s *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: register, SetName: s.Name}}
}

func equal(value []byte) []expr.Any {
	return []expr.Any{&expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: value}}
}

func protocol(op expr.CmpOp, number byte) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register},
		&expr.Cmp{Op: op, Register: register, Data: []byte{number}},
	}
}

// elementsOf returns the set elements for addrs.
func elementsOf(addrs []netip.Addr) map[*nftables.Set][]nftables.SetElement {
	elements := map[*nftables.Set][]nftables.SetElement{}
	for _, a := range addrs {
		e := nftables.SetElement{Key: a.AsSlice()}
		if a.Is4() {
			elements[vips4] = append(elements[vips4], e)
			elements[arpVIPs] = append(elements[arpVIPs], e)
		} else {
			elements[vips6] = append(elements[vips6], e)
		}
	}
	return elements
}

func addElements(c *nftables.Conn, addrs []netip.Addr) error {
	for s, elements := range elementsOf(addrs) {
		for chunk := range slices.Chunk(elements, maxElements) {
			if err := c.SetAddElements(s, chunk); err != nil {
				return err
			}
		}
	}
	return nil
}

// permitUntil replaces the permits. Packets pass until the wall clock reaches end, and for at most
// d.
//
// The rule with the wall clock ends a permit on time, whatever delays the transaction or the
// kernel's ticks. The timeouts of the elements matter only if the wall clock is set back. So a permit
// lasts too long only if the clock is set back and the transaction or a tick is late as well.
func permitUntil(c *nftables.Conn, end time.Time, d time.Duration) error {
	revokePermits(c)
	d = timeout(d, boottime.Tick(), boottime.SinceTick())
	for _, p := range permits {
		var elements []nftables.SetElement
		for _, key := range p.keys {
			elements = append(elements, nftables.SetElement{Key: []byte{key}, Timeout: d})
		}
		if err := c.SetAddElements(p.permit, elements); err != nil {
			return err
		}
		c.FlushChain(p.lease)
		c.AddRule(&nftables.Rule{Table: p.lease.Table, Chain: p.lease, Exprs: acceptUntil(p.permit, end)})
	}
	return nil
}

// transaction is the longest time that a permit usually takes to reach the kernel.
const transaction = 500 * time.Microsecond

// timeout returns the longest timeout of an element that ends before d has passed. The kernel counts
// whole ticks from the last tick before it receives the element. since is the time since that tick.
func timeout(d, tick, since time.Duration) time.Duration {
	if since < tick && since+transaction > tick {
		since -= tick // the kernel may receive the element after the next tick
	}
	whole := (d + since).Truncate(tick)
	return (whole + time.Millisecond - 1).Truncate(time.Millisecond) // the unit of nftables
}

// revokePermits ends all permits. Flushing a set, unlike deleting its elements, succeeds if they
// have expired.
func revokePermits(c *nftables.Conn) {
	for _, p := range permits {
		c.FlushSet(p.permit)
	}
}
