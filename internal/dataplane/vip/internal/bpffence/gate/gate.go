// Package gate holds the two BPF programs of the fence, and their maps. The programs compare the time
// since boot with a deadline in shared memory, so a permit is one store, and ends on time without this process.
// Package clsact attaches them. They keep their maps, and so keep working after Close.
package gate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/bpfload"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// maxEntries bounds each map. The kernel allocates 16 bytes for each possible entry in advance.
const maxEntries = 1 << 16

// A Gate is a pair of programs. SetLinks, Permit and Shut may run at the same time as the other methods; apart from that, a Gate
// is for one goroutine.
type Gate struct {
	Ingress, Egress *ebpf.Program

	memory    []byte
	storing   sync.Mutex // of the permits and used; never held while something waits
	used      slot.Set   // at least the slots in vips
	deadlines *deadlines // in memory
	array     *ebpf.Map  // of the deadlines
	vips      table[[16]byte, uint32]
	senders   table[[8]byte, uint64] // by hardware address
	links     table[uint32, Link]    // by interface index
	sources   table[uint32, [16]byte]
}

// deadlines are nanoseconds of CLOCK_BOOTTIME.
type deadlines struct {
	all       atomic.Int64 // the earliest permit of the used slots, so that the owner of every VIP reads no packet
	permit    [slotBits + 1]atomic.Int64
	receiving [slotBits + 1]atomic.Int64 // of the packets that the former owner relays
}

// A Kind says where the packets of an interface come from.
type Kind uint16

// The kinds of interfaces.
const (
	Other Kind = iota
	Ethernet
	Loopback
	Tunnel // its packets were encapsulated for this host
)

// A Link is what the programs know about an interface.
type Link struct {
	Kind Kind
	MAC  [6]byte
}

// The bits in the values of vips.
const (
	slotBits = 1<<6 - 1
	served   = 1 << 6 // this host is a real server for the VIP
)

// The bits in the values of senders.
const (
	director = 1 // the sender forwards packets to the real server
	former   = 2 // shifted left by a slot: the sender relays its packets in a planned move
)

// A VIP is what the programs know about an address.
type VIP struct {
	Slot   slot.ID
	Served bool // this host is a real server for it
}

// Labels are what a Gate puts on the packets that it admits for a real server on this host.
type Labels struct{ Mark, Priority uint32 }

// Load returns a shut Gate that covers no address. It needs Linux 5.8, CAP_BPF and CAP_NET_ADMIN.
func Load(admitted Labels) (_ *Gate, err error) {
	if err := checkClock(); err != nil {
		return nil, err
	}
	bpfload.RaiseLimit()
	g := &Gate{}
	defer func() {
		if err != nil {
			g.Close()
		}
	}()
	g.array, err = ebpf.NewMap(&ebpf.MapSpec{
		Name: "ipvs_ha_until", Type: ebpf.Array, KeySize: 4, ValueSize: uint32(unsafe.Sizeof(deadlines{})), MaxEntries: 1, Flags: unix.BPF_F_MMAPABLE,
	})
	if err != nil {
		return nil, explain(err)
	}
	if g.memory, err = unix.Mmap(g.array.FD(), 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
		return nil, fmt.Errorf("map the deadline into memory: %w", err)
	}
	g.deadlines = (*deadlines)(unsafe.Pointer(&g.memory[0]))
	if err := errors.Join(g.vips.create("vips"), g.senders.create("senders"), g.links.create("links"), g.sources.create("sources")); err != nil {
		return nil, explain(err)
	}
	if g.Ingress, err = load("ipvs_ha_in", g.ingress(admitted)); err != nil {
		return nil, explain(err)
	}
	if g.Egress, err = load("ipvs_ha_out", g.egress()); err != nil {
		return nil, explain(err)
	}
	return g, nil
}

func load(name string, code asm.Instructions) (*ebpf.Program, error) {
	// The kernel offers its route lookup only to programs that are compatible with the GPL.
	return ebpf.NewProgram(&ebpf.ProgramSpec{Name: name, Type: ebpf.SchedCLS, License: "GPL", Instructions: code})
}

func explain(err error) error {
	if errors.Is(err, unix.EPERM) {
		return bpfload.Refusal("CAP_BPF and CAP_NET_ADMIN", unix.CAP_BPF, unix.CAP_NET_ADMIN)
	}
	return fmt.Errorf("the kernel refuses the BPF program, which needs Linux 5.8: %w", err)
}

// checkClock refuses a time namespace, in which this process and the programs would read different clocks.
func checkClock() error {
	offsets, _ := os.ReadFile("/proc/self/timens_offsets") // missing without such namespaces
	for line := range strings.Lines(string(offsets)) {
		if f := strings.Fields(line); len(f) == 3 && (f[1] != "0" || f[2] != "0") {
			return errors.New("the agent runs in a time namespace, whose clock differs from the kernel's")
		}
	}
	return nil
}

