package fence

import (
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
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

	sets = []*nftables.Set{vips4, vips6, arpVIPs, tunnels}

	prerouting     = nft.BaseChain(inetTable, "prerouting", nftables.ChainHookPrerouting, beforeAll)
	output         = nft.BaseChain(inetTable, "output", nftables.ChainHookOutput, beforeAll)
	arpOutput      = nft.BaseChain(arpTable, "output", nftables.ChainHookRef(1), beforeAll) // NF_ARP_OUT
	unpermitted    = &nftables.Chain{Table: inetTable, Name: "unpermitted"}
	foreign        = &nftables.Chain{Table: inetTable, Name: "foreign"} // see routing
	toVIP          = &nftables.Chain{Table: inetTable, Name: "to-vip"}
	routed         = &nftables.Chain{Table: inetTable, Name: "routed"}
	advertisements = &nftables.Chain{Table: inetTable, Name: "advertisements"} // drops neighbour advertisements by their target
)

const (
	// The fence runs before connection tracking, NAT, IPVS and the host's own filters.
	beforeAll = -300
	afterDNAT = -90

	// routedTag is on packets to a VIP that a host without a permit is about to route to the owner.
	routedTag = AdmittedTag + 1
)

// fenceChains returns the chains that no permit changes. On the owner, a forwarded packet meets only the
// permit and the first rule of output. No rule uses connection tracking, because that would switch it on for
// all packets.
func fenceChains(via lookups) []nft.Chain {
	return []nft.Chain{
		{Chain: toVIP, Rules: [][]expr.Any{
			mainDoor.relayed(),
			// Packets for the real server on this host: see RealServer.
			rule(marked(ForwardedMark), nft.Accept),
			admit(ipv4, destination4, nft.InSet(served4), etherSource, nft.InSet(directors)),
			admit(ipv6, destination6, nft.InSet(served6), etherSource, nft.InSet(directors)),
			admit(ipv4, destination4, nft.InSet(served4), meta(expr.MetaKeyIIFTYPE), nft.InSet(tunnels)),
			admit(ipv6, destination6, nft.InSet(served6), meta(expr.MetaKeyIIFTYPE), nft.InSet(tunnels)),
			// With br_netfilter, frames that only cross a bridge come here too.
			rule(meta(expr.MetaKeyPKTTYPE), equal([]byte{unix.PACKET_OTHERHOST}), nft.Accept),
			// Neighbour solicitations to a multicast group pass, but not the replies.
			rule(isLocal(expr.CmpOpEq), nft.Drop),
			jump(foreign),
		}},
		{Chain: unpermitted, Rules: slices.Concat(via.arriving, [][]expr.Any{
			rule(family(ipv4), destination4, nft.InSet(vips4), jump(toVIP)),
			rule(family(ipv6), destination6, nft.InSet(vips6), jump(toVIP)),
		})},
		// A packet whose destination is no longer the VIP was translated, as for a container's port.
		{Chain: routed, Rules: [][]expr.Any{
			drop(ipv4, destination4, notInSet(vips4)),
			drop(ipv6, destination6, notInSet(vips6)),
			tag(0),
		}},
		{Chain: output, Rules: slices.Concat([][]expr.Any{
			// IPVS sends its packets through this hook. Only they have a link layer header already.
			rule(load(l2, 12, 2), compare(expr.CmpOpNeq, []byte{0, 0}), pass),
			jump(mainDoor.lease),
			mainDoor.answered(),
			mainDoor.solicited(),
		}, via.leaving, [][]expr.Any{
			// Replies from the real server.
			rule(family(ipv4), source4, nft.InSet(served4), nft.Accept),
			rule(family(ipv6), source6, nft.InSet(served6), protocol(expr.CmpOpNeq, unix.IPPROTO_ICMPV6), nft.Accept),
			// Packets from a VIP. These include neighbour solicitations, from which neighbours
			// would learn the sender.
			drop(ipv4, source4, nft.InSet(vips4)),
			drop(ipv6, source6, nft.InSet(vips6)),
			rule(icmpv6(rawip.NeighbourAdvertisement), jump(advertisements)),
		})},
		{Chain: arpOutput, Rules: slices.Concat([][]expr.Any{
			jump(mainDoor.arpLease),
			mainDoor.asked(),
		}, via.arp, [][]expr.Any{
			// ARP requests and replies with a VIP as the sender.
			rule(arpSender, nft.InSet(arpVIPs), nft.Drop),
		})},
	}
}

