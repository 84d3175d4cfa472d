package e2e_test

import (
	"encoding/binary"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

const (
	burstSize = 64 // frames, one of each flow
	bursts    = 30 // the cheapest one counts, because timer interrupts hit some
)

// sender puts frames on the far end of a director's veth. The kernel then receives and forwards each one within
// the sender's system call, so with PACE=0 the nanoseconds of that call are the instructions of the whole path.
type sender struct {
	director *node
	socket   int
	to       net.HardwareAddr
}

func (l *lab) newSender(director *node) *sender {
	l.t.Helper()
	s := &sender{director: director, to: l.net().MAC(director.ns, "eth0")}
	s.socket = l.net().PacketSocket(l.net().Switch(), director.ns, unix.SOCK_RAW, 0) // it receives nothing, and so adds nothing to the path
	l.t.Cleanup(func() { _ = unix.Close(s.socket) })
	// The sender's share must not grow when the director switches on traffic control.
	must(l.t, unix.SetsockoptInt(s.socket, unix.SOL_PACKET, unix.PACKET_QDISC_BYPASS, 1))
	return s
}

// forwarded is like cheapest, but fails unless every frame has left the director: a dropped one is cheap.
func (s *sender) forwarded(b *testing.B, c packetCase) float64 {
	sent := func() (packets uint64) {
		s.director.lab.net().Change(s.director.ns, "out", func(link netlink.Link) error {
			packets = link.Attrs().Statistics.TxPackets
			return nil
		})
		return packets
	}
	before := sent()
	cost := s.cheapest(b, c)
	if got := sent() - before; got != bursts*burstSize {
		s.director.lab.logs()
		b.Fatalf("the director has forwarded %d packets, want %d", got, bursts*burstSize)
	}
	return cost
}

// cheapest sends bursts, and returns the nanoseconds for each frame of the quickest one.
func (s *sender) cheapest(b *testing.B, c packetCase) float64 {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	schedule := func(attr unix.SchedAttr) {
		must(b, unix.SchedSetAttr(0, &attr, 0))
	}
	schedule(unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 1, Flags: unix.SCHED_FLAG_RESET_ON_FORK}) // no process interrupts a burst
	defer schedule(unix.SchedAttr{Policy: unix.SCHED_NORMAL})

	statistics, err := os.Open("/proc/net/softnet_stat")
	must(b, err)
	defer statistics.Close()
	// received returns how many frames the only processor has taken from its queue.
	received := func() uint32 {
		var text [8]byte
		if _, err := statistics.ReadAt(text[:], 0); err != nil {
			b.Fatal(err)
		}
		count, err := strconv.ParseUint(string(text[:]), 16, 32)
		if err != nil {
			b.Fatal(err)
		}
		return uint32(count)
	}

	var times []time.Duration
	for burst := range bursts {
		var vectors [burstSize]unix.Iovec
		var messages [burstSize]struct { // struct mmsghdr
			unix.Msghdr
			_ uint32
		}
		for i := range messages {
			port := 1024 + i
			if c.opens {
				port += burst * burstSize
			}
			frame := s.frame(c, uint16(port))
			vectors[i].Base = &frame[0]
			vectors[i].SetLen(len(frame))
			messages[i].Iov, messages[i].Iovlen = &vectors[i], 1
		}
		before := received()
		began := time.Now()
		n, _, errno := unix.RawSyscall6(unix.SYS_SENDMMSG, uintptr(s.socket), uintptr(unsafe.Pointer(&messages)), burstSize, 0, 0, 0)
		took := time.Since(began)
		// While ksoftirqd is awake, the kernel may leave frames to it. Such a burst would seem cheap.
		if received()-before == burstSize {
			times = append(times, took)
		}
		if n != burstSize {
			b.Fatalf("sendmmsg has sent %d of %d frames: %v", int(n), burstSize, errno)
		}
		time.Sleep(20 * time.Millisecond) // the turn of ksoftirqd, and of the agents, which handle each new translation
	}
	if len(times) < bursts/2 {
		b.Fatalf("the kernel has received only %d of %d bursts within the system call", len(times), bursts)
	}
	return float64(slices.Min(times)) / burstSize
}

// frame returns a frame from this port of a client. Those of TCP and UDP are equally long, and so cost the sender the same.
func (s *sender) frame(c packetCase, port uint16) []byte {
	const length = 28 // of the IP payload
	payload := make([]byte, length)
	binary.BigEndian.PutUint16(payload, port)
	binary.BigEndian.PutUint16(payload[2:], c.port)
	protocol, sumAt := byte(unix.IPPROTO_UDP), 6
	if c.opens {
		protocol, sumAt = unix.IPPROTO_TCP, 16
		copy(payload[12:], []byte{length / 4 << 4, 0x02, 0xff, 0xff}) // header length, SYN, window
		copy(payload[20:], []byte{2, 4, 0x05, 0xb4, 1, 1, 4, 2})      // MSS 1460, SACK
	} else {
		payload[5] = length
	}
	addresses := append([]byte{10, 9, 0, 50}, packetVIP.AsSlice()...)
	binary.BigEndian.PutUint16(payload[sumAt:], netlab.Checksum(slices.Concat(addresses, []byte{0, protocol, 0, length}, payload)))
	ip := append([]byte{0x45, 0, 0, 20 + length, 0, 0, 0x40, 0, 64, protocol, 0, 0}, addresses...)
	binary.BigEndian.PutUint16(ip[10:], netlab.Checksum(ip))
	return slices.Concat([]byte(s.to), []byte{2, 0, 0, 0, 0, 50, 0x08, 0x00}, ip, payload)
}
