package natrules

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
)

// The parts of rules. nft must be able to read each rule as it prints it, or a saved ruleset does not load.

type rule = []expr.Any

func join(parts ...rule) rule { return slices.Concat(parts...) }

// A field loads a value of a packet or of its conntrack entry into a register.
type field struct {
	size uint32
	load func(register uint32) rule
}

// load puts fields into adjacent registers, as the key of a set.
func load(fields ...field) (r rule) {
	next := uint32(unix.NFT_REG32_00) // the beginning of nft.Register
	for _, f := range fields {
		r = append(r, f.load(next)...)
		next += (f.size + 3) / 4
	}
	return r
}

func payload(base expr.PayloadBase, offset, size uint32) field {
	return field{size, func(to uint32) rule {
		return rule{&expr.Payload{DestRegister: to, Base: base, Offset: offset, Len: size}}
	}}
}

func meta(key expr.MetaKey, size uint32) field {
	return field{size, func(to uint32) rule { return rule{&expr.Meta{Key: key, Register: to}} }}
}

// The directions of a conntrack entry.
const original, reply = 0, 1

func ct(key expr.CtKey, direction, size uint32) field {
	return field{size, func(to uint32) rule { return rule{&expr.Ct{Key: key, Direction: direction, Register: to}} }}
}

func (f field) and(mask []byte) field {
	return field{f.size, func(to uint32) rule {
		return append(f.load(to), &expr.Bitwise{SourceRegister: to, DestRegister: to, Len: f.size, Mask: mask, Xor: make([]byte, f.size)})
	}}
}

func (f field) is(value ...byte) rule {
	return append(load(f), &expr.Cmp{Register: nft.Register, Data: value})
}

func (f field) isNot(value ...byte) rule {
	return append(load(f), &expr.Cmp{Op: expr.CmpOpNeq, Register: nft.Register, Data: value})
}

func (f field) hasAny(bits uint32) rule  { return f.and(native(bits)).isNot(native(0)...) }
func (f field) hasNone(bits uint32) rule { return f.and(native(bits)).is(native(0)...) }

func native(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }

func in(s *nftables.Set, key ...field) rule { return join(load(key...), nft.InSet(s)) }

// add ends the rule if the set is full.
func add(s *nftables.Set, key ...field) rule {
	return join(load(key...), rule{&expr.Dynset{SrcRegKey: nft.Register, SetName: s.Name, Operation: unix.NFT_DYNSET_OP_ADD}})
}

// An end is the address and the port of a sender or a receiver.
type end struct{ address, port field }

// rules returns the rules for packets that match when, and have their end at in s. A map leaves its value in nft.Register.
func (s portSet) rules(when rule, at end, then ...rule) (all []rule) {
	for i, set := range []*nftables.Set{s.single, s.blocks} {
		if i > 0 {
			at.port = at.port.and(binary.BigEndian.AppendUint16(nil, 1<<16-blockSize))
		}
		lookup := &expr.Lookup{SourceRegister: nft.Register, SetName: set.Name, DestRegister: nft.Register, IsDestRegSet: set.IsMap}
		all = append(all, join(when, load(at.port, transport, at.address), rule{lookup}, join(then...)))
	}
	return all
}

// forEachProtocol returns the rules for TCP and for UDP. nft reads the ports of a conntrack entry only after a protocol.
func forEachProtocol(rules []rule) (all []rule) {
	for _, r := range rules {
		all = append(all, join(transport.is(unix.IPPROTO_TCP), r), join(transport.is(unix.IPPROTO_UDP), r))
	}
	return all
}

// Bits of the flags of TCP, and of the status of a conntrack entry.
const (
	fin, syn, rst, ack = 0x01, 0x02, 0x04, 0x10

	confirmed, sourceNAT, destinationNAT = 1 << 3, 1 << 4, 1 << 5
)

var (
	transport                = meta(expr.MetaKeyL4PROTO, 1)
	flags                    = payload(expr.PayloadBaseTransportHeader, 13, 1) // of TCP
	mark                     = meta(expr.MetaKeyMARK, 4)
	state, status, direction = ct(expr.CtKeySTATE, 0, 4), ct(expr.CtKeySTATUS, 0, 4), ct(expr.CtKeyDIRECTION, 0, 1)

	isRequest, isReply = direction.is(original), direction.is(reply)

	untracked = state.hasAny(expr.CtStateBitUNTRACKED)

	// accept does not count, because most packets meet it.
	accept  = rule{&expr.Verdict{Kind: expr.VerdictAccept}}
	reset   = rule{&expr.Counter{}, &expr.Reject{Type: unix.NFT_REJECT_TCP_RST}}
	setMark = rule{&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: nft.Register}}

	fromThisHost = join(rule{&expr.Fib{Register: nft.Register, FlagSADDR: true, ResultADDRTYPE: true}}, isLocal)
	toThisHost   = join(rule{&expr.Fib{Register: nft.Register, FlagDADDR: true, ResultADDRTYPE: true}}, isLocal)
	isLocal      = rule{&expr.Cmp{Register: nft.Register, Data: native(unix.RTN_LOCAL)}}

	hasSocket = field{1, func(to uint32) rule {
		return rule{&expr.Socket{Key: expr.SocketKeyTransparent, Register: to}}
	}}.is(0)

	// In the output hook, only the packets that IPVS forwards have a link layer header already.
	forwarded = payload(expr.PayloadBaseLLHeader, 12, 2).isNot(0, 0)
)

func tcpFlags(mask, value byte) rule {
	return join(transport.is(unix.IPPROTO_TCP), flags.and([]byte{mask}).is(value))
}

// notLoopback tests the type of the incoming or the outgoing interface.
func notLoopback(key expr.MetaKey) rule {
	return meta(key, 2).isNot(binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_LOOPBACK)...)
}

func markWith(value uint32) rule {
	return join(rule{&expr.Immediate{Register: nft.Register, Data: native(value)}}, setMark)
}

func markBetween(first, last uint32) rule {
	return append(load(mark),
		&expr.Byteorder{SourceRegister: nft.Register, DestRegister: nft.Register, Op: expr.ByteorderHton, Len: 4, Size: 4},
		&expr.Range{Register: nft.Register, FromData: binary.BigEndian.AppendUint32(nil, first), ToData: binary.BigEndian.AppendUint32(nil, last)},
	)
}

// ends are the ends of a packet, and those that its conntrack entry names.
type ends struct{ from, to, client, service, server end }

func (f *family) ends() ends {
	const l3, l4 = expr.PayloadBaseNetworkHeader, expr.PayloadBaseTransportHeader
	return ends{
		from:    end{payload(l3, f.from, f.addressLen), payload(l4, 0, 2)},
		to:      end{payload(l3, f.to, f.addressLen), payload(l4, 2, 2)},
		client:  end{ct(expr.CtKeySRC, original, f.addressLen), ct(expr.CtKeyPROTOSRC, original, 2)},
		service: end{ct(expr.CtKeyDST, original, f.addressLen), ct(expr.CtKeyPROTODST, original, 2)},
		server:  end{ct(expr.CtKeySRC, reply, f.addressLen), ct(expr.CtKeyPROTOSRC, reply, 2)},
	}
}
