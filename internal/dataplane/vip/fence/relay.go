package fence

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A Relay passes packets for VIPs on to the director that takes the VIPs over. The packets leave by
// the interface on which they arrive, before this host's own stack and IPVS see them. So each packet
// is handled either by this director or by the next one.
//
// The relay of each slot has a table of its own, in the netdev family. All its elements have a timeout, so the
// kernel ends the relay even if this process is dead.
type Relay struct {
	VIPs  []netip.Addr
	Ports []Port
	// Sources are those of the VIPs that real servers see in place of their clients. Only conntrack knows whose connection
	// an answer to them belongs to. So both directors get the answers of new TCP connections, and the one without an entry
	// must drop them.
	Sources []netip.Addr
}

// A Port is an interface of this host through which VIPs are reached.
type Port struct {
	Interface string
	Index     int
	MAC       MAC // of this host
	Next      MAC // of the next director, in the same network segment
}

// maxMoved bounds each set of connections or flows that a relay remembers. It does not relay further new connections
// before the fence is shut, and does not keep further flows.
const maxMoved = 1 << 16

// relayTable returns the table of a slot's relay.
func relayTable(id slot.ID) *nftables.Table {
	t := &nftables.Table{Name: TableName + "-relay", Family: nftables.TableFamilyNetdev}
	if id != slot.Default {
		t.Name += fmt.Sprint("-", id)
	}
	return t
}

func relayFamilies(t *nftables.Table) (v4, v6 *relayFamily) {
	v4 = newRelayFamily(t, 40, "4", nftables.TypeIPAddr)
	v4.etherType, v4.source, v4.destination, v4.laterFragment = unix.ETH_P_IP, source4, destination4, laterFragment4
	v6 = newRelayFamily(t, 50, "6", nftables.TypeIP6Addr)
	v6.etherType, v6.source, v6.destination, v6.laterFragment = unix.ETH_P_IPV6, source6, destination6, laterFragment6
	return v4, v6
}

func newRelayFamily(t *nftables.Table, firstID uint32, suffix string, address nftables.SetDatatype) *relayFamily {
	port := nftables.TypeInetService
	return &relayFamily{
		vips:      timedSet(t, firstID, "vips"+suffix, address),
		all:       timedSet(t, firstID+1, "all"+suffix, address),
		moved:     learnedSet(t, firstID+2, "moved"+suffix, address, port, nftables.TypeInetProto),
		clients:   learnedSet(t, firstID+3, "clients"+suffix, address),
		kept:      learnedSet(t, firstID+4, "kept"+suffix, address, address, port, port),
		sources:   timedSet(t, firstID+5, "sources"+suffix, address),
		answering: learnedSet(t, firstID+6, "answering"+suffix, address, port, port),
	}
}

// A relayFamily has the sets of a relay for IPv4 or IPv6.
type relayFamily struct {
	etherType           uint16
	source, destination []expr.Any
	laterFragment       []expr.Any

	vips    *nftables.Set // the next director gets their new connections
	all     *nftables.Set // the next director gets all their packets
	moved   *nftables.Set // addresses, ports and protocols of clients whose connections the next director has
	clients *nftables.Set // the addresses of those with UDP
	kept    *nftables.Set // UDP flows that this host has served during the relay, as their datagrams arrive

	// These exist only in a relay with Sources.
	sources   *nftables.Set
	answering *nftables.Set // addresses and ports of servers, and the ports whose handshakes they have answered
}

func timedSet(t *nftables.Table, id uint32, name string, of nftables.SetDatatype) *nftables.Set {
	return &nftables.Set{ID: id, Table: t, Name: name, KeyType: of, KeyByteOrder: binaryutil.BigEndian, HasTimeout: true}
}

// learnedSet returns a set that the rules fill.
func learnedSet(t *nftables.Table, id uint32, name string, fields ...nftables.SetDatatype) *nftables.Set {
	s := timedSet(t, id, name, fields[0])
	if len(fields) > 1 {
		s.KeyType, s.Concatenation = nftables.MustConcatSetType(fields...), true
	}
	s.Dynamic, s.Size = true, maxMoved
	return s
}

// rules returns the rules of one family for packets that arrive at p.
func (r *relayFamily) rules(id slot.ID, p Port) [][]expr.Any {
	toVIP, toAll := rule(r.family(), r.destination, nft.InSet(r.vips)), rule(r.family(), r.destination, nft.InSet(r.all))
	return slices.Concat([][]expr.Any{
		rule(toVIP, newConnection, r.move()),
		rule(toVIP, newAssociation, r.move()),
		rule(toAll, isUDP, r.moveFlow()),
		rule(toAll, p.send()),
	}, r.flowRules(id, p), [][]expr.Any{
		rule(toVIP, client(r.source, sourcePort), nft.InSet(r.moved), p.send()),
		rule(r.family(), client(r.destination, destinationPort), nft.InSet(r.moved), p.notFromNext(id), p.send()),
	})
}

