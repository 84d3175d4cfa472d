package vip

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// patience is how long a test waits for an expected event. The kernel may run in an emulator that
// is many times slower than a real machine.
const patience = 20 * time.Second

// port is where the director receives datagrams.
const port = 7777

// bench is a director with a keeper and a client, each in its own network namespace, joined by a
// veth pair.
type bench struct {
	t        *testing.T
	director string
	client   string
	mac      net.HardwareAddr // of the director
	probe    *packet.Conn     // the client's end of the wire
	socket   *net.UDPConn     // of the director, for any address
	probes   uint16           // the number of the last packet of accepts
	dir      string
	wrap     func(packetFence) packetFence // wraps the fence of the next keeper; may be nil
	k        *Keeper
	stop     func()
}

var benches atomic.Int32

// nextBench returns a number for the names of a test's namespaces.
func nextBench(t *testing.T) int32 {
	t.Helper()
	testenv.Need(t, testenv.Netns)
	return benches.Add(1)
}

// newBench creates the director with addresses 10.9.0.11 and 2001:db8::11, and the client with
// 10.9.0.200 and 2001:db8::200.
func newBench(t *testing.T) *bench {
	t.Helper()
	number := nextBench(t)
	b := &bench{t: t, director: fmt.Sprintf("d%d", number), client: fmt.Sprintf("c%d", number), dir: t.TempDir()}
	for _, ns := range []string{b.director, b.client} {
		b.run("ip", "netns", "add", ns)
		t.Cleanup(func() { _ = exec.Command("ip", "netns", "del", ns).Run() })
		b.in(ns, "ip link set lo up")
	}
	b.run("ip", "link", "add", "eth0", "netns", b.director, "type", "veth", "peer", "name", "eth0", "netns", b.client)
	for ns, last := range map[string]string{b.director: "11", b.client: "200"} {
		b.in(ns, "ip link set eth0 up; ip addr add 10.9.0."+last+"/24 dev eth0; ip addr add 2001:db8::"+last+"/64 dev eth0 nodad")
	}
	b.awaitLinks(b.director, b.client)
	b.mac = b.macOf(b.director)
	here := b.macOf(b.client)
	b.inside(b.client, func() error {
		i, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		i.HardwareAddr = here
		b.probe, err = packet.Listen(i, packet.Raw, unix.ETH_P_ALL, nil)
		return err
	})
	t.Cleanup(func() { _ = b.probe.Close() })
	b.inside(b.director, func() (err error) {
		b.socket, err = net.ListenUDP("udp", &net.UDPAddr{Port: port})
		return err
	})
	t.Cleanup(func() { _ = b.socket.Close() })
	b.stop = func() {}
	return b
}

// awaitLinks waits until all interfaces are in operation. The kernel notices a new carrier up to a second
// late. Until then a keeper announces nothing, and IPv6 has no link-local address.
func (b *bench) awaitLinks(namespaces ...string) {
	b.t.Helper()
	for _, ns := range namespaces {
		b.await("links of "+ns, func() error {
			for line := range strings.Lines(b.run("ip", "-n", ns, "-brief", "addr")) {
				if !strings.HasPrefix(line, "lo ") && !strings.Contains(line, "@NONE") && !strings.Contains(line, " fe80:") {
					return errors.New(line)
				}
			}
			return nil
		})
	}
}

// keep starts a keeper that runs until the test ends.
func (b *bench) keep(c Config) *Keeper {
	b.t.Helper()
	c.DataDir = b.dir
	k, err := New(c)
	if err != nil {
		b.t.Fatal(err)
	}
	connect, wrap := k.open, b.wrap
	k.open = func(h neighbor.OnAnnouncement) (backend, error) {
		p, err := connect(h)
		if p.choice = (choiceIn{p.choice, b.director}); wrap != nil {
			p.fence = wrap(p.fence)
		}
		return p, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- inNamespace(b.director, func() error { return k.Run(ctx) }) }()
	b.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			b.t.Errorf("the keeper ended: %v", err)
		}
	})
	b.t.Cleanup(b.stop)
	b.k = k
	return k
}

