package conns

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/bpfload"
)

// A walk traverses the kernel's connection hash table. A BPF program copies the entries to a map.
// The program is not attached to anything: only the walk runs it. The program writes to nothing but the map.
type walk struct {
	layout   *layout
	variable uint64        // address of the pointer to the hash table; 0 = the kernel does not list it
	table    atomic.Uint64 // address of the hash table; 0 = not known yet
	buckets  uint32
	window   uint32    // how many buckets one run of heads copies
	second   uint64    // in jiffies
	buffers  sync.Pool // of *[]byte, each with room for the slots

	mu      sync.Mutex // held while the program runs and its results are read
	program *ebpf.Program
	heads   *ebpf.Program // copies buckets, to find those with entries
	peek    *ebpf.Program // reads one word, to find the hash table
	slots   *ebpf.Map
	memory  *ebpf.Memory // of slots
}

// newWalk loads the program, which takes longer than most walks. The error says what the kernel or the
// privileges of this process lack.
func newWalk() (_ *walk, err error) {
	l, err := readLayout()
	if err != nil {
		return nil, err
	}
	w := &walk{layout: l}
	if w.variable, err = readSymbol(); err != nil {
		return nil, err
	}
	if w.variable == 0 && l.list.missing != nil {
		return nil, fmt.Errorf("this kernel needs CONFIG_KALLSYMS_ALL: /proc/kallsyms has no ip_vs_conn_tab, and %w", l.list.missing)
	}
	if w.buckets, w.second, err = dimensions(); err != nil {
		return nil, err
	}
	w.window = min(w.buckets, maxWindow)
	defer func() {
		if err == nil {
			return
		}
		_ = w.close()
		if errors.Is(err, unix.EPERM) {
			err = bpfload.Refusal("CAP_BPF and CAP_PERFMON", unix.CAP_BPF, unix.CAP_PERFMON)
		}
	}()
	bpfload.RaiseLimit()
	w.slots, err = ebpf.NewMap(&ebpf.MapSpec{
		Name: "connections", Type: ebpf.Array, KeySize: 4, MaxEntries: 1, Flags: unix.BPF_F_MMAPABLE,
		ValueSize: uint32(slotsAt + steps*l.stride()),
	})
	if err != nil {
		return nil, fmt.Errorf("create a BPF map: %w", err)
	}
	if w.memory, err = w.slots.Memory(); err != nil {
		return nil, fmt.Errorf("create a BPF map: %w", err)
	}
	load := func(instructions asm.Instructions) (*ebpf.Program, error) {
		// The kernel lets no program with another license read its memory. The instructions may therefore also be used under the
		// GNU General Public License.
		return ebpf.NewProgram(&ebpf.ProgramSpec{Name: "connections", Type: ebpf.RawTracepoint, Instructions: instructions, License: "GPL"})
	}
	if w.peek, err = load(peekInstructions(w.slots)); err == nil {
		w.heads, err = load(headsInstructions(w.slots))
	}
	if err == nil {
		w.program, err = load(l.instructions(w.slots))
	}
	if err != nil {
		return nil, fmt.Errorf("load a BPF program: %w", err)
	}
	return w, nil
}

func (w *walk) close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return errors.Join(w.program.Close(), w.heads.Close(), w.peek.Close(), w.slots.Close())
}

// each calls each for all entries in the network namespace of the calling thread.
func (w *walk) each(ctx context.Context, each func(*Connection) error) error {
	table, err := w.locate()
	if err != nil {
		return fmt.Errorf("find the kernel's connections: %w", err)
	} else if table == 0 {
		return nil
	}

	slots, _ := w.buffers.Get().(*[]byte)
	if slots == nil {
		slots = new(make([]byte, steps*w.layout.stride()))
	}
	defer w.buffers.Put(slots)

	var used []uint32
	for first := uint32(0); first < w.buckets; first += w.window {
		if used, err = w.usedBuckets(used[:0], table, first, *slots); err != nil {
			return fmt.Errorf("read the kernel's hash table: %w", err)
		}
		if err := w.visit(ctx, table, used, *slots, each); err != nil {
			return err
		}
	}
	return nil
}

// usedBuckets appends the numbers of the buckets that have entries, in the window that begins with first. It overwrites slots.
func (w *walk) usedBuckets(used []uint32, table uint64, first uint32, slots []byte) ([]uint32, error) {
	c := cursor{Table: table + 8*uint64(first), Size: w.window}
	heads := slots[:8*c.Size]
	if err := w.run(w.heads, &c, nil, func() []byte { return heads }); err != nil {
		return nil, err
	}
	if c.Failed != 0 {
		return nil, errors.New("its memory is not readable")
	}

	// The smallest table has 256 buckets, so all groups are whole.
	var empty [8 * 64]byte
	bucket := first
	for group := range slices.Chunk(heads, len(empty)) {
		if !bytes.Equal(group, empty[:]) {
			for at := 0; at < len(group); at += 8 {
				if binary.NativeEndian.Uint64(group[at:]) != 0 {
					used = append(used, bucket+uint32(at/8))
				}
			}
		}
		bucket += uint32(len(empty) / 8)
	}
	return used, nil
}

