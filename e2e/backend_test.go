package e2e_test

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// backend is the program of a real server: an echo server on a TCP port of a host. It can fail in
// several ways.
type backend struct {
	netlab.Server
	lab      *lab
	ns, port string
}

// serve runs an echo server on TCP port 80 of a host.
func (l *lab) serve(ns string) *backend { return l.serveOn(ns, "80") }

func (l *lab) serveOn(ns, port string) *backend {
	l.t.Helper()
	b := &backend{Server: netlab.Server{Host: ns}, lab: l, ns: ns, port: port}
	b.start()
	l.t.Cleanup(b.kill)
	return b
}

func (b *backend) start() {
	b.lab.t.Helper()
	must(b.lab.t, b.Listen("tcp", ":"+b.port))
}

// kill ends the program: its host refuses connections.
func (b *backend) kill() { b.Close() }

// hang makes the program accept connections without responding.
func (b *backend) hang() { b.Hangs.Store(true) }

func (b *backend) wake() { b.Hangs.Store(false) }

// silence makes the host drop all packets.
func (b *backend) silence() {
	b.lab.t.Helper()
	b.lab.run("ip", "netns", "exec", b.ns, "nft", "table inet silent { chain input { type filter hook input priority 0; policy drop; }; }")
}

func (b *backend) speak() {
	b.lab.t.Helper()
	b.lab.run("ip", "netns", "exec", b.ns, "nft", "delete table inet silent")
}

// occupy listens at a TCP address of a host until the test ends.
func (l *lab) occupy(ns, address string) net.Listener {
	l.t.Helper()
	return netlab.Open(l.net(), ns, func() (net.Listener, error) { return net.Listen("tcp", address) })
}

// arrivals are the new connections to virtual addresses that reach a host, whether or not the host
// answers.
type arrivals struct {
	fd   int
	stop atomic.Bool
	done sync.WaitGroup

	mu   sync.Mutex
	list []arrival // in chronological order
}

type arrival struct {
	vip netip.Addr
	at  time.Time // by the kernel's clock
}

// watchArrivals records what reaches a host with the given address.
func (l *lab) watchArrivals(ns, address string) *arrivals {
	l.t.Helper()
	a := &arrivals{fd: l.net().PacketSocket(ns, "eth0", unix.SOCK_DGRAM, unix.ETH_P_IP)}
	if err := errors.Join(unix.SetsockoptInt(a.fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1),
		unix.SetsockoptTimeval(a.fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 50_000})); err != nil {
		l.t.Fatal(err)
	}
	directors := map[netip.Addr]bool{}
	for _, n := range l.nodes {
		directors[netip.MustParseAddr(n.address)] = true
	}
	a.done.Go(func() { a.receive(netip.MustParseAddr(address), directors) })
	l.t.Cleanup(func() {
		a.stop.Store(true)
		a.done.Wait()
		_ = unix.Close(a.fd)
	})
	return a
}

func (a *arrivals) receive(own netip.Addr, directors map[netip.Addr]bool) {
	type connection struct {
		from [6]byte // address and port
		seq  uint32
	}
	seen := map[connection]bool{}
	packet, control := make([]byte, 2048), make([]byte, 128)
	for !a.stop.Load() {
		n, size, _, _, err := unix.Recvmsg(a.fd, packet, control, 0)
		if err != nil || n < 20 {
			continue // timeout
		}
		tcp := packet[min(int(packet[0]&15)*4, n):n]
		const syn, ack = 2, 16
		if packet[9] != unix.IPPROTO_TCP || len(tcp) < 20 || tcp[13]&(syn|ack) != syn {
			continue
		}
		to := netip.AddrFrom4([4]byte(packet[16:20]))
		c := connection{[6]byte(append(packet[12:16:16], tcp[:2]...)), binary.BigEndian.Uint32(tcp[4:])}
		// A director that suspects a server tries it at the VIP, and may end that test after the server is out.
		isProbe := directors[netip.AddrFrom4([4]byte(packet[12:16]))]
		if to == own || isProbe || seen[c] { // a check, or a retransmission
			continue
		}
		seen[c] = true
		a.mu.Lock()
		a.list = append(a.list, arrival{to, timestamp(control[:size])})
		a.mu.Unlock()
	}
}

// timestamp returns the time at which the kernel received a packet.
func timestamp(control []byte) time.Time {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil || len(messages) != 1 || len(messages[0].Data) < 16 {
		return time.Now()
	}
	data := messages[0].Data
	return time.Unix(int64(binary.NativeEndian.Uint64(data)), int64(binary.NativeEndian.Uint64(data[8:])))
}

// between returns the times of the connections to vip that arrived between from and to.
func (a *arrivals) between(vip netip.Addr, from, to time.Time) (times []time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, one := range a.list {
		if one.vip == vip && one.at.After(from) && one.at.Before(to) {
			times = append(times, one.at)
		}
	}
	return times
}

// neglect returns the largest number of connections that others got between two connections of
// this host, for the time between from and to.
func neglect(of *arrivals, others []*arrivals, vip netip.Addr, from, to time.Time) (most int) {
	began := from
	for _, next := range append(of.between(vip, from, to), to) {
		passed := 0
		for _, o := range others {
			passed += len(o.between(vip, began, next))
		}
		most, began = max(most, passed), next
	}
	return most
}