// client loads a key of moved. A client is the source of a packet to a VIP, and the destination of a reply from a real
// server behind NAT.
func client(address, port []expr.Any) []expr.Any {
	return key(address, port, meta(expr.MetaKeyL4PROTO))
}

// move notes that the next director has the connection of a packet to a VIP.
func (r *relayFamily) move() []expr.Any { return rule(client(r.source, sourcePort), remember(r.moved)) }

// notFromNext keeps a reply from going round: the next director may relay another slot to this host, and know the same client.
func (p Port) notFromNext(id slot.ID) []expr.Any {
	if id == slot.Default {
		return nil
	}
	return rule(load(l2, 6, 6), compare(expr.CmpOpNeq, p.Next[:]))
}

// answerRules returns the rules that follow those of rules if the relay has Sources.
func (r *relayFamily) answerRules(p Port) [][]expr.Any {
	toSource := rule(r.family(), r.destination, nft.InSet(r.sources))
	flow := key(r.source, sourcePort, destinationPort)
	return [][]expr.Any{
		rule(toSource, tcpFlags(syn|ack, syn|ack), flow, remember(r.answering)),
		rule(toSource, protocol(expr.CmpOpEq, unix.IPPROTO_TCP), flow, nft.InSet(r.answering), p.copy(), nft.Accept),
		rule(toSource, tcpFlags(rst|ack, rst|ack), p.copy(), nft.Accept), // the server refuses
	}
}

func (r *relayFamily) family() []expr.Any {
	return nft.MetaIs(expr.MetaKeyPROTOCOL, etherType(r.etherType)...)
}

// remember adds the key that was loaded last to s.
func remember(s *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Dynset{SrcRegKey: nft.Register, SetID: s.ID, SetName: s.Name, Operation: unix.NFT_DYNSET_OP_UPDATE}}
}

const syn, rst, ack = 0x02, 0x04, 0x10

// tcpFlags matches TCP packets that have, of the flags in mask, those in set.
func tcpFlags(mask, set byte) []expr.Any {
	return rule(protocol(expr.CmpOpEq, unix.IPPROTO_TCP), load(l4, 13, 1), masked(mask), equal([]byte{set}))
}

var (
	newConnection  = tcpFlags(syn|ack, syn)
	newAssociation = rule(protocol(expr.CmpOpEq, unix.IPPROTO_SCTP), load(l4, 12, 1), equal([]byte{1})) // its first chunk is INIT
)

// send sends a packet to the next director. A copy leaves the host, and the packet itself is dropped.
func (p Port) send() []expr.Any { return rule(p.copy(), nft.Drop) }

func (p Port) copy() []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: nft.Register, Data: slices.Concat(p.Next[:], p.MAC[:])},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: nft.Register, Base: l2, Offset: 0, Len: 12},
		&expr.Immediate{Register: nft.Register, Data: native32(uint32(p.Index))},
		&expr.Dup{RegDev: nft.Register, IsRegDevSet: true},
	}
}

// TryRelay returns nil if the kernel can relay packets. It makes the kernel load the modules for that,
// so that the first planned move does not wait for them. It removes an earlier relay of the default slot.
func (f *NFT) TryRelay() error {
	err := f.RelayNew(Relay{Ports: []Port{{Interface: "lo", Index: 1}}, Sources: []netip.Addr{netip.IPv4Unspecified()}}, time.Second)
	if err != nil {
		return err
	}
	return f.EndRelays(slot.Of(slot.Default))
}

// RelayNew replaces the relay, in one transaction. For the duration d, it sends new TCP and SCTP connections to the
// next director. All other packets stay here.
func (f *NFT) RelayNew(r Relay, d time.Duration) error { return f.RelayNewOf(slot.Default, r, d) }

// RelayNewOf is RelayNew for a slot. It leaves the relays of other slots alone.
func (f *NFT) RelayNewOf(id slot.ID, r Relay, d time.Duration) error {
	build := func(egress bool) error {
		return f.nft.Commit(func(c *nftables.Conn) error { return r.add(c, id, d, egress) })
	}

	egress := len(r.Sources) > 0 && !f.lacksEgress
	err := build(egress)
	if egress && IsUnsupported(err) { // the first answer of a young UDP flow may then reach the next director too early
		err = build(false)
		f.lacksEgress = err == nil
	}
	if err != nil {
		return fmt.Errorf("relay new connections to the next director: %w", err)
	}
	return nil
}

