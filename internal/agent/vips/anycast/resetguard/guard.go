package resetguard

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
)

const (
	strayPatience = time.Second // how long the packets of an unknown flow are dropped
	// strayMemory is how long a flow that has had its time gets resets. It exceeds the 75 s between TCP's keepalive probes.
	strayMemory = 90 * time.Second
	maxStrays   = 65536 // flows of each family; further ones get their reset at once

	afterIPVS = 200 // IPVS takes its packets at 99, so they cost nothing here

	tcpSYN, tcpRST = 0x02, 0x04

	l3, l4 = expr.PayloadBaseNetworkHeader, expr.PayloadBaseTransportHeader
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
type guard struct{ nft.Guard }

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
	tcp := slices.Concat(nft.MetaIs(expr.MetaKeyNFPROTO, of), nft.MetaIs(expr.MetaKeyL4PROTO, unix.IPPROTO_TCP))
	flow := slices.Concat(tcp, concatenate(source, sourcePort, destination, destinationPort))
	f.flows = nft.Chain{Chain: &nftables.Chain{Table: strayTable, Name: "flows" + suffix}, Rules: [][]expr.Any{
		slices.Concat(flow, nft.InSet(f.waiting), nft.Drop),
		slices.Concat(flow, nft.InSet(f.seen), nft.Accept),
		slices.Concat(flow, addTo(f.seen), flow[len(tcp):], addTo(f.waiting), nft.Drop), // a full set ends the rule
	}}
	stray := slices.Concat(tcp, []expr.Any{
		&expr.Payload{DestRegister: nft.Register, Base: l4, Offset: 13, Len: 1},
		&expr.Bitwise{SourceRegister: nft.Register, DestRegister: nft.Register, Len: 1, Mask: []byte{tcpSYN | tcpRST}, Xor: []byte{0}},
		&expr.Cmp{Register: nft.Register, Data: []byte{0}},
	})
	f.input = [][]expr.Any{
		slices.Concat(stray, concatenate(destination, destinationPort), nft.InSet(f.services), nft.GoTo(f.flows.Chain)),
		slices.Concat(stray, concatenate(destination), nft.InSet(f.hosts), nft.GoTo(f.flows.Chain)),
	}
	return f
}

// concatenate loads fields into adjacent registers, as the key of a set.
func concatenate(fields ...expr.Payload) (loads []expr.Any) {
	next := uint32(unix.NFT_REG32_00) // the beginning of nft.Register
	for _, field := range fields {
		field.DestRegister = next
		next += (field.Len + 3) / 4
		loads = append(loads, &field)
	}
	return loads
}

func addTo(s *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Dynset{SrcRegKey: nft.Register, SetName: s.Name, Operation: unix.NFT_DYNSET_OP_ADD}}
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
	sets := []*nftables.Set{strays4.services, strays4.hosts, strays4.waiting, strays4.seen, strays6.services, strays6.hosts, strays6.waiting, strays6.seen}
	if err := g.Update(strayTable, sets, []nft.Chain{strays4.flows, strays6.flows, input}, keys); err != nil {
		return fmt.Errorf("build the nftables table %s: %w", strayTable.Name, err)
	}
	return nil
}

// Remove removes the guard. It returns nil if there is none.
func (g *guard) Remove() error {
	if err := g.Guard.Remove(strayTable); err != nil {
		return fmt.Errorf("remove the nftables table %s: %w", strayTable.Name, err)
	}
	return nil
}
