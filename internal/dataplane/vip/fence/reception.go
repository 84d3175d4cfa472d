package fence

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A director that is about to take over the VIPs gets packets from the Relay of the former one before
// it has the lease. Its fence admits them by their source, the hardware address of the former
// director, and lets the replies pass. It still drops the packets that clients send to this host, and
// ARP and neighbour discovery.
//
// Only Receive adds rules that write to packets. Newer kernels refuse those in a user namespace, and that must not cost the fence.
type reception struct {
	from      []MAC
	linkLocal map[int]netip.Addr
	limit     time.Time
}

var (
	ask     = &nftables.Chain{Table: arpTable, Name: "ask"}
	solicit = &nftables.Chain{Table: inetTable, Name: "solicit"}
)

// relayed accepts relayed packets.
func (d *door) relayed() []expr.Any { return rule(etherSource, nft.InSet(d.relays), nft.Accept) }

// answered accepts the replies to relayed packets.
func (d *door) answered() []expr.Any {
	return rule(meta(expr.MetaKeyNFPROTO), nft.InSet(d.receiving), protocol(expr.CmpOpNeq, unix.IPPROTO_ICMPV6), nft.Accept)
}

// asked sends ARP requests from a VIP to a chain that replaces their sender; see askAsProbe.
func (d *door) asked() []expr.Any {
	return rule(arpProtocol, nft.InSet(d.arpReceiving), arpRequest, arpSender, nft.InSet(arpVIPs), jump(ask))
}

// solicited does the same for IPv6. It sends neighbour solicitations from a VIP to a chain that
// replaces their source; see solicitFrom. The family comes last, or nft 1.1 cannot load a saved ruleset again.
func (d *door) solicited() []expr.Any {
	return rule(icmpv6(rawip.NeighbourSolicitation), source6, nft.InSet(vips6), meta(expr.MetaKeyNFPROTO), nft.InSet(d.receiving), jump(solicit))
}

// askAsProbe makes the host ask for the hardware address of a client without naming the VIP: the sender of the ARP
// request is 0.0.0.0, as in a probe (RFC 5227). If the fence dropped the request, the kernel would retransmit it
// only after a second.
var askAsProbe = rule([]expr.Any{
	&expr.Immediate{Register: nft.Register, Data: make([]byte, 4)},
	&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: nft.Register, Base: l3, Offset: 14, Len: 4},
}, nft.Accept)

// solicitFrom returns a rule that sets the source of solicitations on the interface with that index, and accepts them.
func solicitFrom(index int, source netip.Addr) []expr.Any {
	return rule(meta(expr.MetaKeyOIF), equal(native32(uint32(index))), []expr.Any{
		&expr.Immediate{Register: nft.Register, Data: source.AsSlice()},
		&expr.Payload{
			OperationType: expr.PayloadWrite, SourceRegister: nft.Register, Base: l3, Offset: 8, Len: 16,
			// The flag updates the ICMPv6 checksum. The library sends it only with a header checksum, which
			// IPv6 lacks. Newer kernels skip that one; older ones put it where the new address overwrites it.
			CsumFlags: unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR, CsumType: expr.CsumTypeInet, CsumOffset: 10,
		},
	}, nft.Accept)
}

// Receive makes the fence admit packets that the former director relays, for the duration d. It replaces
// the hardware addresses of the last call. linkLocal contains this host's own IPv6 addresses, by interface index.
func (f *NFT) Receive(from []MAC, linkLocal map[int]netip.Addr, d time.Duration) error {
	return f.ReceiveSlot(slot.Default, from, linkLocal, d)
}

// ReceiveSlot is Receive for the addresses of a slot. All slots use the linkLocal of the last call.
func (f *NFT) ReceiveSlot(id slot.ID, from []MAC, linkLocal map[int]netip.Addr, d time.Duration) error {
	to, now := f.content.door(id), time.Now()
	if to == nil {
		return errors.New("admit packets that the former director relays: the fence has no address of their group")
	}
	r := &reception{slices.Clone(from), maps.Clone(linkLocal), now.Add(max(d, MinPermit))}
	if err := f.nft.Commit(func(c *nftables.Conn) error { return r.add(c, to, now) }); err != nil {
		return fmt.Errorf("admit packets that the former director relays: %w", err)
	}
	f.receptions[id] = r
	return nil
}

// add makes a door admit the packets, unless one of the two is nil or the reception is over.
func (r *reception) add(c *nftables.Conn, to *door, now time.Time) error {
	if r == nil || to == nil || r.limit.Sub(now) < MinPermit {
		return nil
	}
	to.stopReceiving(c)
	nft.Chain{Chain: ask, Rules: [][]expr.Any{askAsProbe}}.Rewrite(c)
	c.FlushChain(solicit)
	for index, source := range r.linkLocal {
		nft.AddRule(c, solicit, solicitFrom(index, source))
	}
	return nft.Contents{to.relays: macKeys(r.from), to.receiving: ipKeys, to.arpReceiving: arpKeys}.Add(c, r.limit.Sub(now))
}

// stopReceiving stops the door from admitting relayed packets.
func (d *door) stopReceiving(c *nftables.Conn) {
	for _, s := range []*nftables.Set{d.relays, d.receiving, d.arpReceiving} {
		c.FlushSet(s)
	}
}