// add replaces the table of a slot's relay. With egress, it also looks at the packets that leave.
func (r Relay) add(c *nftables.Conn, id slot.ID, d time.Duration, egress bool) error {
	table := relayTable(id)
	relay4, relay6 := relayFamilies(table)
	nft.RemoveTable(c, table)
	c.AddTable(table)

	sets := []*nftables.Set{flowsSet(table)}
	for _, of := range []*relayFamily{relay4, relay6} {
		sets = append(sets, of.vips, of.all, of.moved, of.clients, of.kept)
		if len(r.Sources) > 0 {
			sets = append(sets, of.sources, of.answering)
		}
	}
	for _, s := range sets {
		if s.Dynamic {
			s.Timeout = d
		}
		if err := c.AddSet(s, nil); err != nil {
			return err
		}
	}

	resolution, err := addResolution(c, table, r.VIPs)
	if err != nil {
		return err
	}
	for _, p := range r.Ports {
		ch := nft.BaseChain(table, p.Interface, nftables.ChainHookIngress, beforeAll)
		ch.Device = p.Interface
		// An interface in promiscuous mode also receives packets for other hosts. The packet's type does
		// not tell, because the BPF fence changes it.
		others := rule(load(l2, 0, 6), compare(expr.CmpOpNeq, p.MAC[:]), pass)
		rules := slices.Concat([][]expr.Any{resolution, others}, relay4.rules(id, p), relay6.rules(id, p))
		if len(r.Sources) > 0 {
			rules = slices.Concat(rules, relay4.answerRules(p), relay6.answerRules(p))
		}
		nft.Chain{Chain: ch, Rules: rules}.Add(c)
		if egress {
			leavingChain(table, p, relay4, relay6).Add(c)
		}
	}

	if err := addressKeys(r.Sources, relay4.sources, relay6.sources).Add(c, d); err != nil {
		return err
	}
	return addressKeys(r.VIPs, relay4.vips, relay6.vips).Add(c, d)
}

// RelayAll makes the relay send all packets to the VIPs to the next director, for the duration d. Meanwhile this host
// answers neither ARP nor neighbour discovery for them.
func (f *NFT) RelayAll(vips []netip.Addr, d time.Duration) error {
	return f.RelayAllOf(slot.Default, vips, d)
}

// RelayAllOf is RelayAll for a slot.
func (f *NFT) RelayAllOf(id slot.ID, vips []netip.Addr, d time.Duration) error {
	table := relayTable(id)
	relay4, relay6 := relayFamilies(table)
	keys := addressKeys(vips, relay4.all, relay6.all)
	keys[silentSet(table)] = silentKeys
	err := f.nft.Commit(func(c *nftables.Conn) error { return keys.Add(c, d) })
	if err != nil {
		return fmt.Errorf("relay all packets to the next director: %w", err)
	}
	return nil
}

// EndRelay removes the relays of all slots. It returns nil if there is none.
func (f *NFT) EndRelay() error { return f.EndRelays(everySlot) }

// EndRelays removes the relays of some slots, in one transaction.
func (f *NFT) EndRelays(ids slot.Set) error {
	if ids == 0 {
		return nil
	}
	err := f.nft.Commit(func(c *nftables.Conn) error {
		for id := range ids.All() {
			nft.RemoveTable(c, relayTable(id))
		}
		return nil
	})
	if err != nil && !IsUnsupported(err) {
		return fmt.Errorf("end the relay to another director: %w", err)
	}
	return nil
}

// RelayEnds returns how much longer the relays of this process or of an earlier one will last; 0 = they have
// ended. exists is false if no slot has a relay.
func (f *NFT) RelayEnds() (left time.Duration, exists bool, err error) {
	relays, err := f.RelaysLeft()
	for _, d := range relays {
		left = max(left, d)
	}
	return left, len(relays) > 0, err
}

// RelaysLeft does the same as RelayEnds for each slot that has a relay.
func (f *NFT) RelaysLeft() (map[slot.ID]time.Duration, error) {
	left := map[slot.ID]time.Duration{}
	for id := range everySlot.All() {
		table := relayTable(id)
		_, err := f.nft.Read(table, func(c *nftables.Conn) error {
			left[id] = 0
			relay4, relay6 := relayFamilies(table)
			for _, s := range []*nftables.Set{relay4.vips, relay4.all, relay6.vips, relay6.all} {
				elements, err := c.GetSetElements(s)
				if err != nil && !errors.Is(err, unix.ENOENT) {
					return fmt.Errorf("read set %s: %w", s.Name, err)
				}
				for _, e := range elements {
					left[id] = max(left[id], e.Expires)
				}
			}
			return nil
		})
		if err != nil {
			return left, err
		}
	}
	return left, nil
}
