package e2e_test

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/lab"
)

// probe checks which directors accept packets for a VIP. It sends an ICMP echo request to every
// director at the same time, by MAC address so that ARP does not hide any of them, and records the
// replies.
type probe struct {
	t    testing.TB
	fd   int
	vip  netip.Addr
	from netip.Addr
	mac  net.HardwareAddr
	to   map[string]net.HardwareAddr // by director
	by   map[string]string           // maps each hardware address to its director

	every time.Duration // interval between requests
	lag   time.Duration // maximum time until a reply
	stop  chan struct{}
	done  sync.WaitGroup

	mu      sync.Mutex
	sent    map[uint32]time.Time // by index of the director and sequence number
	names   []string
	accepts []acceptance // in the order of the replies
}

// acceptance is an echo request that a director has accepted, at some time between sent and
// answered. On a busy kernel, a request may wait in a queue for longer than a failover takes.
type acceptance struct {
	director       string
	sent, answered time.Time
}

// prompt reports whether the request was accepted immediately after it was sent.
func (a acceptance) prompt() bool { return a.answered.Sub(a.sent) < probeInterval/2 }

const probeInterval = 4 * time.Millisecond

// newProbe starts probing the lab's directors from a new host.
func (l *lab) newProbe(vip string) *probe {
	l.t.Helper()
	return l.newProbeAt(vip, "eth0")
}

// newProbeAt probes an interface of the directors.
func (l *lab) newProbeAt(vip, device string) *probe {
	l.t.Helper()
	return l.newProbeFrom(1, vip, device)
}

// newProbeFrom probes from the host with the given number. Concurrent probes need different
// numbers.
func (l *lab) newProbeFrom(number int, vip, device string) *probe {
	l.t.Helper()
	return l.newProbeEvery(probeInterval, number, vip, device)
}

// newProbeEvery probes at the given interval.
func (l *lab) newProbeEvery(every time.Duration, number int, vip, device string) *probe {
	l.t.Helper()
	address := fmt.Sprintf("10.9.0.%d", 49+number)
	ns := fmt.Sprintf("%sc%d", l.prefix, number)
	if _, err := os.Stat("/run/netns/" + ns); err != nil { // from an earlier probe
		l.host(ns, address)
	}
	p := &probe{
		t: l.t, vip: netip.MustParseAddr(vip), from: netip.MustParseAddr(address), mac: l.net().MAC(ns, "eth0"),
		to: map[string]net.HardwareAddr{}, by: map[string]string{}, every: every, stop: make(chan struct{}), sent: map[uint32]time.Time{},
	}
	for _, n := range l.nodes {
		if !strings.HasPrefix(n.name, "w") {
			p.names = append(p.names, n.name)
			p.to[n.name] = l.net().MAC(n.ns, device)
			for mac := range strings.FieldsSeq(l.run("ip", "netns", "exec", n.ns, "sh", "-c", "cat /sys/class/net/*/address")) {
				p.by[mac] = n.name
			}
		}
	}
	err := netlab.Enter(ns, func() error {
		eth0, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		protocol := uint16(unix.ETH_P_IP)
		if p.vip.Is6() {
			protocol = unix.ETH_P_IPV6
		}
		all := protocol>>8 | protocol<<8 // network order
		if p.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW, int(all)); err != nil {
			return err
		}
		return unix.Bind(p.fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: eth0.Index})
	})
	if err == nil {
		err = unix.SetsockoptTimeval(p.fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 50_000})
	}
	if err != nil {
		l.t.Fatalf("probe: %v", err)
	}
	if p.vip.Is6() {
		p.from = netip.MustParseAddr(fmt.Sprintf("2001:db8::%d", 49+number))
		l.run("ip", "-n", ns, "addr", "replace", p.from.String()+"/64", "dev", "eth0", "nodad")
	}
	p.done.Go(p.send)
	p.done.Go(p.receive)
	l.t.Cleanup(p.close)
	return p
}

// hurry gives the probes of a measurement priority over the rest of the lab. A delayed probe would look like a gap.
func hurry(t testing.TB) { netlab.Hurry(t, -20) }

func (p *probe) close() {
	select {
	case <-p.stop:
		return
	default:
	}
	close(p.stop)
	p.done.Wait()
	_ = unix.Close(p.fd)
}

