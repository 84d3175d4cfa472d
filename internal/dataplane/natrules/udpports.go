package natrules

import (
	"net/netip"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A lost owner may have given out source ports that no other director has heard of. A server cannot tell two UDP flows from
// one port apart, so a new client with such a port would get the answers for the former one. The highest UDP ports are
// therefore divided among the members, and a new owner begins with its own share, which no other member uses.

// SettleTime is how long a new owner keeps to its share. It is the time for which IPVS remembers a silent flow by default.
const SettleTime = 5 * time.Minute

// maxFirstFlows bounds the servers whose flows are counted. The flows to further ones get common ports.
const maxFirstFlows = 1 << 16

// commonPorts are those of an owner that has settled.
var commonPorts = portRange{firstPort, firstPort + conntrack.UDPSourcePorts - 1}

// A Share names this member's UDP ports. The zero value is that of the only member.
type Share struct{ Rank, Others int }

func (s Share) ports() portRange {
	size := (lastPort - int(commonPorts.last)) / (s.Others + 1)
	first := int(commonPorts.last) + 1 + s.Rank*size
	return portRange{uint16(first), uint16(first + size - 1)}
}

// mayUseShare matches the first flows to each server, unless this host has settled as the owner of their service. It stops
// matching while the kernel still finds a free port in the share readily, so that a busy server gets the common ports.
func (f *family) mayUseShare(s Share) rule {
	e, own := f.ends(), s.ports()
	count := &expr.Limit{Type: expr.LimitTypePkts, Rate: 1, Unit: expr.LimitTimeHour, Burst: uint32(own.last-own.first+1) * 3 / 4}
	return join(
		load(e.service.address), rule{&expr.Lookup{SourceRegister: nft.Register, SetName: f.settled.Name, Invert: true}},
		load(e.server.address, e.server.port),
		rule{&expr.Dynset{SrcRegKey: nft.Register, SetName: f.firstFlows.Name, Operation: unix.NFT_DYNSET_OP_UPDATE, Exprs: rule{count}}},
	)
}

// settle makes the next write give common ports to the flows of these service addresses, and of no others.
func (w *writer) settle(addresses []netip.Addr) {
	for _, f := range families {
		for key := range w.contents[f.settled] {
			w.touched[element{place: place{f.settled, key}}] = false
		}
	}
	for _, a := range addresses {
		w.touched[element{place: place{familyOf(ipvs.FamilyOf(a)).settled, address(a)}}] = true
	}
}

// takeShare changes the share in the rules that the kernel has, and in all later ones.
func (w *writer) takeShare(s Share) {
	former, translating := w.share, w.translating()
	w.share = s
	if s == former || len(translating) == 0 {
		return
	}

	err := w.nft.Commit(func(c *nftables.Conn) error {
		for _, f := range translating {
			for _, ch := range f.matchable(f.natChains(s), w.shapes[f]) {
				ch.Rewrite(c)
			}
			c.FlushSet(f.firstFlows) // its counts are for the size of the former share
		}
		return nil
	})
	if err != nil {
		w.shapes = nil // the next write replaces the tables, or says why it cannot
	}
}
