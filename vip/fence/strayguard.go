package fence

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

const (
	strayPatience = time.Second // how long the packets of an unknown flow are dropped
	// strayMemory is how long a flow that has had its time gets resets. It exceeds the 75 s between TCP's keepalive probes.
	strayMemory = 90 * time.Second
	maxStrays   = 65536 // flows of each family; further ones get their reset at once

	afterIPVS = 200 // IPVS takes its packets at 99, so they cost nothing here

	tcpSYN, tcpRST = 0x02, 0x04
)

var (
	strayTable = &nftables.Table{Name: TableName + "-strays", Family: nftables.TableFamilyINet}
	strays4    = strayFamilyOf(ipv4, "4", nftables.TypeIPAddr, 12)
	strays6    = strayFamilyOf(ipv6, "6", nftables.TypeIP6Addr, 8)
)

// A StrayGuard drops TCP packets from the middle of a connection that IPVS does not know, for the first second of each
// flow. The host would reset the connection, although another director's record of it may be on its way. With the
// guard, the client's retransmission finds the entry.
//
// The guard has a table of its own, in the network namespace of the calling thread. The zero value is
// ready to use, by one goroutine at a time. Each call ends within a few seconds.
type StrayGuard struct {
	nft  client
	want *layout // of the last Build; nil = no guard
}

// A strayFamily holds the guard's objects for one address family.
type strayFamily struct {
	services, hosts *nftables.Set // addresses with a port, and those with a service on all ports
	waiting, seen   *nftables.Set // flows
	input           [][]expr.Any  // its rules in the base chain
	flows           chain
}

// strayFamilyOf returns the objects of a family whose header has the source address at an offset, and the destination
// after it.
func strayFamilyOf(of byte, suffix string, address nftables.SetDatatype, offset uint32) strayFamily {
	id := uint32(of) * 10
	set := func(name string, timeout time.Duration, key nftables.SetDatatype) *nftables.Set {
		id++
		s := &nftables.Set{ID: id, Table: strayTable, Name: name + suffix, KeyType: key, KeyByteOrder: binaryutil.BigEndian}
		if timeout > 0 {
			s.Dynamic, s.HasTimeout, s.Timeout, s.Size = true, true, timeout, maxStrays
		}
		return s
	}
	port := nftables.TypeInetService
	flowType := nftables.MustConcatSetType(address, port, address, port)
	f := strayFamily{
		services: set("services", 0, nftables.MustConcatSetType(address, port)), hosts: set("hosts", 0, address),
		waiting: set("waiting", strayPatience, flowType), seen: set("seen", strayMemory, flowType),
	}
	source, destination := expr.Payload{Base: l3, Offset: offset, Len: address.Bytes}, expr.Payload{Base: l3, Offset: offset + address.Bytes, Len: address.Bytes}
	sourcePort, destinationPort := expr.Payload{Base: l4, Len: 2}, expr.Payload{Base: l4, Offset: 2, Len: 2}
	tcp := rule(family(of), protocol(expr.CmpOpEq, unix.IPPROTO_TCP))
	flow := rule(tcp, concatenate(source, sourcePort, destination, destinationPort))
	f.flows = chain{&nftables.Chain{Table: strayTable, Name: "flows" + suffix}, [][]expr.Any{
		rule(flow, inSet(f.waiting), dropped),
		rule(flow, inSet(f.seen), accept),
		rule(flow, addTo(f.seen), flow[len(tcp):], addTo(f.waiting), dropped), // a full set ends the rule
	}}
	stray := rule(tcp, load(l4, 13, 1), []expr.Any{
		&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: 1, Mask: []byte{tcpSYN | tcpRST}, Xor: []byte{0}},
	}, equal([]byte{0}))
	f.input = [][]expr.Any{
		rule(stray, concatenate(destination, destinationPort), inSet(f.services), goTo(f.flows.Chain)),
		rule(stray, concatenate(destination), inSet(f.hosts), goTo(f.flows.Chain)),
	}
	return f
}

// concatenate loads fields into adjacent registers, as the key of a set.
func concatenate(fields ...expr.Payload) (loads []expr.Any) {
	next := uint32(unix.NFT_REG32_00) // the beginning of register
	for _, field := range fields {
		field.DestRegister = next
		next += (field.Len + 3) / 4
		loads = append(loads, &field)
	}
	return loads
}

func addTo(s *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Dynset{SrcRegKey: register, SetName: s.Name, Operation: unix.NFT_DYNSET_OP_ADD}}
}

// Build makes the guard cover these TCP services, in one transaction. Port 0 means all ports. A guard that is
// intact keeps the flows that it has seen.
func (g *StrayGuard) Build(services []netip.AddrPort) error {
	keys := contents{strays4.services: nil, strays4.hosts: nil, strays6.services: nil, strays6.hosts: nil}
	for _, s := range services {
		f, key := &strays6, s.Addr().AsSlice()
		if s.Addr().Is4() {
			f = &strays4
		}
		if s.Port() == 0 {
			keys[f.hosts] = append(keys[f.hosts], key)
		} else {
			keys[f.services] = append(keys[f.services], append(binary.BigEndian.AppendUint16(key, s.Port()), 0, 0))
		}
	}
	input := chain{baseChain(strayTable, "input", nftables.ChainHookInput, afterIPVS), slices.Concat(strays4.input, strays6.input)}
	intact := g.want != nil && g.Check() == nil
	g.want = &layout{tables: []*nftables.Table{strayTable}, chains: []chain{strays4.flows, strays6.flows, input}, contents: keys}
	err := g.nft.commit(func(c *nftables.Conn) error {
		if intact {
			for s := range keys {
				c.FlushSet(s)
			}
			return keys.add(c, 0)
		}
		removeTable(c, strayTable)
		c.AddTable(strayTable)
		for _, f := range []strayFamily{strays4, strays6} {
			for _, s := range []*nftables.Set{f.services, f.hosts, f.waiting, f.seen} {
				if err := c.AddSet(s, nil); err != nil {
					return err
				}
			}
		}
		for _, ch := range g.want.chains {
			ch.add(c)
		}
		return keys.add(c, 0)
	})
	if err != nil {
		return fmt.Errorf("build the nftables table %s: %w", strayTable.Name, err)
	}
	return nil
}

// Check returns nil if the kernel has what the last call of Build or Remove asked for, and nothing from a
// saved ruleset.
func (g *StrayGuard) Check() error {
	return g.nft.verify(func() layout { return *cmp.Or(g.want, &layout{absent: []*nftables.Table{strayTable}}) })
}

// Remove removes the guard. It returns nil if there is none.
func (g *StrayGuard) Remove() error {
	g.want = nil
	if err := g.nft.remove(strayTable); err != nil {
		return fmt.Errorf("remove the nftables table %s: %w", strayTable.Name, err)
	}
	return nil
}

// Close closes the sockets. The next call opens new ones.
func (g *StrayGuard) Close() { g.nft.close() }
