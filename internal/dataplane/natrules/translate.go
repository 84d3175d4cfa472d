package natrules

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
)

// The source ports. Without a range, clients whose ports are below it would share a few hundred.
const firstPort, lastPort = 1024, 65535

// A portRange has the source ports from which the kernel draws one.
type portRange struct{ first, last uint16 }

// natChains choose the source of new connections. A server on this host keeps seeing its client: a UDP socket that
// listens on all addresses would answer the source address from that same address.
func (f *family) natChains(s Share) []nft.Chain {
	e := f.ends()
	fromShare := f.chain("translate-from-share", f.translations(unix.IPPROTO_UDP, s.ports()))
	translate := f.hook("translate", nftables.ChainHookPostrouting, beforeOtherNAT,
		f.leftAsTheyAre(f.snat),
		f.translations(unix.IPPROTO_TCP, portRange{firstPort, lastPort}),
		f.snat.rules(transport.is(unix.IPPROTO_UDP), e.service, f.mayUseShare(s), nft.GoTo(fromShare.Chain)),
		f.translations(unix.IPPROTO_UDP, commonPorts),
	)
	translate.Type = nftables.ChainTypeNAT
	return []nft.Chain{fromShare, translate}
}

// leftAsTheyAre passes the new connections that keep their source, although they are for one of the services.
func (f *family) leftAsTheyAre(services portSet) []rule {
	return slices.Concat(
		one(fromThisHost, accept),                // a standby balances its own programs too, and must get the answers itself
		services.rules(nil, f.ends().to, accept), // IPVS has not taken it: a standby routes it to the owner
	)
}

// translations give the connections of one protocol a source address of their service, and one of the ports.
func (f *family) translations(protocol byte, ports portRange) (all []rule) {
	translate := rule{
		&expr.Immediate{Register: unix.NFT_REG_2, Data: binary.BigEndian.AppendUint16(nil, ports.first)},
		&expr.Immediate{Register: unix.NFT_REG_3, Data: binary.BigEndian.AppendUint16(nil, ports.last)},
		&expr.NAT{
			Type: expr.NATTypeSourceNAT, Family: uint32(f.table.Family), FullyRandom: true, Specified: true,
			RegAddrMin: nft.Register, RegProtoMin: unix.NFT_REG_2, RegProtoMax: unix.NFT_REG_3,
		},
	}
	for _, r := range f.sourceRules(translate) {
		all = append(all, join(transport.is(protocol), r))
	}
	return all
}

// sourceRules load one of the source addresses of a service, each with the same chance. From the last address down, the
// nth is taken once in n times; a smaller pool misses that map. A counter would run in step with the scheduler and with
// other services, and give each server only some of the addresses.
func (f *family) sourceRules(then rule) (all []rule) {
	for i, nth := range slices.Backward(f.sources) {
		var draw rule
		if i > 0 {
			below := binary.BigEndian.AppendUint32(nil, uint32(1<<32/uint64(i+1)))
			draw = append(load(meta(expr.MetaKeyPRANDOM, 4)), &expr.Cmp{Op: expr.CmpOpLt, Register: nft.Register, Data: below})
		}
		all = append(all, nth.rules(draw, f.ends().service, then)...)
	}
	return all
}
