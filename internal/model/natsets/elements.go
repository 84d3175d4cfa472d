// Package natsets says which elements the services of a table need in the nftables sets of package natrules, and which
// services fit. It does no I/O, so the client, the guard and all directors come to the same result.
package natsets

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Kind is the purpose of a set. Package natrules describes each.
type Kind uint8

// The kinds of sets.
const (
	Marks Kind = iota
	Translated
	Direct
	DirectPorts
	Tracked
	Servers
	Answers
	SamePort
	SameHost
	Requests
	RequestMarks
	Replies
	Sources // and one further kind for each further address of a pool
)

// BlockSize is the number of ports for which one element can stand.
const BlockSize = 256

// A Set names a set or map.
type Set struct {
	Family ipvs.Family
	Kind   Kind
	Blocks bool // its elements stand for blocks of ports
}

// An Element is a key in a set, and its value in a map. Several services may need the same one.
type Element struct {
	Set        Set
	Key, Value string
}

// The parts of a key. Each fills whole registers, so two zeros follow a port.
func address(a netip.Addr) string { return string(a.AsSlice()) }
func port(p uint16) string        { return string([]byte{byte(p >> 8), byte(p)}) }
func afterPort(p ipvs.Protocol, a netip.Addr) string {
	return string([]byte{0, 0, byte(p), 0, 0, 0}) + address(a)
}

// ports has two bytes for each single port, and for the first port of each block.
type ports struct{ single, blocks string }

func portsOf(ranges []ipvs.PortRange) ports {
	var single, blocks []byte
	for _, r := range ranges {
		next := int(r.First)
		if next == 1 && r.Last >= BlockSize-1 { // nobody uses port 0
			next = 0
		}
		for next <= int(r.Last) {
			if next%BlockSize == 0 && next+BlockSize-1 <= int(r.Last) {
				blocks, next = binary.BigEndian.AppendUint16(blocks, uint16(next)), next+BlockSize
			} else {
				single, next = binary.BigEndian.AppendUint16(single, uint16(next)), next+1
			}
		}
	}
	return ports{string(single), string(blocks)}
}

// A run is the elements whose keys differ only in their first two bytes.
type run struct {
	set                Set
	heads, tail, value string
}

// A need is the elements of one service. It can be counted and compared without making each of them.
type need struct {
	key  ipvs.ServiceKey
	runs []run // incomplete if size is above MaxElements
	size int
}

func (n *need) add(kind Kind, blocks bool, heads, tail, value string) {
	if n.size += len(heads) / 2; heads != "" && n.size <= MaxElements {
		n.runs = append(n.runs, run{Set{n.key.Family, kind, blocks}, heads, tail, value})
	}
}

func (n *need) addKey(kind Kind, key string) { n.add(kind, false, key[:2], key[2:], "") }

func (n *need) addPorts(kind Kind, a netip.Addr, p ports, value string) {
	for _, protocol := range n.key.Protocols() {
		tail := afterPort(protocol, a)
		n.add(kind, false, p.single, tail, value)
		n.add(kind, true, p.blocks, tail, value)
	}
}

func (n need) each(do func(Element)) {
	for _, r := range n.runs {
		for heads := r.heads; heads != ""; heads = heads[2:] {
			do(Element{r.set, heads[:2] + r.tail, r.value})
		}
	}
}

// EachPort gives do the keys for the protocols of k and these ports at the address a, for a set that no Tally counts.
func EachPort(a netip.Addr, k ipvs.ServiceKey, ranges []ipvs.PortRange, do func(key string, block bool)) {
	n := need{key: k}
	n.addPorts(0, a, portsOf(ranges), "")
	n.each(func(e Element) { do(e.Key, e.Set.Blocks) })
}

// needOf returns what the service k needs in t, which may lack it.
func needOf(t ipvs.Table, k ipvs.ServiceKey) need {
	n, s := need{key: k}, t.Service(k)
	if s == nil || k.FWMark != 0 {
		return n
	}
	own := portsOf(k.PortRanges())
	if k.IsList() {
		n.addPorts(Marks, k.Addr, own, string(binary.NativeEndian.AppendUint32(nil, t.ListMark(k))))
	}
	switch {
	case !t.UsesSNAT():
	case Untracked(s):
		n.addPorts(Direct, k.Addr, own, "")
		n.add(DirectPorts, false, own.single, "", "")
	default:
		n.addPorts(Tracked, k.Addr, own, "")
		if !s.SNAT.IsZero() {
			n.addSNAT(s, own)
		}
	}
	return n
}

func (n *need) addSNAT(s *ipvs.Service, own ports) {
	n.addPorts(Translated, s.Key.Addr, own, "")
	var hosts, serverPorts []string
	for _, d := range s.Destinations {
		host, p := address(d.Addr.Addr()), port(d.Addr.Port())
		hosts, serverPorts = append(hosts, host), append(serverPorts, p)
		if s.Key.IsList() {
			n.addKey(SameHost, address(s.Key.Addr)+host+host)
		} else {
			n.addKey(SamePort, strings.Repeat(host+p+"\x00\x00", 2))
		}
	}
	hosts, answering := distinct(hosts), own
	if !s.Key.IsList() {
		answering = ports{single: strings.Join(distinct(serverPorts), "")}
	}
	for i, a := range s.SourceAddresses() {
		source := address(a)
		n.addPorts(Sources+Kind(i), s.Key.Addr, own, source)
		n.addPorts(Answers, a, answering, "")
		for _, host := range hosts {
			n.addKey(Servers, source+host)
		}
	}
}

func distinct(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}

// Untracked reports whether the rules keep conntrack away from s, in a table that uses SNAT. Services with masq stay
// tracked: the operator may translate their source too.
func Untracked(s *ipvs.Service) bool {
	return s.Key.FWMark == 0 && s.SNAT.IsZero() && len(s.Destinations) > 0 &&
		!slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return d.Forward == ipvs.Masq })
}