// standby makes the director a standby for all and waits until it is able to own them.
func (b *bench) standby(all ...Address) {
	b.t.Helper()
	b.k.Set(all, 0)
	b.status("standby", func(s Status) bool { return s.Fence == FenceShut && s.ErrorCount == 0 && s.HeldCount == 0 })
}

// own makes the director the owner for d and waits until it is.
func (b *bench) own(d time.Duration, all ...Address) {
	b.t.Helper()
	b.k.Set(all, boottime.Now()+d)
	b.status("owner", func(s Status) bool { return s.Owner && s.HeldCount == len(all) })
	for _, a := range slices.Backward(all) {
		if a.Addr().Is6() {
			b.awaitDelivered(a)
			return
		}
	}
}

// awaitDelivered waits until the director's kernel has begun to use a new IPv6 address.
func (b *bench) awaitDelivered(a Address) {
	b.t.Helper()
	b.await(a.String(), func() (err error) {
		b.network(func(n rtnetlink, h host.Snapshot) error {
			if !n.Delivers(a.Addr(), h.Named(a.Interface).Index) {
				err = errNotDelivered
			}
			return nil
		})
		return err
	})
}

// status waits until the keeper's status satisfies want.
func (b *bench) status(what string, want func(Status) bool) {
	b.t.Helper()
	deadline := time.After(patience)
	for {
		changed := b.k.Changed()
		s := b.k.Status()
		if want(s) {
			return
		}
		select {
		case <-changed:
		case <-deadline:
			b.t.Fatalf("%s: %+v", what, s)
		}
	}
}

