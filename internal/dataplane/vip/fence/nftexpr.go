package fence

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
)

// The parts of rules. nft must be able to read each rule as it prints it: otherwise a ruleset that
// was saved on a director does not load, and the host boots without its firewall.

const (
	ipv4 = unix.NFPROTO_IPV4
	ipv6 = unix.NFPROTO_IPV6

	l2 = expr.PayloadBaseLLHeader
	l3 = expr.PayloadBaseNetworkHeader
	l4 = expr.PayloadBaseTransportHeader
)

var (
	// pass accepts without counting, for the rules that every packet meets.
	pass = []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}

	source4, destination4       = load(l3, 12, 4), load(l3, 16, 4)
	source6, destination6       = load(l3, 8, 16), load(l3, 24, 16)
	sourcePort, destinationPort = load(l4, 0, 2), load(l4, 2, 2)
	isUDP                       = protocol(expr.CmpOpEq, unix.IPPROTO_UDP)
	arpProtocol                 = load(l3, 2, 2)
	arpSender, arpTarget        = load(l3, 14, 4), load(l3, 24, 4)
	arpRequest                  = rule(load(l3, 6, 2), equal([]byte{0, 1}))
	// etherSource loads the hardware address that a frame came from.
	etherSource = rule(meta(expr.MetaKeyIIFTYPE), equal(native16(unix.ARPHRD_ETHER)), load(l2, 6, 6))
)

// rule joins the parts of a rule.
func rule(parts ...[]expr.Any) []expr.Any { return slices.Concat(parts...) }

// drop returns a rule that counts and drops matching packets of a family.
func drop(of byte, match ...[]expr.Any) []expr.Any {
	return rule(family(of), rule(match...), nft.Drop)
}

func meta(key expr.MetaKey) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: nft.Register}}
}

func setMeta(key expr.MetaKey, value uint32) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: nft.Register, Data: native32(value)},
		&expr.Meta{Key: key, SourceRegister: true, Register: nft.Register},
	}
}

func family(number byte) []expr.Any { return nft.MetaIs(expr.MetaKeyNFPROTO, number) }

func marked(number uint32) []expr.Any { return nft.MetaIs(expr.MetaKeyMARK, native32(number)...) }

// tag leaves a note for a later chain in the packet's priority. Unlike the mark, the host's rules
// rarely use that on the way in.
func tag(note uint32) []expr.Any { return setMeta(expr.MetaKeyPRIORITY, note) }

func tagged(note uint32) []expr.Any { return nft.MetaIs(expr.MetaKeyPRIORITY, native32(note)...) }

func native16(n uint16) []byte { return binary.NativeEndian.AppendUint16(nil, n) }
func native32(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }

func etherType(number uint16) []byte { return binary.BigEndian.AppendUint16(nil, number) }

func jump(to *nftables.Chain) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: to.Name}}
}

func load(base expr.PayloadBase, offset, length uint32) []expr.Any {
	return []expr.Any{&expr.Payload{DestRegister: nft.Register, Base: base, Offset: offset, Len: length}}
}

// key loads the key of a set that has several fields. Each is a result of load or meta.
func key(fields ...[]expr.Any) (loads []expr.Any) {
	register := uint32(unix.NFT_REG32_00)
	for _, f := range fields {
		switch e := f[0].(type) {
		case *expr.Payload:
			loads = append(loads, &expr.Payload{DestRegister: register, Base: e.Base, Offset: e.Offset, Len: e.Len})
			register += (e.Len + 3) / 4
		case *expr.Meta:
			loads = append(loads, &expr.Meta{Register: register, Key: e.Key})
			register++
		}
	}
	return loads
}

// masked clears all other bits of the value that was loaded last.
func masked(mask ...byte) []expr.Any {
	size := len(mask)
	return []expr.Any{&expr.Bitwise{SourceRegister: nft.Register, DestRegister: nft.Register, Len: uint32(size), Mask: mask, Xor: make([]byte, size)}}
}

func notInSet(s *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: nft.Register, SetName: s.Name, Invert: true}}
}

func compare(op expr.CmpOp, value []byte) []expr.Any {
	return []expr.Any{&expr.Cmp{Op: op, Register: nft.Register, Data: value}}
}

func equal(value []byte) []expr.Any { return compare(expr.CmpOpEq, value) }

func protocol(op expr.CmpOp, number byte) []expr.Any {
	return rule(meta(expr.MetaKeyL4PROTO), compare(op, []byte{number}))
}

// icmpv6 matches ICMPv6 messages of one type.
func icmpv6(kind byte) []expr.Any { return rule(family(ipv6), icmpv6Type(kind)) }

// icmpv6Type is icmpv6 for a packet that is known to be IPv6.
func icmpv6Type(kind byte) []expr.Any {
	return rule(protocol(expr.CmpOpEq, unix.IPPROTO_ICMPV6), load(l4, 0, 1), equal([]byte{kind}))
}
