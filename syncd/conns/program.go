package conns

import (
	"slices"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
)

// steps is how many buckets and entries one run of the program visits at most, and the number of slots. The
// thread cannot be preempted during a run, so a run must be short. The kernel's verifier refuses 4,096.
const steps = 1024

// maxWindow is how many buckets the program of [headsInstructions] copies at most. They fit into the slots.
const maxWindow = 1 << 15

// The map's only value, which the programs and their caller share, has a cursor, the numbers of the buckets to visit, and the
// slots. These are their offsets.
const (
	bucketsAt = int(unsafe.Sizeof(cursor{}))
	slotsAt   = bucketsAt + 4*steps
)

// A cursor says where a program begins, and where it has stopped.
type cursor struct {
	Bucket uint32 // index of the next bucket to visit, from 0 to Size; the caller sets it
	Filled uint32 // number of slots with an entry
	Whole  uint32 // of those, the number from buckets before the last one
	Size   uint32 // number of buckets to visit; the caller sets it
	Node   uint64 // address of the next entry in the last bucket; 0 = that bucket is done
	Now    uint64 // jiffies
	Table  uint64 // address of the hash table; the caller sets it
	Own    uint64 // address of the IPVS part of the calling thread's network namespace
	Failed uint64 // see peekInstructions
}

// stride returns the size of a slot in bytes. A slot holds an entry and the data of its persistence engine.
func (l *layout) stride() int { return (l.size + maxData + 7) &^ 7 }

// headsInstructions returns a program that copies Size buckets to the slots, from the address in the cursor's Table. A bucket is
// the address of its first entry, or 0. That costs a tenth of a visit, so the caller picks the buckets that are worth one.
func headsInstructions(slots *ebpf.Map) asm.Instructions {
	var c cursor
	return asm.Instructions{
		asm.LoadMapValue(asm.R6, slots.FD(), 0),
		asm.LoadMem(asm.R2, asm.R6, int16(unsafe.Offsetof(c.Size)), asm.Word),
		asm.JGT.Imm(asm.R2, maxWindow, "end"),
		asm.LSh.Imm(asm.R2, 3),
		asm.Mov.Reg(asm.R1, asm.R6),
		asm.Add.Imm(asm.R1, int32(slotsAt)),
		asm.LoadMem(asm.R3, asm.R6, int16(unsafe.Offsetof(c.Table)), asm.DWord),
		asm.FnProbeReadKernel.Call(),
		asm.StoreMem(asm.R6, int16(unsafe.Offsetof(c.Failed)), asm.R0, asm.DWord),
		asm.Mov.Imm(asm.R0, 0).WithSymbol("end"),
		asm.Return(),
	}
}