// isLocal asks whether the destination is an address of this host. It ignores the packet's mark.
func isLocal(op expr.CmpOp) []expr.Any {
	return rule([]expr.Any{&expr.Fib{Register: nft.Register, FlagDADDR: true, ResultADDRTYPE: true}}, compare(op, native32(unix.RTN_LOCAL)))
}

// diversions stop the packets that a standby was to route to the owner, and that go elsewhere.
var diversions = []nft.Chain{
	{Chain: nft.BaseChain(inetTable, "translated", nftables.ChainHookPrerouting, afterDNAT), Rules: [][]expr.Any{
		rule(tagged(routedTag), jump(routed)),
	}},
	// A policy rule for a mark can deliver packets without the address, as for TPROXY or a firewall-mark service.
	{Chain: nft.BaseChain(inetTable, "delivered", nftables.ChainHookInput, beforeAll), Rules: [][]expr.Any{
		drop(ipv4, destination4, nft.InSet(vips4), isLocal(expr.CmpOpNeq)),
		drop(ipv6, destination6, nft.InSet(vips6), isLocal(expr.CmpOpNeq)),
	}},
}

// routing returns the chains for packets to a VIP that is not on this host. A standby routes them to the owner, unless
// they are diverted. An owner of every VIP saves the hooks for that, and so drops them all if its permit runs out.
func routing(owner bool) []nft.Chain {
	if owner {
		return []nft.Chain{{Chain: foreign, Rules: [][]expr.Any{nft.Drop}}}
	}
	return append([]nft.Chain{{Chain: foreign, Rules: [][]expr.Any{tag(routedTag)}}}, diversions...)
}

func setRouting(c *nftables.Conn, owner bool) {
	if owner {
		for _, ch := range diversions {
			ch.Remove(c)
		}
	}
	for _, ch := range routing(owner) {
		ch.Replace(c)
	}
}

// addFence replaces the tables with a shut fence.
func addFence(c *nftables.Conn, with *content) error {
	for _, t := range fenceTables {
		nft.RemoveTable(c, t)
		c.AddTable(t)
	}
	named := slices.Concat(sets, mainDoor.sets(), serverSets)
	empty := []*nftables.Chain{mainDoor.lease, mainDoor.arpLease, ask, solicit, advertisements, foreign} // rules and maps name them
	for id := range with.doors().All() {
		named, empty = append(named, doors[id].sets()...), append(empty, doors[id].entry, doors[id].arpEntry)
	}
	for _, s := range named {
		if err := c.AddSet(s, nil); err != nil {
			return err
		}
	}
	for _, ch := range empty {
		c.AddChain(ch)
	}
	chains, anonymous := with.chains()
	if err := anonymous.add(c); err != nil {
		return err
	}
	for _, ch := range slices.Concat(chains, routing(false), mainDoor.permitChains(time.Unix(0, 0))) { // a kernel that cannot end a permit on time fails here
		ch.Add(c)
	}
	if err := nft.AddKeys(c, tunnels, tunnelTypes, 0); err != nil {
		return err
	}
	if err := with.server.add(c); err != nil {
		return err
	}
	return vipKeys(with.covered()).Add(c, 0)
}

// vipKeys returns the set elements that cover addrs.
func vipKeys(addrs []netip.Addr) nft.Contents {
	keys := addressKeys(addrs, vips4, vips6)
	keys[arpVIPs] = keys[vips4]
	return keys
}
