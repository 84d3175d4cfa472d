// Package tap samples the TCP connections that clients open to some addresses, and follows each until its first reply.
//
// It is a filter on a packet socket, so it can neither drop nor change a packet, ends with the process, and works beside
// either fence. It sees the packets before the firewall and IPVS do, and usually only those that arrive. What a client
// has got shows in what it acknowledges. Only the director's answers tell a reset from a wait, or a scan from a lost
// route, but they cost five times as much to watch, and with direct routing they take another way.
package tap

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/bpfload"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

// BusyRate is the number of packets at which a Tap stops counting them.
const BusyRate = 10_000

// A Tap is the program with its memory. It is for one goroutine.
type Tap struct {
	program         *ebpf.Program
	shared, entries *ebpf.Map
	mapped          []byte
	memory          *memory
	socket          *os.File // nil: it does not listen

	// indexes has the place of each watched port in memory.entries, and free those that were used before.
	indexes map[netip.AddrPort]uint32
	free    []uint32
	// zero is the time at which the program's clock showed 0.
	zero time.Time
	// answers is the last time during which they were watched.
	answers interval
	// kept has the indexes of the slots that have been reported as rule.Waiting.
	kept map[int]bool
}

// Load loads the program. Directors with the same seed give a client the same id.
func Load(seed uint64) (_ *Tap, err error) {
	bpfload.RaiseLimit()
	t := &Tap{indexes: map[netip.AddrPort]uint32{}, kept: map[int]bool{}, zero: kernelZero()}
	defer func() {
		if err != nil {
			t.Close()
			err = explain(err)
		}
	}()

	const size = unsafe.Sizeof(memory{})
	t.shared, err = ebpf.NewMap(&ebpf.MapSpec{
		Name: "ipvs_ha_sample", Type: ebpf.Array, KeySize: 4, ValueSize: uint32(size), MaxEntries: 1, Flags: unix.BPF_F_MMAPABLE,
	})
	if err != nil {
		return nil, err
	}
	if t.mapped, err = unix.Mmap(t.shared.FD(), 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
		return nil, err
	}
	t.memory = (*memory)(unsafe.Pointer(&t.mapped[0]))
	t.memory.spacing = [2]uint64{minSpacing, minSpacing}

	t.entries, err = ebpf.NewMap(&ebpf.MapSpec{
		Name: "ipvs_ha_ports", Type: ebpf.Hash, KeySize: uint32(unsafe.Sizeof(key{})), ValueSize: 4, MaxEntries: MaxEntries, Flags: unix.BPF_F_NO_PREALLOC,
	})
	if err != nil {
		return nil, err
	}

	instructions := assembler{t.shared, t.entries, seed}.program()
	t.program, err = ebpf.NewProgram(&ebpf.ProgramSpec{Name: "ipvs_ha_tap", Type: ebpf.SocketFilter, License: "Apache-2.0", Instructions: instructions})
	if err != nil {
		return nil, err
	}
	return t, nil
}

func explain(err error) error {
	if errors.Is(err, unix.EPERM) {
		return bpfload.Refusal("CAP_BPF", unix.CAP_BPF)
	}
	return fmt.Errorf("the kernel refuses the BPF program, which needs Linux 5.8: %w", err)
}

// kernelZero returns Tap.zero. In a time namespace, this process reads the monotonic clock with an offset.
func kernelZero() time.Time {
	var own unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &own) // every kernel has that clock
	zero := time.Now().Add(-time.Duration(own.Nano()))

	offsets, _ := os.ReadFile("/proc/self/timens_offsets") // missing without such namespaces
	for line := range strings.Lines(string(offsets)) {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "monotonic" {
			seconds, _ := strconv.ParseInt(f[1], 10, 64)
			nanoseconds, _ := strconv.ParseInt(f[2], 10, 64)
			zero = zero.Add(time.Duration(seconds)*time.Second + time.Duration(nanoseconds))
		}
	}
	return zero
}

// Close releases all that t holds.
func (t *Tap) Close() {
	t.Stop()
	if t.mapped != nil {
		_ = unix.Munmap(t.mapped)
	}
	_ = t.program.Close()
	_ = t.entries.Close()
	_ = t.shared.Close()
}

// Listen begins to look at the packets of all interfaces. Until Stop, a goroutine calls wake for the news after a Sleep.
func (t *Tap) Listen(wake func()) error {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("open a packet socket, which needs CAP_NET_RAW: %w", err)
	}

	err = errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ATTACH_BPF, t.program.FD()),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1),
	)
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: rawip.BigEndian(unix.ETH_P_ALL)})
	}
	if err != nil {
		unix.Close(fd)
		return fmt.Errorf("attach the BPF program to a packet socket: %w", err)
	}

	socket := os.NewFile(uintptr(fd), "tap")
	t.socket = socket
	t.Packets()
	go func() {
		for buffer := make([]byte, 1); ; wake() {
			if _, err := socket.Read(buffer); err != nil {
				return
			}
		}
	}()
	return nil
}

