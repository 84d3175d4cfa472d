package conns

import (
	"errors"
	"fmt"
	"os"
	"path"
	"time"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"
)

// peekInstructions returns a program that copies the 8 bytes at the cursor's Table to its Node. It sets Failed if they
// are not readable, and Own to the address of the calling thread.
func peekInstructions(slots *ebpf.Map) asm.Instructions {
	var c cursor
	return asm.Instructions{
		asm.LoadMapValue(asm.R6, slots.FD(), 0),
		asm.FnGetCurrentTask.Call(),
		asm.StoreMem(asm.R6, int16(unsafe.Offsetof(c.Own)), asm.R0, asm.DWord),
		asm.Mov.Reg(asm.R1, asm.R6),
		asm.Add.Imm(asm.R1, int32(unsafe.Offsetof(c.Node))),
		asm.Mov.Imm(asm.R2, 8),
		asm.LoadMem(asm.R3, asm.R6, int16(unsafe.Offsetof(c.Table)), asm.DWord),
		asm.FnProbeReadKernel.Call(),
		asm.StoreMem(asm.R6, int16(unsafe.Offsetof(c.Failed)), asm.R0, asm.DWord),
		asm.Mov.Imm(asm.R0, 0),
		asm.Return(),
	}
}

// locate returns the address of the hash table, or 0 if it is not known yet because the table is empty.
func (w *walk) locate() (table uint64, err error) {
	if table = w.table.Load(); table != 0 {
		return table, nil
	}
	var thread uint64
	peek := func(address uint64) (word uint64, readable bool) {
		c := cursor{Table: address}
		err = errors.Join(err, w.run(w.peek, &c, nil, nil))
		thread = c.Own
		return c.Node, c.Failed == 0
	}
	if w.variable != 0 {
		if table, _ = peek(w.variable); table == 0 {
			return 0, errors.Join(err, errors.New("the variables of the ip_vs module are not readable"))
		}
		w.table.Store(table)
		return table, nil
	}

	// An open list points to the first bucket that has an entry, as soon as its header is read.
	f, err := os.Open(listFile)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if _, err := f.Read(make([]byte, 1)); err != nil {
		return 0, err
	}
	peek(0)
	l, address := w.layout.list, thread
	for _, offset := range []int{l.files, l.table, l.array, 8 * int(f.Fd()), l.sequence, l.iterator, l.bucket} {
		var readable bool
		if address, readable = peek(address + uint64(offset)); !readable {
			return 0, errors.Join(err, errors.New("the kernel's state of an open file is not readable"))
		}
	}
	if address == 0 {
		return 0, err
	}
	table = beginning(address, 8*uint64(w.buckets), uint64(os.Getpagesize()), func(a uint64) bool { _, ok := peek(a); return ok })
	if err == nil {
		w.table.Store(table)
	}
	return table, err
}

// beginning returns the address of an array that contains the address inside, and whose size is a power of two. Either
// vmalloc has put it between two pages that are not readable, or kmalloc has aligned it to its size.
func beginning(inside, size, page uint64, readable func(address uint64) bool) uint64 {
	for start := inside &^ (page - 1); size > page && inside-start < size; start -= page {
		if !readable(start-page) && !readable(start+size) {
			return start
		}
	}
	return inside &^ (size - 1)
}

// dimensions returns the number of buckets of the hash table, and the kernel's jiffies in a second.
func dimensions() (buckets uint32, second uint64, err error) {
	var tick unix.Timespec
	if err := unix.ClockGetres(unix.CLOCK_MONOTONIC_COARSE, &tick); err != nil {
		return 0, 0, fmt.Errorf("read the length of the kernel's tick: %w", err)
	}
	c, err := takeCensus(os.DirFS(path.Dir(listFile)))
	return uint32(c.buckets), uint64((int64(time.Second) + tick.Nano()/2) / tick.Nano()), err
}
