package fence

import (
	"fmt"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// No datagram says that it begins a UDP flow. A relay therefore first notes the flows that this host serves, while the next
// director learns all older ones. Any other flow is then new or known there, so the relay can send it on. This host opens
// no further flow, and serves the noted ones until the next director has learned them too.
//
// With source NAT, a server's answers are a flow to a VIP like any other. The relay notes it when the request leaves.

// flowsSet has the elements flowsKeys while a relay sends the flows on that it has not noted.
func flowsSet(t *nftables.Table) *nftables.Set {
	return timedSet(t, 31, "flows", nftables.TypeEtherType)
}

var flowsKeys = [][]byte{etherType(unix.ETH_P_IP), etherType(unix.ETH_P_IPV6)}

// egressHook needs Linux 5.16. Tests replace it.
var egressHook = nftables.ChainHookEgress

// These match the fragments of a packet except the first.
var (
	laterFragment4 = rule(load(l3, 6, 2), masked(0x1f, 0xff), compare(expr.CmpOpNeq, []byte{0, 0}))
	laterFragment6 = rule(
		[]expr.Any{&expr.Exthdr{Op: expr.ExthdrOpIpv6, Type: unix.IPPROTO_FRAGMENT, Offset: 2, Len: 2, DestRegister: nft.Register}},
		masked(0xff, 0xf8), compare(expr.CmpOpNeq, []byte{0, 0}),
	)
)

// flowRules returns the rules for the datagrams that arrive at p, unless all packets are relayed.
func (r *relayFamily) flowRules(id slot.ID, p Port) [][]expr.Any {
	toVIP := rule(r.family(), r.destination, nft.InSet(r.vips), isUDP)
	relaying := rule(meta(expr.MetaKeyPROTOCOL), nft.InSet(flowsSet(r.vips.Table)))
	flow := key(r.source, r.destination, sourcePort, destinationPort)
	return [][]expr.Any{
		// Only the first fragment names its flow. Both directors get the others, which are useless without it.
		rule(toVIP, relaying, r.laterFragment, p.copy(), nft.Accept),
		rule(r.family(), isUDP, r.laterFragment, r.destination, nft.InSet(r.clients), p.notFromNext(id), p.copy(), nft.Accept),

		rule(toVIP, relaying, flow, notInSet(r.kept), r.moveFlow(), p.send()),
		rule(toVIP, flow, remember(r.kept), pass),
	}
}

// moveFlow makes the replies to a datagram follow it to the next director.
func (r *relayFamily) moveFlow() []expr.Any { return rule(r.move(), r.source, remember(r.clients)) }

// leavingChain notes the flows of the datagrams that this host sends from one of the Sources through p.
func leavingChain(t *nftables.Table, p Port, families ...*relayFamily) nft.Chain {
	ch := nft.Chain{Chain: nft.BaseChain(t, "datagrams-leaving-"+p.Interface, egressHook, beforeAll)} // no interface has so long a name
	ch.Device = p.Interface
	for _, r := range families {
		answer := key(r.destination, r.source, destinationPort, sourcePort)
		ch.Rules = append(ch.Rules, rule(r.family(), r.source, nft.InSet(r.sources), isUDP, answer, remember(r.kept)))
	}
	return ch
}

// RelayFlowsOf makes the relay of a slot also send those UDP flows to the next director that have had no datagram since
// RelayNewOf. The next director must know all flows from before that call. This lasts for d at most.
func (f *NFT) RelayFlowsOf(id slot.ID, d time.Duration) error {
	keys := nft.Contents{flowsSet(relayTable(id)): flowsKeys}
	if err := f.nft.Commit(func(c *nftables.Conn) error { return keys.Add(c, d) }); err != nil {
		return fmt.Errorf("relay new UDP flows to the next director: %w", err)
	}
	return nil
}