func (p *probe) send() {
	tick := time.NewTimer(p.every)
	defer tick.Stop()
	for seq := uint16(0); ; seq++ {
		var due time.Time
		select {
		case <-p.stop:
			return
		case due = <-tick.C:
		}
		frames := make([][]byte, len(p.names))
		for i, name := range p.names {
			frames[i] = p.frame(p.to[name], uint16(i), seq)
		}
		p.mu.Lock()
		for i := range p.names {
			p.sent[uint32(i)<<16|uint32(seq)] = time.Now()
		}
		p.mu.Unlock()
		sendAtOnce(p.fd, frames)
		// movesOf takes closer requests for one round. A ticker would follow a late round too soon, and a
		// whole planned move can fit between the two.
		tick.Reset(max(p.every-time.Since(due), probeInterval/2))
	}
}

// sendAtOnce sends a round without giving up the processor. A planned move can take less than 0.2 ms, and one that
// falls between two requests of a round looks like two owners. The real-time priority, which only root gets, keeps
// other threads away. Go preempts neither a nosplit function nor a raw system call, so no other code has that priority.
//
//go:nosplit
func sendAtOnce(fd int, frames [][]byte) {
	realTime, normal := int32(1), int32(0)
	_, _, _ = syscall.RawSyscall(unix.SYS_SCHED_SETSCHEDULER, 0, unix.SCHED_FIFO, uintptr(unsafe.Pointer(&realTime)))
	for _, frame := range frames { // a full queue drops a packet
		_, _, _ = syscall.RawSyscall6(unix.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(&frame[0])), uintptr(len(frame)), unix.MSG_DONTWAIT, 0, 0)
	}
	_, _, _ = syscall.RawSyscall(unix.SYS_SCHED_SETSCHEDULER, 0, unix.SCHED_NORMAL, uintptr(unsafe.Pointer(&normal)))
}

// frame returns an ICMP echo request in IP in Ethernet.
func (p *probe) frame(to net.HardwareAddr, id, seq uint16) []byte {
	if p.vip.Is6() {
		return p.frame6(to, id, seq)
	}
	icmp := []byte{8, 0, 0, 0, byte(id >> 8), byte(id), byte(seq >> 8), byte(seq)}
	binary.BigEndian.PutUint16(icmp[2:], checksum(icmp))
	from, vip := p.from.As4(), p.vip.As4()
	ip := []byte{0x45, 0, 0, byte(20 + len(icmp)), 0, 0, 0, 0, 64, unix.IPPROTO_ICMP, 0, 0}
	ip = append(append(ip, from[:]...), vip[:]...)
	binary.BigEndian.PutUint16(ip[10:], checksum(ip))
	frame := append(append([]byte{}, to...), p.mac...)
	return append(append(append(frame, 8, 0), ip...), icmp...)
}

// checksum returns the RFC 1071 checksum over an even number of bytes.
func checksum(b []byte) uint16 {
	var sum uint32
	for i := 0; i < len(b); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(b[i:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

func (p *probe) receive() {
	frame := make([]byte, 2048)
	for {
		select {
		case <-p.stop:
			return
		default:
		}
		n, err := unix.Read(p.fd, frame)
		if err != nil || n < 14+20+8 {
			continue // timeout
		}
		icmp := p.reply(frame[14:n])
		if icmp == nil {
			continue
		}
		sender := net.HardwareAddr(frame[6:12]).String() // a director may pass a request on to another one
		id, seq := binary.BigEndian.Uint16(icmp[4:]), binary.BigEndian.Uint16(icmp[6:])
		if int(id) >= len(p.names) {
			continue
		}
		p.mu.Lock()
		if sent, ok := p.sent[uint32(id)<<16|uint32(seq)]; ok {
			p.accepts = append(p.accepts, acceptance{p.by[sender], sent, time.Now()})
		}
		p.mu.Unlock()
	}
}

// reply returns the ICMP message of a packet if it is a reply from the VIP, or nil.
func (p *probe) reply(ip []byte) []byte {
	if p.vip.Is6() {
		return p.reply6(ip)
	}
	if icmp := ip[20:]; ip[9] == unix.IPPROTO_ICMP && icmp[0] == 0 && netip.AddrFrom4([4]byte(ip[12:16])) == p.vip {
		return icmp
	}
	return nil
}

const (
	echoRequest6 = 128
	echoReply6   = 129
)

// frame6 returns an ICMPv6 echo request in IPv6 in Ethernet.
func (p *probe) frame6(to net.HardwareAddr, id, seq uint16) []byte {
	icmp := []byte{echoRequest6, 0, 0, 0, byte(id >> 8), byte(id), byte(seq >> 8), byte(seq)}
	pseudo := append(p.from.AsSlice(), p.vip.AsSlice()...)
	pseudo = append(pseudo, 0, 0, 0, byte(len(icmp)), 0, 0, 0, unix.IPPROTO_ICMPV6)
	binary.BigEndian.PutUint16(icmp[2:], checksum(append(pseudo, icmp...)))
	frame := append(append(append([]byte{}, to...), p.mac...), 0x86, 0xdd)
	frame = append(frame, 0x60, 0, 0, 0, 0, byte(len(icmp)), unix.IPPROTO_ICMPV6, 64)
	return append(append(append(frame, p.from.AsSlice()...), p.vip.AsSlice()...), icmp...)
}

func (p *probe) reply6(ip []byte) []byte {
	if len(ip) < 40+8 || ip[6] != unix.IPPROTO_ICMPV6 || ip[40] != echoReply6 || netip.AddrFrom16([16]byte(ip[8:24])) != p.vip {
		return nil
	}
	return ip[40:]
}

// owner returns the director that accepted the latest requests, or "" for none.
func (p *probe) owner() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.accepts) == 0 {
		return ""
	}
	if last := p.accepts[len(p.accepts)-1]; time.Since(last.sent) < 20*p.every+p.lag {
		return last.director
	}
	return ""
}

// last returns the time of the last request that a director accepted.
func (p *probe) last(director string) (sent time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range p.accepts {
		if a.director == director && a.sent.After(sent) {
			sent = a.sent
		}
	}
	return sent
}

// forget clears the results.
func (p *probe) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.accepts = nil
}

