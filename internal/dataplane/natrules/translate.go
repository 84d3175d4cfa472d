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

// natChains choose the source of new connections. A server on this host keeps seeing its client: a UDP socket that
// listens on all addresses would answer the source address from that same address.
func (f *family) natChains() []nft.Chain {
	e := f.ends()
	rules := slices.Concat(
		one(fromThisHost, accept),       // a standby balances its own programs too, and must get the answers itself
		f.snat.rules(nil, e.to, accept), // IPVS has not taken it: a standby routes it to the owner
		forEachProtocol(f.sourceRules(rule{
			&expr.Immediate{Register: unix.NFT_REG_2, Data: binary.BigEndian.AppendUint16(nil, firstPort)},
			&expr.Immediate{Register: unix.NFT_REG_3, Data: binary.BigEndian.AppendUint16(nil, lastPort)},
			&expr.NAT{
				Type: expr.NATTypeSourceNAT, Family: uint32(f.table.Family), FullyRandom: true, Specified: true,
				RegAddrMin: nft.Register, RegProtoMin: unix.NFT_REG_2, RegProtoMax: unix.NFT_REG_3,
			},
		})),
	)
	translate := f.hook("translate", nftables.ChainHookPostrouting, beforeOtherNAT, rules)
	translate.Type = nftables.ChainTypeNAT
	return []nft.Chain{translate}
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
