package conntrack

import (
	"encoding/binary"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Expiring is the remaining time, in seconds, up to which a deleted entry would soon have ended anyway.
const Expiring = 3

// eventFilter returns the program that chooses the events of [Table.Listen]. own is the port of the Table's socket.
func eventFilter(own uint32) ([]bpf.RawInstruction, error) {
	type code = []bpf.Instruction
	pass, drop := code{bpf.RetConstant{Val: 1 << 16}}, code{bpf.RetConstant{}}
	on := func(test bpf.JumpTest, value uint32, then ...code) code {
		body := slices.Concat(then...)
		return append(code{bpf.JumpIf{Cond: test, Val: value, SkipFalse: uint8(len(body))}}, body...)
	}
	load := func(size int, missing code, path ...uint32) code {
		c, search := code{bpf.LoadConstant{Dst: bpf.RegA, Val: unix.NLMSG_HDRLEN + nl.SizeofNfgenmsg}}, bpf.ExtNetlinkAttr
		for _, kind := range path {
			c = slices.Concat(c, code{bpf.LoadConstant{Dst: bpf.RegX, Val: kind}, bpf.LoadExtension{Num: search}}, on(bpf.JumpEqual, 0, missing))
			search = bpf.ExtNetlinkAttrNested
		}
		return append(c, bpf.TAX{}, bpf.LoadIndirect{Off: unix.NLA_HDRLEN, Size: size})
	}
	state := func(missing code) code {
		return load(1, missing, nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE)
	}
	// BPF reads the header as big endian.
	kind, flags, sender := code{bpf.LoadAbsolute{Off: 4, Size: 2}}, code{bpf.LoadAbsolute{Off: 6, Size: 2}}, code{bpf.LoadAbsolute{Off: 12, Size: 4}}
	short := func(n uint16) uint32 {
		return uint32(binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, n)))
	}
	return bpf.Assemble(slices.Concat(
		sender, on(bpf.JumpEqual, binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, own)), drop),
		kind, on(bpf.JumpEqual, short(unix.NLMSG_ERROR), pass), // a mark
		load(4, drop, nl.CTA_STATUS), on(bpf.JumpBitsNotSet, sourceNAT, drop),
		kind, on(bpf.JumpEqual, short(msgDelete),
			state(pass), on(bpf.JumpLessThan, nl.TCP_CONNTRACK_TIME_WAIT, pass),
			load(4, drop, nl.CTA_TIMEOUT), on(bpf.JumpGreaterThan, Expiring, pass), drop),
		flags, on(bpf.JumpBitsSet, short(unix.NLM_F_CREATE), pass),
		state(drop), on(bpf.JumpEqual, nl.TCP_CONNTRACK_SYN_RECV, drop),
		on(bpf.JumpEqual, nl.TCP_CONNTRACK_FIN_WAIT, drop), on(bpf.JumpEqual, nl.TCP_CONNTRACK_LAST_ACK, drop),
		pass,
	))
}