// awaitOwner waits until a director other than former has been the owner for the duration stay.
func (p *probe) awaitOwner(l *lab, former string) (owner string) {
	p.t.Helper()
	l.await("owner of the VIP that is not "+former, func() error {
		if owner = p.owner(); owner == "" || owner == former || p.stayed() < stay {
			return fmt.Errorf("owner %q", owner)
		}
		return nil
	})
	return owner
}

// stay is the minimum duration of a role. If a director accepts requests before and after others
// within a shorter time, it counts as the owner for the whole time.
const stay = 150 * time.Millisecond

// stayed returns how long the director that accepted the latest request has been the only one to
// accept requests.
func (p *probe) stayed() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := len(p.accepts) - 1
	for i > 0 && p.accepts[i-1].director == p.accepts[i].director {
		i--
	}
	if i < 0 {
		return 0
	}
	return p.accepts[len(p.accepts)-1].sent.Sub(p.accepts[i].sent)
}

// moves returns the result of movesOf for all accepted requests.
func (p *probe) moves() (gaps []time.Duration, overlap int) {
	p.mu.Lock()
	accepts := slices.Clone(p.accepts)
	p.mu.Unlock()
	return movesOf(accepts)
}

// movesOf returns, for each change of owner, how long no director accepted packets. It also
// returns how many requests were accepted by one director while another one was accepting requests
// too: a request of the other was sent and answered between two of its own, or at the same time as
// one of them.
func movesOf(accepts []acceptance) (gaps []time.Duration, overlap int) {
	slices.SortStableFunc(accepts, func(a, b acceptance) int { return a.sent.Compare(b.sent) })
	for i, a := range accepts {
		if i > 0 && accepts[i-1].director != a.director {
			gaps = append(gaps, a.sent.Sub(accepts[i-1].sent))
		}
		var other time.Time // the first reply from another director to a request that was sent after a
		for _, b := range accepts[i+1:] {
			if b.sent.Sub(a.sent) > stay {
				break
			}
			switch {
			case b.director != a.director && b.sent.Sub(a.sent) < probeInterval/2 && a.prompt() && b.prompt():
				overlap++
			case b.director != a.director:
				if b.sent.After(a.answered) && (other.IsZero() || b.answered.Before(other)) {
					other = b.answered
				}
			case !other.IsZero() && other.Before(b.sent):
				overlap++
			}
		}
	}
	return gaps, overlap
}

// aroundMoves lists the requests next to the first changes of owner, so that a second owner can be compared with the logs.
func aroundMoves(accepts []acceptance) string {
	const near, most = 3, 40
	slices.SortStableFunc(accepts, func(a, b acceptance) int { return a.sent.Compare(b.sent) })
	var lines []string
	for i, a := range accepts {
		others := slices.ContainsFunc(accepts[max(i-near, 0):min(i+near+1, len(accepts))], func(b acceptance) bool { return b.director != a.director })
		if others && len(lines) < most {
			lines = append(lines, fmt.Sprintf("sent at %s, answered by %s after %v", a.sent.Format(time.StampMicro), a.director, a.answered.Sub(a.sent)))
		}
	}
	return strings.Join(lines, "\n")
}
