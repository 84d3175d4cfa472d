package tap

import (
	"math/bits"
	"slices"
	"unsafe"

	"github.com/cilium/ebpf/asm"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

// These are the small parts of the program.

// flow points to the packet's flow.
func (a assembler) flow(to asm.Register) code {
	return a.element(to, flowHash, flowBits, unsafe.Offsetof(inMemory.flows), unsafe.Sizeof(flow{}))
}

// client points to the place of the packet's client, and gives its tag without hadReplies.
func (a assembler) client(to, tagTo asm.Register) code {
	return slices.Concat(
		a.element(to, clientHash, clientBits, unsafe.Offsetof(inMemory.clients), unsafe.Sizeof(client{})),
		tag(tagTo, clientHash),
		code{asm.And.Imm32(tagTo, ^hadReplies)},
	)
}

// entry sets entryAt, and destroys index.
func (a assembler) entry(index asm.Register) code {
	return code{
		asm.And.Imm(index, MaxEntries-1),
		asm.LSh.Imm(index, log2(unsafe.Sizeof(entry{}))),
		a.pointTo(entryAt, unsafe.Offsetof(inMemory.entries)),
		asm.Add.Reg(entryAt, index),
	}
}

// element points to the element that the top bits of a hash choose. It destroys r4.
func (a assembler) element(to, hash asm.Register, width int32, table, size uintptr) code {
	return code{asm.Mov.Reg(r4, hash), asm.RSh.Imm(r4, 64-width), asm.LSh.Imm(r4, log2(size)), a.pointTo(to, table), asm.Add.Reg(to, r4)}
}

func (a assembler) pointTo(to asm.Register, offset uintptr) asm.Instruction {
	return asm.LoadMapValue(to, a.shared.FD(), uint32(offset))
}

// tag gives 32 other bits of a hash, which are never all zero.
func tag(to, hash asm.Register) code {
	return code{asm.Mov.Reg(to, hash), asm.RSh.Imm(to, tagShift), asm.Or.Imm32(to, inUse)}
}

// number loads a number of 32 bits from the headers.
func number(to asm.Register, place int16) code {
	return code{local(to, place, asm.Word), asm.HostTo(asm.BE, to, asm.Word)}
}

// label is a jump that goes nowhere. The kernel removes it.
func label(name string) code {
	return code{asm.Instruction{OpCode: asm.Ja.Op(asm.ImmSource)}.WithSymbol(name)}
}

func jump(to string) code     { return code{asm.Ja.Label(to)} }
func network(n uint16) int32  { return int32(rawip.BigEndian(n)) }
func log2(size uintptr) int32 { return int32(bits.TrailingZeros(uint(size))) }

func local(to asm.Register, place int16, size asm.Size) asm.Instruction {
	return asm.LoadMem(to, stack, place, size)
}

func load8(to, base asm.Register, field uintptr) asm.Instruction {
	return asm.LoadMem(to, base, int16(field), asm.Byte)
}

func load32(to, base asm.Register, field uintptr) asm.Instruction {
	return asm.LoadMem(to, base, int16(field), asm.Word)
}

func load64(to, base asm.Register, field uintptr) asm.Instruction {
	return asm.LoadMem(to, base, int16(field), asm.DWord)
}

func store8(base asm.Register, field uintptr, from asm.Register) asm.Instruction {
	return asm.StoreMem(base, int16(field), from, asm.Byte)
}

func store32(base asm.Register, field uintptr, from asm.Register) asm.Instruction {
	return asm.StoreMem(base, int16(field), from, asm.Word)
}

func store64(base asm.Register, field uintptr, from asm.Register) asm.Instruction {
	return asm.StoreMem(base, int16(field), from, asm.DWord)
}

func set32(base asm.Register, field uintptr, value int64) asm.Instruction {
	return asm.StoreImm(base, int16(field), value, asm.Word)
}