// await calls check until it returns nil.
func (b *bench) await(what string, check func() error) {
	b.t.Helper()
	deadline := time.Now().Add(patience)
	for {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			b.t.Fatalf("%s: %v", what, err)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func (b *bench) run(name string, args ...string) string {
	b.t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		b.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// in runs a shell command in a namespace.
func (b *bench) in(ns, command string) string {
	b.t.Helper()
	return b.run("ip", "netns", "exec", ns, "sh", "-ec", command)
}

// inside calls do on a thread in a namespace.
func (b *bench) inside(ns string, do func() error) {
	b.t.Helper()
	if err := inNamespace(ns, do); err != nil {
		b.t.Fatal(err)
	}
}

func inNamespace(ns string, do func() error) error {
	done := make(chan error, 1)
	go func() {
		defer close(done)      // do may end the goroutine by failing the test
		runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
		there, err := netns.GetFromName(ns)
		if err == nil {
			err = netns.Set(there)
			_ = there.Close()
		}
		if err == nil {
			err = do()
		}
		done <- err
	}()
	return <-done
}

// choiceIn keeps the upkeep of a fence in its namespace, whichever thread runs it.
type choiceIn struct {
	fenceChoice
	ns string
}

func (c choiceIn) upkeep(uplinks []int) func() error {
	do := c.fenceChoice.upkeep(uplinks)
	if do == nil {
		return nil
	}
	return func() error { return inNamespace(c.ns, do) }
}

// network calls do with access to the director's interfaces and a scan of them.
func (b *bench) network(do func(n rtnetlink, h host.Snapshot) error) {
	b.t.Helper()
	b.inside(b.director, func() error {
		n, err := openNetwork()
		if err != nil {
			return err
		}
		defer n.Close()
		h, err := n.Read()
		if err != nil {
			return err
		}
		return do(n, h)
	})
}

// hints returns a channel that receives the notifications of a subscription on the director.
func (b *bench) hints(i host.Interest) <-chan struct{} {
	b.t.Helper()
	var e host.Subscription
	b.inside(b.director, func() (err error) {
		e, err = host.Subscribe(i)
		return err
	})
	heard := make(chan struct{}, 1000)
	done := make(chan struct{})
	go func() { defer close(done); e.Run(b.t.Context(), func() { heard <- struct{}{} }) }()
	b.t.Cleanup(func() { e.Close(); <-done })
	return heard
}

func (b *bench) macOf(ns string) net.HardwareAddr {
	b.t.Helper()
	fields := strings.Fields(b.in(ns, "ip -o link show eth0"))
	for i, f := range fields {
		if f == "link/ether" {
			mac, err := net.ParseMAC(fields[i+1])
			if err != nil {
				b.t.Fatal(err)
			}
			return mac
		}
	}
	b.t.Fatalf("no MAC address in %v", fields)
	return nil
}

// from returns the address of the client in the family of to.
func (b *bench) from(to netip.Addr) netip.Addr {
	if to.Is4() {
		return netip.MustParseAddr("10.9.0.200")
	}
	return netip.MustParseAddr("2001:db8::200")
}

// send sends a datagram directly to the director's MAC address, without ARP.
func (b *bench) send(to netip.Addr, number uint16) {
	b.t.Helper()
	from, here := b.from(to), b.macOfProbe()
	udp := []byte{0x30, 0x39, port >> 8, port & 0xff, 0, 10, 0, 0, byte(number >> 8), byte(number)}
	var f []byte
	if to.Is4() { // without a UDP checksum
		f = rawip.Frame(b.mac, here, unix.ETH_P_IP, nil)
		header := []byte{0x45, 0, 0, byte(20 + len(udp)), 0, 0, 0, 0, 64, unix.IPPROTO_UDP, 0, 0}
		header = append(append(header, from.AsSlice()...), to.AsSlice()...)
		binary.BigEndian.PutUint16(header[10:], checksum(header))
		f = append(f, header...)
	} else {
		pseudo := append(append(from.AsSlice(), to.AsSlice()...), 0, 0, 0, byte(len(udp)), 0, 0, 0, unix.IPPROTO_UDP)
		binary.BigEndian.PutUint16(udp[6:], checksum(append(pseudo, udp...)))
		f = rawip.Frame(b.mac, here, unix.ETH_P_IPV6, nil)
		f = append(f, 6<<4, 0, 0, 0, 0, byte(len(udp)), unix.IPPROTO_UDP, 64)
		f = append(append(f, from.AsSlice()...), to.AsSlice()...)
	}
	b.put(append(f, udp...), b.mac)
}

func (b *bench) put(frame []byte, to net.HardwareAddr) {
	b.t.Helper()
	if _, err := b.probe.WriteTo(frame, &packet.Addr{HardwareAddr: to}); err != nil {
		b.t.Fatal(err)
	}
}

func (b *bench) macOfProbe() net.HardwareAddr {
	return b.probe.LocalAddr().(*packet.Addr).HardwareAddr
}

// checksum returns the Internet checksum of an even number of bytes.
func checksum(data []byte) uint16 {
	var sum uint32
	for ; len(data) > 1; data = data[2:] {
		sum += uint32(binary.BigEndian.Uint16(data))
	}
	for sum>>16 != 0 {
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}

// hear reads frames from the director for d, or until match returns true.
func (b *bench) hear(d time.Duration, match func(frame []byte) bool) bool {
	b.t.Helper()
	buffer := make([]byte, 2048)
	deadline := time.Now().Add(d)
	for {
		if err := b.probe.SetReadDeadline(deadline); err != nil {
			b.t.Fatal(err)
		}
		n, _, err := b.probe.ReadFrom(buffer)
		if err != nil {
			return false
		}
		if f := buffer[:n]; n >= rawip.EtherSize && bytes.Equal(f[6:12], b.mac) && match(f) {
			return true
		}
	}
}

// accepts reports whether a packet to a reaches a socket on the director. It does not wait for a
// reply, which the fence would drop by other rules.
func (b *bench) accepts(a netip.Addr) bool {
	b.t.Helper()
	return b.acceptsWithin(a, 500*time.Millisecond)
}

func (b *bench) acceptsWithin(a netip.Addr, d time.Duration) bool {
	b.t.Helper()
	b.probes++
	b.send(a, b.probes)
	if err := b.socket.SetReadDeadline(time.Now().Add(d)); err != nil {
		b.t.Fatal(err)
	}
	buffer := make([]byte, 64)
	for {
		n, err := b.socket.Read(buffer)
		if err != nil {
			return false
		}
		if n == 2 && binary.BigEndian.Uint16(buffer) == b.probes {
			return true
		}
	}
}

// awaitAccepted sends packets until the director accepts one to a.
func (b *bench) awaitAccepted(a netip.Addr) {
	b.t.Helper()
	b.await("packet to "+a.String(), func() error {
		if !b.accepts(a) {
			return errors.New("it is not accepted")
		}
		return nil
	})
}

// awaitResolved sends requests until the director resolves a.
func (b *bench) awaitResolved(a netip.Addr) {
	b.t.Helper()
	b.await("who has "+a.String(), func() error {
		if !b.resolves(a) {
			return errors.New("no answer")
		}
		return nil
	})
}

// resolves reports whether the director resolves a.
func (b *bench) resolves(a netip.Addr) bool {
	b.t.Helper()
	here, from := b.macOfProbe(), b.from(a)
	if a.Is4() {
		f := rawip.Frame(rawip.Broadcast[:], here, unix.ETH_P_ARP, nil)
		f = append(append(append(f, 0, 1, 8, 0, 6, 4, 0, 1), here...), from.AsSlice()...)
		b.put(append(append(f, make([]byte, 6)...), a.AsSlice()...), rawip.Broadcast[:])
	} else {
		raw := a.As16()
		group := netip.AddrFrom16([16]byte{0: 0xff, 1: 2, 11: 1, 12: 0xff, 13: raw[13], 14: raw[14], 15: raw[15]})
		to := net.HardwareAddr{0x33, 0x33, 0xff, raw[13], raw[14], raw[15]}
		icmp := append(append([]byte{135, 0, 0, 0, 0, 0, 0, 0}, a.AsSlice()...), append([]byte{1, 1}, here...)...)
		binary.BigEndian.PutUint16(icmp[2:], checksum(slices.Concat(from.AsSlice(), group.AsSlice(), []byte{0, byte(len(icmp)), 0, unix.IPPROTO_ICMPV6}, icmp)))
		f := rawip.Frame(to, here, unix.ETH_P_IPV6, nil)
		f = append(f, 6<<4, 0, 0, 0, 0, byte(len(icmp)), unix.IPPROTO_ICMPV6, rawip.NeighbourHops)
		b.put(append(append(append(f, from.AsSlice()...), group.AsSlice()...), icmp...), to)
	}
	return b.hear(500*time.Millisecond, func(f []byte) bool {
		addr, _, ok := rawip.ParseAnnouncement(f)
		toUs := bytes.Equal(f[:6], here) // announcements are broadcast
		return ok && addr == a && toUs
	})
}

// processed returns the number of packets that IPVS on the director has seen. It adds the counters
// of all CPUs, because the kernel updates the total only every 2 s.
func (b *bench) processed() uint64 {
	b.t.Helper()
	var sum uint64
	for line := range strings.Lines(b.in(b.director, "cat /proc/net/ip_vs_stats_percpu")) {
		f := strings.Fields(line) // CPU, connections, packets and more, in hexadecimal
		if len(f) < 6 || f[0] == "~" {
			continue
		}
		if _, err := strconv.ParseUint(f[0], 16, 64); err != nil {
			continue // a header line
		}
		n, err := strconv.ParseUint(f[2], 16, 64)
		if err != nil {
			b.t.Fatal(err)
		}
		sum += n
	}
	return sum
}