// Close releases what this process holds.
func (g *Gate) Close() {
	if g.memory != nil {
		_ = unix.Munmap(g.memory)
		g.memory, g.deadlines = nil, nil
	}
	_, _ = g.Ingress.Close(), g.Egress.Close()
	for _, m := range []*ebpf.Map{g.array, g.vips.m, g.senders.m, g.links.m, g.sources.m} {
		_ = m.Close()
	}
}

// Permit lets the packets of a slot pass until end, and for at most d from now.
func (g *Gate) Permit(id slot.ID, end time.Time, d time.Duration) {
	if id >= slot.Count {
		return
	}
	now := boottime.Slewed() // read first, so that a delay shortens the permit
	// Only the wall clock counts a suspend, and only the monotonic clock cannot be set back.
	until := int64(now + min(d, time.Until(end), time.Until(end.Round(0))))
	g.store(func() { g.deadlines.permit[id].Store(until) })
}

// Shut ends the permits of some slots, and admits no relayed packets for them.
func (g *Gate) Shut(ids slot.Set) {
	g.store(func() {
		for id := range ids.All() {
			g.deadlines.permit[id].Store(0)
			g.deadlines.receiving[id].Store(0)
		}
	})
}

// store calls change, and then updates the deadline for all packets. Without the lock, a caller could store one that it
// had computed before another caller shut a slot.
func (g *Gate) store(change func()) {
	g.storing.Lock()
	defer g.storing.Unlock()
	change()
	all := int64(math.MaxInt64)
	for id := range cmp.Or(g.used, slot.Of(slot.Default)).All() {
		all = min(all, g.deadlines.permit[id].Load())
	}
	g.deadlines.all.Store(all)
}

// Cover sets the VIPs.
func (g *Gate) Cover(vips map[netip.Addr]VIP) error {
	if len(vips) > maxEntries {
		return fmt.Errorf("%d VIPs are more than the BPF fence's limit of %d", len(vips), maxEntries)
	}
	var used slot.Set
	want := make(map[[16]byte]uint32, len(vips))
	for a, v := range vips {
		id := min(v.Slot, slot.Waiting)
		used, want[a.As16()] = used.With(id, true), uint32(id)
		if v.Served {
			want[a.As16()] |= served
		}
	}
	g.store(func() { g.used |= used }) // the map has both the old and the new slots for a while
	if err := g.vips.set(want); err != nil {
		return err
	}
	g.store(func() { g.used = used })
	return nil
}

// Admit sets the directors whose packets reach the real server on this host.
func (g *Gate) Admit(directors [][6]byte) error { return g.setSenders(director, directors) }

// Receive admits the packets that the former owner of a slot relays, for the duration d. Until then, this host asks for
// its IPv6 neighbours from the addresses in linkLocal, by interface index.
func (g *Gate) Receive(id slot.ID, from [][6]byte, linkLocal map[int]netip.Addr, d time.Duration) error {
	if id >= slot.Count {
		return errors.New("their addresses are changing groups")
	}
	end := boottime.Slewed() + d
	sources := map[uint32][16]byte{}
	for index, a := range linkLocal {
		sources[uint32(index)] = a.As16()
	}
	if err := errors.Join(g.setSenders(former<<id, from), g.sources.set(sources)); err != nil {
		return err
	}
	g.deadlines.receiving[id].Store(int64(end))
	return nil
}

// setSenders gives the bit to exactly these senders.
func (g *Gate) setSenders(bit uint64, macs [][6]byte) error {
	want := map[[8]byte]uint64{}
	for key, bits := range g.senders.has {
		if bits&^bit != 0 {
			want[key] = bits &^ bit
		}
	}
	for _, mac := range macs {
		var key [8]byte
		copy(key[:], mac[:])
		want[key] |= bit
	}
	return g.senders.set(want)
}

// SetLinks describes the interfaces, by index.
func (g *Gate) SetLinks(links map[uint32]Link) error { return g.links.set(links) }

// A table is a hash map in the kernel, and a copy of its content.
type table[K, V comparable] struct {
	m   *ebpf.Map
	has map[K]V
}

func (t *table[K, V]) create(name string) (err error) {
	var key K
	var value V
	t.has = map[K]V{}
	t.m, err = ebpf.NewMap(&ebpf.MapSpec{
		Name: "ipvs_ha_" + name, Type: ebpf.Hash, Flags: unix.BPF_F_NO_PREALLOC, MaxEntries: maxEntries,
		KeySize: uint32(unsafe.Sizeof(key)), ValueSize: uint32(unsafe.Sizeof(value)),
	})
	return err
}

// set writes the differences from want.
func (t *table[K, V]) set(want map[K]V) error {
	for key := range maps.Keys(t.has) {
		if _, wanted := want[key]; !wanted {
			if err := t.m.Delete(key); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
				return err
			}
			delete(t.has, key)
		}
	}
	for key, value := range want {
		if old, there := t.has[key]; !there || old != value {
			if err := t.m.Put(key, value); err != nil {
				return err
			}
			t.has[key] = value
		}
	}
	return nil
}