// instructions returns the program that visits buckets. It copies the entries of the calling thread's network namespace into
// the slots, starting at the cursor's bucket.
//
// All variables but the step counter are in the map. The verifier follows each step, and would see a
// new state for each combination of register values.
func (l *layout) instructions(slots *ebpf.Map) asm.Instructions {
	const value, step, slot = asm.R6, asm.R7, asm.R8 // calls clobber R0 to R5
	var c cursor
	const (
		bucket = int16(unsafe.Offsetof(c.Bucket))
		filled = int16(unsafe.Offsetof(c.Filled))
		whole  = int16(unsafe.Offsetof(c.Whole))
		size   = int16(unsafe.Offsetof(c.Size))
		node   = int16(unsafe.Offsetof(c.Node))
		now    = int16(unsafe.Offsetof(c.Now))
		table  = int16(unsafe.Offsetof(c.Table))
		own    = int16(unsafe.Offsetof(c.Own))
	)
	// fetch copies the data at the address in R3 to a field of the cursor. An invalid address yields zeros.
	fetch := func(field int16, size asm.Size) asm.Instructions {
		return asm.Instructions{
			asm.Mov.Reg(asm.R1, value),
			asm.Add.Imm(asm.R1, int32(field)),
			asm.Mov.Imm(asm.R2, int32(size.Sizeof())),
			asm.FnProbeReadKernel.Call(),
		}
	}
	return slices.Concat(
		asm.Instructions{
			asm.LoadMapValue(value, slots.FD(), 0),
			asm.FnJiffies64.Call(),
			asm.StoreMem(value, now, asm.R0, asm.DWord),
		},

		// The network namespace is the current thread's nsproxy->net_ns.
		asm.Instructions{
			asm.FnGetCurrentTask.Call(),
			asm.Mov.Reg(asm.R3, asm.R0),
			asm.Add.Imm(asm.R3, int32(l.proxy)),
		},
		fetch(own, asm.DWord),
		asm.Instructions{asm.LoadMem(asm.R3, value, own, asm.DWord), asm.Add.Imm(asm.R3, int32(l.net))},
		fetch(own, asm.DWord),
		asm.Instructions{asm.LoadMem(asm.R3, value, own, asm.DWord), asm.Add.Imm(asm.R3, int32(l.ipvs))},
		fetch(own, asm.DWord),

		asm.Instructions{
			asm.Mov.Imm(step, 0),
			asm.LoadMem(asm.R3, value, node, asm.DWord).WithSymbol("step"),
			asm.JNE.Imm(asm.R3, 0, "entry"),

			// Continue with the next bucket, whose address is table + 8*buckets[bucket].
			asm.LoadMem(asm.R3, value, bucket, asm.Word),
			asm.LoadMem(asm.R1, value, size, asm.Word),
			asm.JGE.Reg(asm.R3, asm.R1, "end"),
			asm.Mov.Reg(asm.R1, asm.R3),
			asm.Add.Imm(asm.R1, 1),
			asm.StoreMem(value, bucket, asm.R1, asm.Word),
			asm.LoadMem(asm.R1, value, filled, asm.Word),
			asm.StoreMem(value, whole, asm.R1, asm.Word),
			asm.And.Imm(asm.R3, steps-1),
			asm.LSh.Imm(asm.R3, 2),
			asm.Add.Reg(asm.R3, value),
			asm.LoadMem(asm.R3, asm.R3, int16(bucketsAt), asm.Word),
			asm.LSh.Imm(asm.R3, 3),
			asm.LoadMem(asm.R1, value, table, asm.DWord),
			asm.Add.Reg(asm.R3, asm.R1),
		},
		fetch(node, asm.DWord),
		asm.Instructions{
			asm.Ja.Label("next"),

			// Copy the entry at R3 to the next slot.
			asm.LoadMem(slot, value, filled, asm.Word).WithSymbol("entry"),
			asm.And.Imm(slot, steps-1),
			asm.Mul.Imm(slot, int32(l.stride())),
			asm.Add.Imm(slot, int32(slotsAt)),
			asm.Add.Reg(slot, value),
			asm.Mov.Reg(asm.R1, slot),
			asm.Mov.Imm(asm.R2, int32(l.size)),
			asm.FnProbeReadKernel.Call(),
			asm.LoadMem(asm.R1, slot, int16(l.next), asm.DWord),
			asm.StoreMem(value, node, asm.R1, asm.DWord),

			// Reuse the slot if the entry belongs to a different network namespace.
			asm.LoadMem(asm.R1, slot, int16(l.namespace), asm.DWord),
			asm.LoadMem(asm.R2, value, own, asm.DWord),
			asm.JNE.Reg(asm.R1, asm.R2, "next"),
			asm.LoadMem(asm.R1, value, filled, asm.Word),
			asm.Add.Imm(asm.R1, 1),
			asm.StoreMem(value, filled, asm.R1, asm.Word),

			// Copy the data of the persistence engine.
			asm.LoadMem(asm.R3, slot, int16(l.data), asm.DWord),
			asm.JEq.Imm(asm.R3, 0, "next"),
			asm.LoadMem(asm.R2, slot, int16(l.dataLen), asm.Byte),
			asm.Mov.Reg(asm.R1, slot),
			asm.Add.Imm(asm.R1, int32(l.size)),
			asm.FnProbeReadKernel.Call(),

			asm.Add.Imm(step, 1).WithSymbol("next"),
			asm.JLT.Imm(step, steps, "step"),
			asm.Mov.Imm(asm.R0, 0).WithSymbol("end"),
			asm.Return(),
		},
	)
}