// WatchAnswers begins or ends to look at the packets that leave too. The Tap must listen.
func (t *Tap) WatchAnswers(watch bool) error {
	const open = time.Duration(math.MaxInt64)
	if watch == (t.answers.until == open) {
		return nil
	}

	ignore := 1
	if watch {
		ignore = 0
	}
	t.answers.until = min(t.answers.until, time.Since(t.zero))
	raw, err := t.socket.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) {
			err = unix.SetsockoptInt(int(fd), unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, ignore)
		})
	}
	if err != nil {
		return fmt.Errorf("set PACKET_IGNORE_OUTGOING on the packet socket: %w", err)
	}

	if watch {
		t.answers = interval{time.Since(t.zero), open}
	}
	return nil
}

// Listens reports whether t is between Listen and Stop.
func (t *Tap) Listens() bool { return t.socket != nil }

// Stop ends Listen. It drops the samples that are pending, because their answers would be missed.
func (t *Tap) Stop() {
	if t.socket == nil {
		return
	}
	_ = t.socket.Close()
	t.socket = nil
	t.answers = interval{}
	clear(t.kept)

	for i := range t.memory.slots {
		atomic.StoreUint32(&t.memory.slots[i].tag, 0)
	}
}

// Sleep asks for one call of wake: at the next sample, or when the count of packets is full. It reports false if one of
// these has happened already.
func (t *Tap) Sleep() bool {
	atomic.StoreUint32(&t.memory.asleep, 1)
	for i := range t.memory.slots {
		if atomic.LoadUint32(&t.memory.slots[i].tag) != 0 {
			return false
		}
	}
	return atomic.LoadUint32(&t.memory.packets) < BusyRate
}

// Packets returns how many have arrived since the last call, up to BusyRate.
func (t *Tap) Packets() int { return int(atomic.SwapUint32(&t.memory.packets, 0)) }

// Watch adds a port. The port 0 stands for all other ports of that address, which share one budget.
func (t *Tap) Watch(port netip.AddrPort) error {
	if _, watched := t.indexes[port]; watched {
		return nil
	}

	index := uint32(len(t.indexes))
	if len(t.free) > 0 {
		index = t.free[0]
	}
	if index >= MaxEntries {
		return fmt.Errorf("watch %s: %d ports are watched already", port, MaxEntries)
	}
	t.memory.entries[index] = entry{}
	if err := t.entries.Put(keyOf(port), index); err != nil {
		return fmt.Errorf("watch %s: %w", port, err)
	}

	t.indexes[port] = index
	t.free = t.free[min(1, len(t.free)):]
	return nil
}

// Unwatch removes a port.
func (t *Tap) Unwatch(port netip.AddrPort) {
	if index, watched := t.indexes[port]; watched {
		_ = t.entries.Delete(keyOf(port)) // it fails only for a missing key
		delete(t.indexes, port)
		t.free = append(t.free, index)
	}
}

func keyOf(port netip.AddrPort) key {
	return key{Address: port.Addr().As16(), Port: [2]byte{byte(port.Port() >> 8), byte(port.Port())}}
}

// Totals returns those of a port, and begins its counts anew.
func (t *Tap) Totals(port netip.AddrPort) rule.Totals {
	index, watched := t.indexes[port]
	if !watched {
		return rule.Totals{}
	}
	e := &t.memory.entries[index]
	return rule.Totals{
		Completed: t.timeOf(e.completed), Replied: t.timeOf(e.replied),
		NewlyCompleted: int(atomic.SwapUint32(&e.newlyCompleted, 0)), NewlyReplied: int(atomic.SwapUint32(&e.newlyReplied, 0)),
	}
}

func (t *Tap) timeOf(stamp time.Duration) time.Time {
	if stamp == 0 {
		return time.Time{}
	}
	return t.zero.Add(stamp)
}

// Know makes clients known that were served before, or by another director.
func (t *Tap) Know(clients []rule.Client) {
	for _, c := range clients {
		tag := uint32(c.ID)&^hadReplies | inUse
		if c.Standing == rule.HadReplies {
			tag |= hadReplies
		}
		index := c.ID >> (64 - tagShift - clientBits) % (1 << clientBits)
		t.memory.clients[index].tag = tag
	}
}
