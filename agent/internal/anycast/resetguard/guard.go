package resetguard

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

	"github.com/ipvs-ha/ipvs-ha/internal/nft"
)

const (
	strayPatience = time.Second // how long the packets of an unknown flow are dropped
	// strayMemory is how long a flow that has had its time gets resets. It exceeds the 75 s between TCP's keepalive probes.
	strayMemory = 90 * time.Second
	maxStrays   = 65536 // flows of each family; further ones get their reset at once

	afterIPVS = 200 // IPVS takes its packets at 99, so they cost nothing here

	tcpSYN, tcpRST = 0x02, 0x04

	l3, l4   = expr.PayloadBaseNetworkHeader, expr.PayloadBaseTransportHeader
	register = unix.NFT_REG_1
)

var (
	strayTable = &nftables.Table{Name: "ipvs-ha-strays", Family: nftables.TableFamilyINet}
	strays4    = strayFamilyOf(unix.NFPROTO_IPV4, "4", nftables.TypeIPAddr, 12)
	strays6    = strayFamilyOf(unix.NFPROTO_IPV6, "6", nftables.TypeIP6Addr, 8)
)

// A guard drops TCP packets from the middle of a connection that IPVS does not know, for the first second of each
// flow. The host would reset the connection, although another director's record of it may be on its way. With the
// guard, the client's retransmission finds the entry.
//
// The guard has a table of its own, in the network namespace of the calling thread. The zero value is
// ready to use, by one goroutine at a time. Each call ends within a few seconds.
type guard struct {
	nft  nft.Client
	want *nft.Layout // of the last Build; nil = no guard
}

// A strayFamily holds the guard's objects for one address family.
type strayFamily struct {
	services, hosts *nftables.Set // addresses with a port, and those with a service on all ports
	waiting, seen   *nftables.Set // flows
	input           [][]expr.Any  // its rules in the base chain
	flows           nft.Chain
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
	tcp := slices.Concat(metaIs(expr.MetaKeyNFPROTO, of), metaIs(expr.MetaKeyL4PROTO, unix.IPPROTO_TCP))
	dropped := []expr.Any{&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictDrop}}
	accept := []expr.Any{&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept}}
	flow := slices.Concat(tcp, concatenate(source, sourcePort, destination, destinationPort))
	f.flows = nft.Chain{Chain: &nftables.Chain{Table: strayTable, Name: "flows" + suffix}, Rules: [][]expr.Any{
		slices.Concat(flow, inSet(f.waiting), dropped),
		slices.Concat(flow, inSet(f.seen), accept),
		slices.Concat(flow, addTo(f.seen), flow[len(tcp):], addTo(f.waiting), dropped), // a full set ends the rule
	}}
	stray := slices.Concat(tcp, []expr.Any{
		&expr.Payload{DestRegister: register, Base: l4, Offset: 13, Len: 1},
		&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: 1, Mask: []byte{tcpSYN | tcpRST}, Xor: []byte{0}},
		&expr.Cmp{Register: register, Data: []byte{0}},
	})
	toFlows := []expr.Any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: f.flows.Name}}
	f.input = [][]expr.Any{
		slices.Concat(stray, concatenate(destination, destinationPort), inSet(f.services), toFlows),
		slices.Concat(stray, concatenate(destination), inSet(f.hosts), toFlows),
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

func metaIs(key expr.MetaKey, value byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: register}, &expr.Cmp{Register: register, Data: []byte{value}}}
}

func inSet(s *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: register, SetName: s.Name}}
}

func addTo(s *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Dynset{SrcRegKey: register, SetName: s.Name, Operation: unix.NFT_DYNSET_OP_ADD}}
}

// Build makes the guard cover these TCP services, in one transaction. Port 0 means all ports. A guard that is
// intact keeps the flows that it has seen.
func (g *guard) Build(services []netip.AddrPort) error {
	keys := nft.Contents{strays4.services: nil, strays4.hosts: nil, strays6.services: nil, strays6.hosts: nil}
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
	input := nft.Chain{Chain: nft.BaseChain(strayTable, "input", nftables.ChainHookInput, afterIPVS), Rules: slices.Concat(strays4.input, strays6.input)}
	intact := g.want != nil && g.Check() == nil
	g.want = &nft.Layout{Tables: []*nftables.Table{strayTable}, Chains: []nft.Chain{strays4.flows, strays6.flows, input}, Contents: keys}
	err := g.nft.Commit(func(c *nftables.Conn) error {
		if intact {
			for s := range keys {
				c.FlushSet(s)
			}
			return keys.Add(c, 0)
		}
		nft.RemoveTable(c, strayTable)
		c.AddTable(strayTable)
		for _, f := range []strayFamily{strays4, strays6} {
			for _, s := range []*nftables.Set{f.services, f.hosts, f.waiting, f.seen} {
				if err := c.AddSet(s, nil); err != nil {
					return err
				}
			}
		}
		for _, ch := range g.want.Chains {
			ch.Add(c)
		}
		return keys.Add(c, 0)
	})
	if err != nil {
		return fmt.Errorf("build the nftables table %s: %w", strayTable.Name, err)
	}
	return nil
}

// Check returns nil if the kernel has what the last call of Build or Remove asked for, and nothing from a
// saved ruleset.
func (g *guard) Check() error {
	return g.nft.Verify(func() nft.Layout { return *cmp.Or(g.want, &nft.Layout{Absent: []*nftables.Table{strayTable}}) })
}

// Remove removes the guard. It returns nil if there is none.
func (g *guard) Remove() error {
	g.want = nil
	if err := g.nft.Remove(strayTable); err != nil {
		return fmt.Errorf("remove the nftables table %s: %w", strayTable.Name, err)
	}
	return nil
}

// Close closes the sockets. The next call opens new ones.
func (g *guard) Close() { g.nft.Close() }
