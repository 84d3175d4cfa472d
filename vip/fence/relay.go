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
)

// A Relay passes packets for VIPs on to the director that takes the VIPs over. The packets leave by
// the interface on which they arrive, before this host's own stack and IPVS see them. So each packet
// is handled either by this director or by the next one.
//
// The relay has a table of its own, in the netdev family. All its elements have a timeout, so the
// kernel ends the relay even if this process is dead.
type Relay struct {
	VIPs  []netip.Addr
	Ports []Port
}

// A Port is an interface of this host through which VIPs are reached.
type Port struct {
	Interface string
	Index     int
	MAC       MAC // of this host
	Next      MAC // of the next director, in the same network segment
}

// maxMoved bounds the connections and flows that a relay remembers for each protocol family. It does
// not relay further new connections before the fence is shut.
const maxMoved = 1 << 16

var (
	relayTable = &nftables.Table{Name: TableName + "-relay", Family: nftables.TableFamilyNetdev}

	relay4 = &relayFamily{
		etherType: unix.ETH_P_IP, source: load(l3, 12, 4), destination: load(l3, 16, 4), port: unix.NFT_REG32_01,
		vips: timedSet(relayTable, 20, "vips4", nftables.TypeIPAddr), all: timedSet(relayTable, 21, "all4", nftables.TypeIPAddr),
		moved: movedSet(22, "moved4", nftables.TypeIPAddr),
	}
	relay6 = &relayFamily{
		etherType: unix.ETH_P_IPV6, source: load(l3, 8, 16), destination: load(l3, 24, 16), port: unix.NFT_REG32_04,
		vips: timedSet(relayTable, 23, "vips6", nftables.TypeIP6Addr), all: timedSet(relayTable, 24, "all6", nftables.TypeIP6Addr),
		moved: movedSet(25, "moved6", nftables.TypeIP6Addr),
	}
)

// A relayFamily has the sets of a relay for IPv4 or IPv6.
type relayFamily struct {
	etherType           uint16
	source, destination []expr.Any
	port                uint32 // the register that follows an address

	vips  *nftables.Set // the next director gets their new connections
	all   *nftables.Set // the next director gets all their packets
	moved *nftables.Set // addresses and ports of clients whose connections the next director has
}

func timedSet(t *nftables.Table, id uint32, name string, of nftables.SetDatatype) *nftables.Set {
	return &nftables.Set{ID: id, Table: t, Name: name, KeyType: of, KeyByteOrder: binaryutil.BigEndian, HasTimeout: true}
}

func movedSet(id uint32, name string, address nftables.SetDatatype) *nftables.Set {
	s := timedSet(relayTable, id, name, nftables.MustConcatSetType(address, nftables.TypeInetService))
	s.Concatenation, s.Dynamic, s.Size = true, true, maxMoved
	return s
}

// rules returns the rules of one family for packets that arrive at p.
func (r *relayFamily) rules(p Port) [][]expr.Any {
	family := rule([]expr.Any{&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: register}}, equal([]byte{byte(r.etherType >> 8), byte(r.etherType)}))
	// client loads the address and the port of a client. It is the source of a packet to a VIP, and
	// the destination of a reply from a real server behind NAT.
	client := func(address []expr.Any, port uint32) []expr.Any {
		return rule(address, []expr.Any{&expr.Payload{DestRegister: r.port, Base: l4, Offset: port, Len: 2}})
	}
	move := []expr.Any{&expr.Dynset{SrcRegKey: register, SetID: r.moved.ID, SetName: r.moved.Name, Operation: unix.NFT_DYNSET_OP_UPDATE}}
	return [][]expr.Any{
		rule(family, r.destination, inSet(r.vips), newConnection, client(r.source, 0), move),
		rule(family, r.destination, inSet(r.all), protocol(expr.CmpOpEq, unix.IPPROTO_UDP), client(r.source, 0), move),
		rule(family, r.destination, inSet(r.all), p.send()),
		rule(family, r.destination, inSet(r.vips), protocol(expr.CmpOpEq, unix.IPPROTO_TCP), client(r.source, 0), inSet(r.moved), p.send()),
		rule(family, protocol(expr.CmpOpEq, unix.IPPROTO_TCP), client(r.destination, 2), inSet(r.moved), p.send()),
		rule(family, protocol(expr.CmpOpEq, unix.IPPROTO_UDP), client(r.destination, 2), inSet(r.moved), p.send()),
	}
}

// newConnection matches TCP packets with SYN set and ACK clear.
var newConnection = rule(protocol(expr.CmpOpEq, unix.IPPROTO_TCP), load(l4, 13, 1), []expr.Any{
	&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: 1, Mask: []byte{0x12}, Xor: []byte{0}},
}, equal([]byte{0x02}))

