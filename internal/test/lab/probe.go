package lab

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// ProbeInterval is the shortest interval between the rounds of a probe.
	ProbeInterval = 4 * time.Millisecond
	// promptly is how soon a reply arrives unless a queue holds it up. It usually arrives before the request has been sent off.
	promptly = ProbeInterval / 2
)

// A Probe finds out which directors accept packets for a VIP. In each round, it sends an ICMP echo request to every
// director at once, by MAC address so that ARP hides none of them, and records the replies.
//
// [MovesOf] finds two owners in that record even if they last for one round. [Probe.Proof] needs a little longer, but
// holds however long the machine stalls.
type Probe struct {
	VIP, From netip.Addr
	MAC       net.HardwareAddr
	Every     time.Duration

	network Network
	number  byte // the first byte of the ICMP identifier; a host may have several probes
	fd      int
	close   func()
	asking  sync.Mutex // held during a round

	mu      sync.Mutex
	targets []*target
	owners  map[[6]byte]string // the director that has a hardware address
	accepts []Acceptance       // in the order of the replies
	history []string
	excused bool
	proof   string
	buffer  [128]byte
}

// A target is a director that a probe asks.
type target struct {
	name   string
	mac    net.HardwareAddr
	sent   []time.Time // the requests of rounds, by sequence number
	asked  [2]uint16   // the number of requests of each series
	latest byte        // the series of the latest request
	itself bool        // it has answered its latest request, and not passed it on
}

// The requests of rounds are recorded. Those for a proof are not, so that the record keeps its even pace.
const (
	inRound = iota
	forProof
)

var probes atomic.Uint32

// NewProbe starts a probe on the device eth0 of a host, which has the address from. It asks the directors that
// [Probe.Watch] names.
func (n Network) NewProbe(host string, from, vip netip.Addr, every time.Duration) *Probe {
	n.T.Helper()
	p := &Probe{VIP: vip, From: from, Every: every, network: n, number: byte(probes.Add(1)), owners: map[[6]byte]string{}}
	p.MAC, p.fd = n.MAC(host, "eth0"), n.PacketSocket(host, "eth0", unix.SOCK_RAW|unix.SOCK_NONBLOCK, binary.BigEndian.Uint16(etherType(vip)))
	socket := os.NewFile(uintptr(p.fd), "probe")
	raw, err := socket.SyscallConn()
	n.must(err, "probe", vip)
	go func() { _ = raw.Read(func(uintptr) bool { p.receive(); return false }) }() // until the socket is closed
	ctx, stop := context.WithCancel(context.Background())
	var sending sync.WaitGroup
	sending.Go(func() { p.send(ctx) })
	p.close = func() { stop(); sending.Wait(); _ = socket.Close() }
	n.T.Cleanup(p.close)
	return p
}

// Close stops the probe. Its record stays.
func (p *Probe) Close() { p.close() }

// Watch makes the probe ask a director at a device of its host. Call it again when the director has a new host.
func (p *Probe) Watch(director, host, device string) {
	p.network.T.Helper()
	mac, devices := p.network.MAC(host, device), p.network.devices(host)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, link := range devices { // a reply may leave through any of them
		if address := link.Attrs().HardwareAddr; len(address) == 6 {
			p.owners[[6]byte(address)] = director
		}
	}
	if i := slices.IndexFunc(p.targets, func(t *target) bool { return t.name == director }); i >= 0 {
		p.targets[i].mac = mac
	} else {
		p.targets = append(p.targets, &target{name: director, mac: mac})
	}
}

func (p *Probe) send(ctx context.Context) {
	wait := time.Duration(0)
	if p.Every > 10*ProbeInterval { // a frequent probe has no time to wait, and soon gets another chance
		wait = promptly
	}
	tick := time.NewTimer(p.Every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case due := <-tick.C:
			p.round(wait)
			// MovesOf takes closer requests for one round. A ticker would follow a late round too soon, and a
			// whole planned move can fit between the two.
			tick.Reset(max(p.Every-time.Since(due), promptly))
		}
	}
}

// Owners asks now, and returns the directors that answer.
func (p *Probe) Owners() []string { return p.round(promptly) }

// round asks all directors, and returns those that have answered after the time wait.
func (p *Probe) round(wait time.Duration) (owners []string) {
	p.asking.Lock()
	defer p.asking.Unlock()
	p.mu.Lock()
	targets := p.targets
	p.mu.Unlock()
	p.ask(inRound, targets...)
	time.Sleep(wait)
	answered := p.answered(targets...)
	for _, t := range answered {
		owners = append(owners, t.name)
	}
	p.mu.Lock()
	if len(owners) == 1 && (len(p.history) == 0 || p.history[len(p.history)-1] != owners[0]) {
		p.history = append(p.history, owners[0])
	}
	suspect := len(owners) > 1 && !p.excused && p.proof == ""
	p.mu.Unlock()
	if suspect && p.alternate(answered[0], answered[1]) {
		p.mu.Lock()
		p.proof = fmt.Sprintf("%v of %s at %s", owners, p.VIP, time.Now().Format(time.StampMilli))
		p.mu.Unlock()
	}
	return owners
}

