package gate

import (
	"slices"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

// The parts of the programs. They use only what the kernel allows without CAP_PERFMON, and so copy from the
// packet instead of pointing into it.

// The registers that survive calls.
const (
	packet  = asm.R6 // struct __sk_buff
	vipBits = asm.R7
	kind    = asm.R8
	scratch = asm.R9
)

// Offsets in struct __sk_buff.
const (
	skbLength      = 0
	skbMark        = 8
	skbProtocol    = 16
	skbVLANPresent = 20
	skbPriority    = 32
	skbArrivedOn   = 36 // ingress_ifindex; 0 = this host made the packet
	skbInterface   = 40
	skbHash        = 68
)

// Places on the stack.
const (
	address = -16 // a key of vips
	word    = -24 // 8 bytes for other keys and fields
	route   = -88 // struct bpf_fib_lookup
	now     = -96 // see keepTime
)

// Offsets in the headers.
const (
	etherSource = 6
	etherSize   = 14

	source4, destination4 = 12, 16
	source6, destination6 = 8, 24
	nextHeader            = 6
	icmpType              = 40
	icmpChecksum          = 42
	icmpTarget            = 48

	arpOperation = 6
	arpSender    = 14
)

// The results of a classifier.
const (
	actContinue = -1 // TC_ACT_UNSPEC: other filters still run
	actStop     = 0  // TC_ACT_OK
	actDrop     = 2  // TC_ACT_SHOT
)

const (
	allOffset       = uint32(unsafe.Offsetof(deadlines{}.all))
	permitOffset    = uint32(unsafe.Offsetof(deadlines{}.permit))
	receivingOffset = uint32(unsafe.Offsetof(deadlines{}.receiving))
)

type code = asm.Instructions

func join(parts ...code) code { return slices.Concat(parts...) }

// label is a jump that goes nowhere. The kernel removes it.
func label(name string) code {
	return code{asm.Instruction{OpCode: asm.Ja.Op(asm.ImmSource)}.WithSymbol(name)}
}

func jump(to string) code { return code{asm.Ja.Label(to)} }

func result(action int32) code { return code{asm.Mov.Imm(asm.R0, action), asm.Return()} }

// slowPath ends the part of a program that every packet runs. The rest is a function, with the packet in R1, so that
// only it pays for saving registers.
func slowPath() code {
	return join(
		code{asm.Call.Label("slow path"), asm.Return()},
		label("fast"),
		result(actContinue),
		code{asm.Mov.Reg(packet, asm.R1).WithSymbol("slow path")},
	)
}

// ifField compares a field of the packet's metadata.
func ifField(offset int16, op asm.JumpOp, value int32, to string) code {
	return code{asm.LoadMem(asm.R0, packet, offset, asm.Word), op.Imm(asm.R0, value, to)}
}

func setField(offset int16, value uint32) code {
	return code{asm.Mov.Imm32(asm.R0, int32(value)), asm.StoreMem(packet, offset, asm.R0, asm.Word)}
}

func ifBit(r asm.Register, bit int32, to string) code { return code{asm.JSet.Imm(r, bit, to)} }

func ifKind(op asm.JumpOp, k Kind, to string) code { return code{op.Imm(kind, int32(k), to)} }

// network returns a number of two bytes as the programs load it.
func network(n uint16) int32 { return int32(rawip.BigEndian(n)) }

func pointTo(r asm.Register, place int32) code {
	return code{asm.Mov.Reg(r, asm.RFP), asm.Add.Imm(r, place)}
}

func zero(place int16, size int) (c code) {
	c = code{asm.Mov.Imm(asm.R0, 0)}
	for i := range size / 8 {
		c = append(c, asm.StoreMem(asm.RFP, place+int16(8*i), asm.R0, asm.DWord))
	}
	return c
}

// ifAllOpen jumps while this host owns every VIP. Otherwise it leaves the time in R0.
func (g *Gate) ifAllOpen(to string) code {
	return code{
		asm.FnKtimeGetBootNs.Call(),
		asm.LoadMapValue(asm.R1, g.array.FD(), allOffset),
		asm.LoadMem(asm.R1, asm.R1, 0, asm.DWord),
		asm.JSLT.Reg(asm.R0, asm.R1, to),
	}
}

// keepTime saves the time in r for ifBefore, because the clock is the dearest part of the programs.
func keepTime(r asm.Register) code { return code{asm.StoreMem(asm.RFP, now, r, asm.DWord)} }

// ifBefore jumps until the deadline that the array at offset has for the slot in vipBits.
func (g *Gate) ifBefore(offset uint32, to string) code {
	return code{
		asm.Mov.Reg(asm.R0, vipBits), asm.And.Imm(asm.R0, slotBits), asm.LSh.Imm(asm.R0, 3),
		asm.LoadMapValue(asm.R1, g.array.FD(), offset),
		asm.Add.Reg(asm.R1, asm.R0),
		asm.LoadMem(asm.R1, asm.R1, 0, asm.DWord),
		asm.LoadMem(asm.R0, asm.RFP, now, asm.DWord),
		asm.JSLT.Reg(asm.R0, asm.R1, to),
	}
}

// read copies bytes to the stack, counting from the network header. R0 is 0 if the packet has them.
func read(offset, size, place int32) code {
	const fromNetworkHeader = 1 // BPF_HDR_START_NET
	return join(
		code{asm.Mov.Reg(asm.R1, packet), asm.Mov.Imm(asm.R2, offset)},
		pointTo(asm.R3, place),
		code{asm.Mov.Imm(asm.R4, size), asm.Mov.Imm(asm.R5, fromNetworkHeader), asm.FnSkbLoadBytesRelative.Call()},
	)
}

// readByte loads a byte into R0, or 0 if the packet is too short.
func readByte(offset int32) code {
	return join(zero(word, 8), read(offset, 1, word), code{asm.LoadMem(asm.R0, asm.RFP, word, asm.Byte)})
}

// read4 puts an IPv4 address into address, in the form of netip.Addr.As16.
func read4(offset int32) code {
	return join(
		zero(address, 16),
		code{asm.StoreImm(asm.RFP, address+10, -1, asm.Half)},
		read(offset, 4, address+12),
	)
}

func read6(offset int32) code { return join(zero(address, 16), read(offset, 16, address)) }

// readEtherSource puts the frame's source into word, as a key of senders.
func readEtherSource() code {
	return join(
		zero(word, 8),
		code{asm.Mov.Reg(asm.R1, packet), asm.Mov.Imm(asm.R2, etherSource)},
		pointTo(asm.R3, word),
		code{asm.Mov.Imm(asm.R4, 6), asm.FnSkbLoadBytes.Call()},
	)
}

// gather makes the headers readable. Some drivers leave them in a fragment of the packet.
func gather() code {
	const headers = 160
	return join(
		code{
			asm.LoadMem(asm.R2, packet, skbLength, asm.Word),
			asm.JLE.Imm(asm.R2, headers, "short"),
			asm.Mov.Imm(asm.R2, headers),
		},
		label("short"),
		code{asm.Mov.Reg(asm.R1, packet), asm.FnSkbPullData.Call()},
	)
}

// lookUp points R0 to the value for the key at place, or jumps if there is none.
func lookUp(m *ebpf.Map, place int32, missing string) code {
	return join(
		code{asm.LoadMapPtr(asm.R1, m.FD())},
		pointTo(asm.R2, place),
		code{asm.FnMapLookupElem.Call(), asm.JEq.Imm(asm.R0, 0, missing)},
	)
}

// lookUpVIP loads vipBits for address, or jumps if that is no VIP.
func (g *Gate) lookUpVIP(missing string) code {
	return join(lookUp(g.vips.m, address, missing), code{asm.LoadMem(vipBits, asm.R0, 0, asm.Word)})
}

// lookUpShutVIP does the same, and also jumps while the VIP's slot has a permit.
func (g *Gate) lookUpShutVIP(other string) code {
	return join(g.lookUpVIP(other), g.ifBefore(permitOffset, other))
}

// lookUpInterface does the same as lookUp for the packet's interface.
func lookUpInterface(m *ebpf.Map, missing string) code {
	return join(
		code{asm.LoadMem(asm.R0, packet, skbInterface, asm.Word), asm.StoreMem(asm.RFP, word, asm.R0, asm.Word)},
		lookUp(m, word, missing),
	)
}