// send sends a packet to the next director. A copy leaves the host, and the packet itself is dropped.
func (p Port) send() []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: register, Data: slices.Concat(p.Next[:], p.MAC[:])},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: register, Base: l2, Offset: 0, Len: 12},
		&expr.Immediate{Register: register, Data: native32(uint32(p.Index))},
		&expr.Dup{RegDev: register, IsRegDevSet: true},
		&expr.Counter{},
		&expr.Verdict{Kind: expr.VerdictDrop},
	}
}

// TryRelay returns nil if the kernel can relay packets. It makes the kernel load the modules for that,
// so that the first planned move does not wait for them. It removes an earlier relay.
func (f *NFT) TryRelay() error {
	err := f.RelayNew(Relay{Ports: []Port{{Interface: "lo", Index: 1}}}, time.Second)
	if err != nil {
		return err
	}
	return f.EndRelay()
}

// RelayNew replaces the relay, in one transaction. For the duration d, it sends new TCP connections to the
// next director. All other packets stay here.
func (f *NFT) RelayNew(r Relay, d time.Duration) error {
	err := f.commit(func(c *nftables.Conn) error {
		c.AddTable(relayTable) // DelTable fails if there is no table
		c.DelTable(relayTable)
		c.AddTable(relayTable)
		for _, of := range []*relayFamily{relay4, relay6} {
			of.moved.Timeout = d
			for _, s := range []*nftables.Set{of.vips, of.all, of.moved} {
				if err := c.AddSet(s, nil); err != nil {
					return err
				}
			}
		}
		for _, p := range r.Ports {
			ch := newBaseChain(relayTable, p.Interface, nftables.ChainHookIngress)
			ch.Device = p.Interface
			c.AddChain(ch)
			// An interface in promiscuous mode also receives packets for other hosts.
			c.AddRule(&nftables.Rule{Table: relayTable, Chain: ch, Exprs: rule(
				[]expr.Any{&expr.Meta{Key: expr.MetaKeyPKTTYPE, Register: register}, &expr.Cmp{Op: expr.CmpOpNeq, Register: register, Data: []byte{unix.PACKET_HOST}}},
				[]expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}},
			)})
			for _, exprs := range slices.Concat(relay4.rules(p), relay6.rules(p)) {
				c.AddRule(&nftables.Rule{Table: relayTable, Chain: ch, Exprs: exprs})
			}
		}
		return addTimed(c, r.VIPs, d, func(of *relayFamily) *nftables.Set { return of.vips })
	})
	if err != nil {
		return fmt.Errorf("relay new connections to the next director: %w", err)
	}
	return nil
}

// RelayAll makes the relay send all packets to the VIPs to the next director, for the duration d.
func (f *NFT) RelayAll(vips []netip.Addr, d time.Duration) error {
	err := f.commit(func(c *nftables.Conn) error {
		return addTimed(c, vips, d, func(of *relayFamily) *nftables.Set { return of.all })
	})
	if err != nil {
		return fmt.Errorf("relay all packets to the next director: %w", err)
	}
	return nil
}

// addTimed adds addresses to the sets that choose returns. They expire after d.
func addTimed(c *nftables.Conn, addrs []netip.Addr, d time.Duration, choose func(*relayFamily) *nftables.Set) error {
	elements := map[*nftables.Set][]nftables.SetElement{}
	for _, a := range addrs {
		of := relay6
		if a.Is4() {
			of = relay4
		}
		s := choose(of)
		elements[s] = append(elements[s], nftables.SetElement{Key: a.AsSlice(), Timeout: d})
	}
	for s, all := range elements {
		for chunk := range slices.Chunk(all, maxElements) {
			if err := c.SetAddElements(s, chunk); err != nil {
				return err
			}
		}
	}
	return nil
}

// EndRelay removes the relay. It returns nil if there is none.
func (f *NFT) EndRelay() error {
	err := f.commit(func(c *nftables.Conn) error {
		c.AddTable(relayTable)
		c.DelTable(relayTable)
		return nil
	})
	if err != nil && !IsUnsupported(err) {
		return fmt.Errorf("end the relay to another director: %w", err)
	}
	return nil
}

// RelayEnds returns how much longer the relay of this process or of an earlier one will last; 0 = it has
// ended. exists is false if there is no relay.
func (f *NFT) RelayEnds() (left time.Duration, exists bool, err error) {
	defer f.closeAfter(&err)
	conn, err := f.open()
	if err != nil {
		return 0, false, err
	}
	if _, err := conn.ListTableOfFamily(relayTable.Name, relayTable.Family); isGone(err) || IsUnsupported(err) {
		return 0, false, nil
	} else if err != nil {
		return 0, false, fmt.Errorf("read table %s: %w", relayTable.Name, err)
	}
	for _, s := range []*nftables.Set{relay4.vips, relay4.all, relay6.vips, relay6.all} {
		elements, err := conn.GetSetElements(s)
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return 0, true, fmt.Errorf("read set %s: %w", s.Name, err)
		}
		for _, e := range elements {
			left = max(left, e.Expires)
		}
	}
	return left, true, nil
}
