package natrules

import (
	"encoding/binary"
	"net/netip"

	"github.com/google/nftables"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A place is a key in a set or map.
type place struct {
	set *nftables.Set
	key string
}

// An element is a place, and its value in a map. Several services may need the same one.
type element struct {
	place
	value string
}

// The parts of a key, each padded to whole registers.
func address(a netip.Addr) string     { return string(a.AsSlice()) }
func port(p uint16) string            { return string([]byte{byte(p >> 8), byte(p), 0, 0}) }
func protocol(p ipvs.Protocol) string { return string([]byte{byte(p), 0, 0, 0}) }

// elements gives add the elements for the protocols of k and these ports at the address a.
func (s portSet) elements(a netip.Addr, k ipvs.ServiceKey, ranges []ipvs.PortRange, value string, add func(element)) {
	for _, proto := range k.Protocols() {
		rest := protocol(proto) + address(a)
		for _, r := range ranges {
			next := int(r.First)
			if next == 1 && r.Last >= blockSize-1 { // nobody uses port 0
				next = 0
			}
			for next <= int(r.Last) {
				set, size := s.single, 1
				if next%blockSize == 0 && next+blockSize-1 <= int(r.Last) {
					set, size = s.blocks, blockSize
				}
				add(element{place{set, port(uint16(next)) + rest}, value})
				next += size
			}
		}
	}
}

// markElements gives add the elements for a port list.
func markElements(list ipvs.ServiceKey, mark uint32, add func(element)) {
	familyOf(list.Family).marks.elements(list.Addr, list, list.PortRanges(), string(binary.NativeEndian.AppendUint32(nil, mark)), add)
}

// snatElements gives add the elements for a service, which may be nil, of a table that uses SNAT.
func snatElements(s *ipvs.Service, add func(element)) {
	if s == nil || s.Key.FWMark != 0 {
		return
	}
	k, f, ranges := s.Key, familyOf(s.Key.Family), s.Key.PortRanges()
	source, translated := s.SourceAddress()
	if Untracked(s) {
		f.direct.elements(k.Addr, k, ranges, "", func(e element) {
			if add(e); e.set == f.direct.single {
				add(element{place: place{f.directPorts, e.key[:2]}})
			}
		})
		return
	}
	f.tracked.elements(k.Addr, k, ranges, "", add)
	if !translated {
		return
	}
	f.snat.elements(k.Addr, k, ranges, "", add)
	f.sources.elements(k.Addr, k, ranges, address(source), add)
	if k.IsList() {
		f.answers.elements(source, k, ranges, "", add)
	}
	for _, d := range s.Destinations {
		server, p := address(d.Addr.Addr()), d.Addr.Port()
		add(element{place: place{f.servers, address(source) + server}})
		if k.IsList() {
			add(element{place: place{f.sameHost, address(k.Addr) + server + server}})
		} else {
			add(element{place: place{f.samePort, server + port(p) + server + port(p)}})
			f.answers.elements(source, k, []ipvs.PortRange{{First: p, Last: p}}, "", add)
		}
	}
}

// changes gives add the elements that the table to needs, and remove those that from needs. It leaves out most of what
// they have in common.
func changes(from, to ipvs.Table, remove, add func(element)) {
	if !from.ListMarks().Equal(to.ListMarks()) {
		for list, mark := range from.Lists() {
			if to.ListMark(list) != mark {
				markElements(list, mark, remove)
			}
		}
		for list, mark := range to.Lists() {
			if from.ListMark(list) != mark {
				markElements(list, mark, add)
			}
		}
	}
	for before, after := range ipvs.Unshared(ifSNAT(from), ifSNAT(to)) {
		snatElements(before, remove)
		snatElements(after, add)
	}
	sharedElements(ifSNAT(from), remove)
	sharedElements(ifSNAT(to), add)
}

func ifSNAT(t ipvs.Table) ipvs.Table {
	if !t.UsesSNAT() {
		return ipvs.Table{}
	}
	return t
}
