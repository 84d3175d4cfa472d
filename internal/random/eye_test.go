package random

import (
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// eye finds out all the time which directors accept packets to some VIPs. It pings each at its hardware address, so
// that ARP hides none of them.
type eye struct {
	fd, device int

	mu       sync.Mutex
	hosts    []*host
	vips     []string
	sequence uint16
	excused  bool               // a pair may have two owners
	overlap  string             // the first time that there were two owners without an excuse
	history  map[string][]*host // the successive single owners of each VIP
}

var ipOnWire = binary.NativeEndian.Uint16([]byte{8, 0})

func (r *run) openEye() {
	e := &eye{device: r.link(r.client, "eth0").Attrs().Index, vips: []string{mainVIP}, history: map[string][]*host{}}
	r.must(r.client.enter(func() (err error) {
		e.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, int(ipOnWire))
		return err
	}))
	r.t.Cleanup(func() { unix.Close(e.fd) })
	r.eye = e
	r.every(50*time.Millisecond, func() {
		for _, vip := range e.watched() {
			e.owners(vip)
		}
	})
}

func (e *eye) add(vips ...string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.vips = append(e.vips, vips...)
}

func (e *eye) watched() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.vips
}

func (e *eye) watch(h *host) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !slices.Contains(e.hosts, h) {
		e.hosts = append(e.hosts, h)
	}
}

func (e *eye) excuse(excused bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.excused = excused
}

// seen returns the successive owners of a VIP, and a description of two at once, if there were any.
func (e *eye) seen(vip string) (history []*host, overlap string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.history[vip], e.overlap
}

// owners returns the directors that answer now.
func (e *eye) owners(vip string) []*host {
	e.mu.Lock()
	defer e.mu.Unlock()
	owners, history := e.ping(vip, e.hosts...), e.history[vip]
	switch {
	case len(owners) == 1 && (len(history) == 0 || history[len(history)-1] != owners[0]):
		e.history[vip] = append(history, owners[0])
	case len(owners) > 1 && !e.excused && e.overlap == "" && e.alternate(vip, owners[0], owners[1]):
		e.overlap = fmt.Sprintf("%v of %s at %s", owners, vip, time.Now().Format(clock))
	}
	return owners
}

// alternate reports whether a and b answer in turn, each after the other's answer. Moves cannot explain that, however
// long this process is held up: it would take five, each between two particular requests.
func (e *eye) alternate(vip string, a, b *host) bool {
	for _, h := range []*host{a, b, a, b, a, b} {
		if len(e.ping(vip, h)) == 0 {
			return false
		}
	}
	return true
}

// ping returns the hosts that answer a request to themselves. An answer to a relayed request does not count.
func (e *eye) ping(vip string, hosts ...*host) (answered []*host) {
	e.sequence++
	for _, h := range hosts {
		to := &unix.SockaddrLinklayer{Protocol: ipOnWire, Ifindex: e.device, Halen: 6}
		copy(to.Addr[:], frontMAC(h.number))
		_ = unix.Sendto(e.fd, echoRequest(vip, uint16(h.number), e.sequence), 0, to) // a lost request is a missing answer
	}
	time.Sleep(2 * time.Millisecond) // the kernel usually answers before Sendto returns
	packet := make([]byte, 64)
	for {
		n, sender, err := unix.Recvfrom(e.fd, packet, 0)
		if err != nil {
			return answered
		}
		if n < 28 || packet[9] != unix.IPPROTO_ICMP || packet[20] != 0 || binary.BigEndian.Uint16(packet[26:]) != e.sequence {
			continue
		}
		for _, h := range hosts {
			if int(packet[25]) == h.number && int(sender.(*unix.SockaddrLinklayer).Addr[5]) == h.number {
				answered = append(answered, h)
			}
		}
	}
}

func echoRequest(vip string, id, sequence uint16) []byte {
	ip := []byte{0x45, 0, 0, 28, 0, 0, 0, 0, 64, unix.IPPROTO_ICMP, 0, 0}
	ip = slices.Concat(ip, net.ParseIP(frontAddress(clientNumber)).To4(), net.ParseIP(vip).To4())
	icmp := []byte{8, 0, 0, 0, byte(id >> 8), byte(id), byte(sequence >> 8), byte(sequence)}
	binary.BigEndian.PutUint16(ip[10:], checksum(ip))
	binary.BigEndian.PutUint16(icmp[2:], checksum(icmp))
	return append(ip, icmp...)
}

func checksum(b []byte) uint16 {
	sum := 0
	for word := range slices.Chunk(b, 2) {
		sum += int(binary.BigEndian.Uint16(word))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