// alternate reports whether a and b answer in turn, each after the other's answer. Moves cannot explain that, however
// long this process is held up: it would take five, each between two particular requests.
func (p *Probe) alternate(a, b *target) bool {
	for _, t := range []*target{a, b, a, b, a, b} {
		if p.ask(forProof, t); p.answered(t) == nil {
			if time.Sleep(promptly); p.answered(t) == nil {
				return false
			}
		}
	}
	return true
}

func (p *Probe) ask(series byte, targets ...*target) {
	frames := make([][]byte, len(targets))
	p.mu.Lock()
	for i, t := range targets {
		id := [2]byte{p.number, byte(slices.Index(p.targets, t))<<1 | series}
		frames[i] = slices.Concat(t.mac, p.MAC, etherType(p.VIP), echoRequest(p.From, p.VIP, id, t.asked[series]))
	}
	for _, t := range targets {
		if sequence := int(t.asked[series]); series == inRound && sequence < len(t.sent) { // the numbers have wrapped around
			t.sent[sequence] = time.Now()
		} else if series == inRound {
			t.sent = append(t.sent, time.Now())
		}
		t.asked[series]++
		t.latest, t.itself = series, false
	}
	p.mu.Unlock()
	sendAtOnce(p.fd, frames)
}

// sendAtOnce sends a round without giving up the processor. A planned move can take less than 0.2 ms, and one that
// falls between two requests of a round looks like two owners. The real-time priority, which only root gets, keeps
// other threads away. Go preempts neither a nosplit function nor a raw system call, so no other code has that priority.
//
//go:nosplit
func sendAtOnce(fd int, frames [][]byte) {
	realTime, normal := int32(1), int32(0)
	policy, _, _ := syscall.RawSyscall(unix.SYS_SCHED_GETSCHEDULER, 0, 0, 0)
	before := &normal
	if policy&^unix.SCHED_RESET_ON_FORK != unix.SCHED_NORMAL { // see RealTime
		before = &realTime
	}

	_, _, _ = syscall.RawSyscall(unix.SYS_SCHED_SETSCHEDULER, 0, unix.SCHED_FIFO, uintptr(unsafe.Pointer(&realTime)))
	for _, frame := range frames { // a full queue drops a packet
		_, _, _ = syscall.RawSyscall(unix.SYS_WRITE, uintptr(fd), uintptr(unsafe.Pointer(&frame[0])), uintptr(len(frame)))
	}
	_, _, _ = syscall.RawSyscall(unix.SYS_SCHED_SETSCHEDULER, 0, policy, uintptr(unsafe.Pointer(before)))
}

// answered returns the targets that have answered their latest request. It does not depend on when the reader runs.
func (p *Probe) answered(targets ...*target) (answered []*target) {
	p.receive()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range targets {
		if t.itself {
			answered = append(answered, t)
		}
	}
	return answered
}

// receive records the replies that have arrived.
func (p *Probe) receive() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		size, err := unix.Read(p.fd, p.buffer[:])
		if err != nil {
			return
		}
		icmp := echoReply(p.buffer[min(14, size):size], p.VIP)
		if icmp == nil || icmp[4] != p.number || int(icmp[5]>>1) >= len(p.targets) {
			continue
		}
		t, series, sequence := p.targets[icmp[5]>>1], icmp[5]&1, binary.BigEndian.Uint16(icmp[6:])
		sender := p.owners[[6]byte(p.buffer[6:])] // a director may pass a request on to another one
		if sender == t.name && series == t.latest && sequence == t.asked[series]-1 {
			t.itself = true
		}
		if series == inRound && int(sequence) < len(t.sent) {
			p.accepts = append(p.accepts, Acceptance{sender, t.sent[sequence], time.Now()})
		}
	}
}

// Excuse says whether there may be two owners from now on, as in a pair that is split. It affects only Proof.
func (p *Probe) Excuse(excused bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.excused = excused
}

// Proof describes the first time that there certainly were two owners without an excuse, or is empty.
func (p *Probe) Proof() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.proof
}

// History returns the directors that were the only owner, one after the other.
func (p *Probe) History() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clip(p.history)
}

// Accepted returns the accepted requests since the last call of Forget, in the order of the replies. The caller must not
// change them.
func (p *Probe) Accepted() []Acceptance {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clip(p.accepts)
}

// Forget clears the accepted requests.
func (p *Probe) Forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.accepts = nil
}

// SentTo returns the times between from and to at which a director was asked, in order. It knows the last 65,536.
func (p *Probe) SentTo(director string, from, to time.Time) (times []time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.targets {
		if t.name == director {
			times = slices.DeleteFunc(slices.Clone(t.sent), func(sent time.Time) bool { return sent.Before(from) || sent.After(to) })
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}
