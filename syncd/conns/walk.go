package conns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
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
	second   uint64 // in jiffies

	mu      sync.Mutex // held while the program runs and its results are read
	program *ebpf.Program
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
		ValueSize: uint32(int(unsafe.Sizeof(cursor{})) + steps*l.stride()),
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
	return errors.Join(w.program.Close(), w.peek.Close(), w.slots.Close())
}

// each calls each for all entries in the network namespace of the calling thread.
func (w *walk) each(ctx context.Context, each func(*Connection) error) error {
	table, err := w.locate()
	if err != nil {
		return fmt.Errorf("find the kernel's connections: %w", err)
	} else if table == 0 {
		return nil
	}
	c := cursor{Table: table, Size: w.buckets}
	var entry Connection
	slots := make([]byte, steps*w.layout.stride())
	for done := false; !done; done = c.Bucket == c.Size {
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := w.next(&c, slots)
		if err != nil {
			return fmt.Errorf("walk through the kernel's connections: %w", err)
		}
		for i := range n {
			w.layout.read(&entry, slots[i*w.layout.stride():], c.Now, w.second)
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

// next fills slots with the entries of the next buckets, and returns how many there are.
func (w *walk) next(c *cursor, slots []byte) (int, error) {
	first := c.Bucket
	*c = cursor{Bucket: first, Table: c.Table, Size: c.Size}
	if err := w.run(w.program, c, slots); err != nil {
		return 0, err
	}
	if c.Node == 0 {
		return int(c.Filled), nil
	}
	// The next run begins with the last bucket again, because its entries may be gone by then.
	c.Bucket--
	if c.Bucket == first {
		return 0, fmt.Errorf("%w: a bucket has more than %d connections; set conn_tab_bits=20 for the ip_vs module", ErrTooLarge, steps-1)
	}
	return int(c.Whole), nil
}

// run runs a program once. If slots is not nil, it gets the filled ones.
func (w *walk) run(program *ebpf.Program, c *cursor, slots []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	head := make([]byte, unsafe.Sizeof(*c))
	_, err := binary.Encode(head, binary.NativeEndian, c)
	if err != nil {
		return err
	}
	if _, err := w.memory.WriteAt(head, 0); err != nil {
		return err
	}
	if _, err := program.Run(&ebpf.RunOptions{}); err != nil {
		return err
	}
	if _, err := w.memory.ReadAt(head, 0); err != nil {
		return err
	}
	if _, err := binary.Decode(head, binary.NativeEndian, c); err != nil || slots == nil {
		return err
	}
	_, err = w.memory.ReadAt(slots[:int(c.Filled)*w.layout.stride()], int64(len(head)))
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