// visit calls each for the entries of the buckets with these numbers. It overwrites slots.
func (w *walk) visit(ctx context.Context, table uint64, buckets []uint32, slots []byte, each func(*Connection) error) error {
	var entry Connection
	stride := w.layout.stride()
	for len(buckets) > 0 {
		if err := ctx.Err(); err != nil {
			return err
		}

		c := cursor{Table: table, Size: uint32(min(len(buckets), steps))}
		if err := w.run(w.program, &c, buckets[:c.Size], func() []byte { return slots[:int(c.Filled)*stride] }); err != nil {
			return fmt.Errorf("walk through the kernel's connections: %w", err)
		}

		// After a stop within a bucket, the next run begins with that bucket again, because its entries may be gone by then.
		if c.Node != 0 {
			c.Bucket, c.Filled = c.Bucket-1, c.Whole
		}
		if c.Bucket == 0 {
			return fmt.Errorf("%w: a bucket has more than %d connections; enlarge the hash table, see docs/reference/connections.md#the-hash-table",
				ErrTooLarge, steps-1)
		}
		buckets = buckets[c.Bucket:]

		for slot := range slices.Chunk(slots[:int(c.Filled)*stride], stride) {
			w.layout.read(&entry, slot, c.Now, w.second)
			if err := each(&entry); err != nil {
				return err
			}
		}
	}
	return nil
}

// verify compares the walk with the first page of listFile, because it depends on structs that differ
// between kernels. It returns false if there are no entries to compare, and an error if most of them differ.
// A few may differ, because connections change during the comparison.
func (w *walk) verify(ctx context.Context) (bool, error) {
	f, err := os.Open(listFile)
	if err != nil {
		return false, err
	}
	defer f.Close()
	page := make([]byte, 4*os.Getpagesize()) // the kernel returns whole lines, and about one page of them
	n, err := f.Read(page)
	if err != nil && err != io.EOF {
		return false, err
	}
	of := (*Connection).identity
	listed := map[identity]Connection{}
	err = (&lister{owners: &owners{}}).each(page[:n], func(c *Connection) error {
		listed[of(c)] = *c
		return nil
	})
	if err != nil || len(listed) == 0 {
		return false, err
	}
	wanted, agreed := len(listed), 0
	enough := errors.New("found all")
	err = w.each(ctx, func(c *Connection) error {
		l, ok := listed[of(c)]
		if !ok {
			return nil
		}
		delete(listed, of(c))
		if c.Server == l.Server && c.State == l.State && max(c.Left, l.Left)-min(c.Left, l.Left) <= 10 {
			agreed++
		}
		if len(listed) == 0 {
			return enough
		}
		return nil
	})
	if err != nil && err != enough {
		return false, err
	}
	if 2*agreed <= wanted {
		return false, fmt.Errorf("a BPF program finds only %d of %d connections as %s lists them", agreed, wanted, listFile)
	}
	return true, nil
}

// run runs a program once, for the buckets with these numbers. It then calls result, which may be nil, and fills what that
// returns from the slots.
func (w *walk) run(program *ebpf.Program, c *cursor, buckets []uint32, result func() []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	head := unsafe.Slice((*byte)(unsafe.Pointer(c)), bucketsAt)
	if _, err := w.memory.WriteAt(head, 0); err != nil {
		return err
	}
	if len(buckets) > 0 {
		if _, err := w.memory.WriteAt(unsafe.Slice((*byte)(unsafe.Pointer(&buckets[0])), 4*len(buckets)), int64(bucketsAt)); err != nil {
			return err
		}
	}

	if _, err := program.Run(&ebpf.RunOptions{}); err != nil {
		return err
	}

	if _, err := w.memory.ReadAt(head, 0); err != nil || result == nil {
		return err
	}
	_, err := w.memory.ReadAt(result(), int64(slotsAt))
	return err
}

// read reads the entry in a slot. The result shares memory with the slot.
func (l *layout) read(to *Connection, slot []byte, now, second uint64) {
	short := func(at int) uint16 { return binary.NativeEndian.Uint16(slot[at:]) }
	word := func(at int) uint32 { return binary.NativeEndian.Uint32(slot[at:]) }
	long := func(at int) uint64 { return binary.NativeEndian.Uint64(slot[at:]) }
	address := func(family, addr, port int) netip.AddrPort {
		a := netip.AddrFrom4([4]byte(slot[addr:]))
		if short(family) == unix.AF_INET6 {
			a = netip.AddrFrom16([16]byte(slot[addr:]))
		}
		return netip.AddrPortFrom(a, binary.BigEndian.Uint16(slot[port:]))
	}
	sequence := func(at int) Sequence { return Sequence{word(at), word(at + 4), word(at + 8)} }

	*to = Connection{
		Protocol: uint8(short(l.protocol)),
		State:    short(l.state),
		Flags:    Flag(word(l.flags)) & (transmitted | OnePacket),
		Mark:     word(l.mark),
		Client:   address(l.family, l.client, l.clientPort),
		Virtual:  address(l.family, l.virtual, l.virtualPort),
		Server:   address(l.serverFamily, l.server, l.serverPort),
		Timeout:  uint32(long(l.timeout) / second),
		Unbound:  long(l.destination) == 0,
		Local:    Flag(word(l.flags))&copied == 0,
		Exact:    true,
		In:       sequence(l.in),
		Out:      sequence(l.out),
	}
	if left := long(l.expires) - now; int64(left) > 0 {
		to.Left = uint32(left / second)
	}
	if n := int(slot[l.dataLen]); long(l.data) != 0 {
		to.Engine, to.Data = "sip", slot[l.size:][:n] // Linux has no other engine
	}
}
