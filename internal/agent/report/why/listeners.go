package why

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxSockets is the number of lines that are read from one list of sockets.
const maxSockets = 100_000

// The states of a socket that waits for clients, as /proc/net writes them.
const (
	tcpListen      = "0A"
	udpUnconnected = "07"
)

// listeners are the sockets of this host that wait for clients of one protocol.
type listeners struct {
	at     []netip.AddrPort
	queued map[netip.AddrPort]uint64 // TCP connections that the program has not accepted yet
	err    error                     // why at may be incomplete
}

// readListeners reads /proc/net, which unlike sock_diag needs no kernel module.
func readListeners(protocol ipvs.Protocol) (l listeners) {
	name, state := "/proc/net/tcp", tcpListen
	switch protocol {
	case ipvs.TCP:
	case ipvs.UDP:
		name, state = "/proc/net/udp", udpUnconnected
	default:
		return listeners{err: errors.New("only TCP and UDP sockets are listed")}
	}
	l.queued = map[netip.AddrPort]uint64{}
	for _, family := range []string{"", "6"} {
		f, err := os.Open(name + family)
		if err == nil {
			err = l.read(f, state)
			f.Close()
		}
		if err != nil && (family == "" || !errors.Is(err, fs.ErrNotExist)) { // the host may lack IPv6
			l.err = err
		}
	}
	return l
}

// read adds the sockets in that state from a list in the format of /proc/net/tcp.
func (l *listeners) read(list io.Reader, state string) error {
	lines := bufio.NewScanner(list)
	lines.Scan() // the heading
	for n := 0; lines.Scan(); n++ {
		fields := strings.Fields(lines.Text())
		switch {
		case n == maxSockets:
			return fmt.Errorf("the host has more than %d sockets", maxSockets)
		case len(fields) < 5:
			return fmt.Errorf("unexpected line %q", lines.Text())
		case fields[3] != state && state == tcpListen: // listeners come first, and a million connections may follow
			return nil
		case fields[3] != state:
			continue
		}
		host, port, _ := strings.Cut(fields[1], ":")
		raw, _ := hex.DecodeString(host)
		for i := 0; i+4 <= len(raw); i += 4 { // the kernel prints each word in the host's byte order
			binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
		}
		address, ok := netip.AddrFromSlice(raw)
		number, err := strconv.ParseUint(port, 16, 16)
		if !ok || err != nil {
			return fmt.Errorf("unexpected address %q", fields[1])
		}
		at := netip.AddrPortFrom(address.Unmap(), uint16(number))
		l.at = append(l.at, at)
		_, queue, _ := strings.Cut(fields[4], ":")
		if queued, _ := strconv.ParseUint(queue, 16, 32); queued > 0 && state == tcpListen {
			l.queued[at] += queued
		}
	}
	return lines.Err()
}

// accepts reports whether a socket that is bound to own gets packets to a. One on [::] usually gets IPv4 too.
func accepts(own, a netip.Addr) bool {
	return own == a || own.IsUnspecified() && (own.Is6() || a.Is4())
}

// judgeListener looks for a program on the director that takes the connections to a VIP without a service. It
// reports whether the lack of a service needs no further explanation.
func (d diagnosis) judgeListener(f *findings) (explained bool) {
	var elsewhere []netip.AddrPort
	for _, at := range d.listeners.at {
		switch {
		case at.Port() != d.key.Port:
		case accepts(at.Addr(), d.key.Addr):
			f.fact("the table has no service on this port, and a program on %s listens on %s", d.node, at)
			f.fact("the network between the client and %s is not examined, nor what the program answers", d.node)
			if d.key.Protocol == ipvs.UDP && !slices.Contains(d.listeners.at, netip.AddrPortFrom(d.key.Addr, d.key.Port)) {
				doubtSource(f, "the program", d.key.Addr.String())
			}
			if n := d.listeners.queued[at]; n > 0 { // a busy program has a queue too, so this is no cause
				f.fact("connections that the program has not accepted yet: %d", n)
				f.Unexamined = addText(f.Unexamined, "whether the program on "+d.node+" hangs; connect to it there, and give it a tracked http check")
			}
			return true
		case !slices.Contains(elsewhere, at):
			elsewhere = append(elsewhere, at)
		}
	}
	switch err := d.listeners.err; {
	case err != nil:
		f.fact("it is not known whether a program on %s listens on port %d: %v", d.node, d.key.Port, err)
		return false
	case len(elsewhere) > 0:
		remedy := "on the VIP with net.ipv4.ip_nonlocal_bind=1"
		if d.key.Protocol != ipvs.UDP { // see doubtSource
			remedy = "on all addresses, or " + remedy
		}
		f.cause(api.CauseNoListener, fmt.Sprintf("a program on %s listens on %s, but not on %s", d.node, shorten.SomeOf(elsewhere), d.key.Addr),
			"make it listen "+remedy)
	case len(d.near()) > 0 || d.deletion() != nil:
		f.fact("no program on %s listens on port %d", d.node, d.key.Port)
		return false
	default:
		f.cause(api.CauseNoListener, fmt.Sprintf("no program on %s listens on port %d, and the table has no service there", d.node, d.key.Port),
			"start the program, and track it so that the VIP follows it; or add a service. If a NAT rule forwards the port, as Docker's do, check its target")
	}
	return true
}

// overview says what a client finds on a director whose table has no services. held are the VIPs on the host.
func overview(node string, held []netip.Addr, l listeners) []string {
	if len(held) == 0 {
		return []string{"the table has no services, and " + node + " has no VIP of the group default"}
	}
	facts := []string{fmt.Sprintf("the table has no services: %s has %s, and its own programs take the connections", node, shorten.SomeOf(held))}
	var ports []uint16
	for _, at := range l.at {
		if slices.ContainsFunc(held, func(a netip.Addr) bool { return accepts(at.Addr(), a) }) {
			ports = append(ports, at.Port())
		}
	}
	slices.Sort(ports)
	const listed = 20
	switch ports = slices.Compact(ports); {
	case l.err != nil:
		return append(facts, fmt.Sprintf("it is not known on which ports they listen: %v", l.err))
	case len(ports) == 0:
		return append(facts, "no program listens there on a TCP port")
	case len(ports) > listed:
		return append(facts, fmt.Sprintf("they listen there on %d TCP ports", len(ports)))
	}
	return append(facts, "they listen there on these TCP ports: "+strings.Trim(fmt.Sprint(ports), "[]"))
}

// socketsAge is how long Sockets keeps its list. To make one, the kernel may visit its whole table of connections.
const socketsAge = 5 * time.Second

// hostPorts belong to programs that many hosts run for themselves: ssh, rpcbind and LLMNR. On loopback, so do
// localPorts: mail, a resolver and printing.
var hostPorts, localPorts = []uint16{22, 111, 5355}, []uint16{25, 53, 631}

// Sockets tells status about the TCP listeners of this host. It is safe for concurrent use.
type Sockets struct {
	Tracked func() []track.Listener // may be nil

	mu      sync.Mutex
	read    time.Time
	list    listeners
	tracked []track.Listener
}

// Elsewhere returns where the program behind a VIP of that group listens instead of there, or the zero value. Only its
// lowest port counts, because higher ones are often for statistics. own are the agent's ports.
func (s *Sockets) Elsewhere(vip netip.Addr, group string, own ...uint16) (lowest netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.read) > socketsAge {
		s.read, s.list = time.Now(), readListeners(ipvs.TCP)
		if s.Tracked != nil {
			s.tracked = s.Tracked()
		}
	}
	for _, at := range s.ofProgram(group, own) {
		if !lowest.IsValid() || at.Port() < lowest.Port() {
			lowest = at
		}
	}
	answers := func(at netip.AddrPort) bool {
		return at.Addr() == vip || at.Port() == lowest.Port() && accepts(at.Addr(), vip)
	}
	if s.list.err != nil || slices.ContainsFunc(s.list.at, answers) {
		return netip.AddrPort{}
	}
	return lowest
}

// ofProgram returns the TCP listeners of a group's tracked programs. If the agent cannot see whose the sockets are, it
// returns all but the host's and its own.
func (s *Sockets) ofProgram(group string, own []uint16) (list []netip.AddrPort) {
	ofOthers := func(l track.Listener) bool { return !api.Tracked{Groups: l.Groups}.Concerns(group) }
	known := slices.DeleteFunc(slices.Clone(s.tracked), ofOthers)
	for _, l := range known {
		if !l.UDP {
			list = append(list, l.Address)
		}
	}
	if len(known) > 0 {
		return list
	}
	return slices.DeleteFunc(slices.Clone(s.list.at), func(at netip.AddrPort) bool {
		local := at.Addr().IsLoopback() && slices.Contains(localPorts, at.Port())
		return local || slices.Contains(own, at.Port()) || slices.Contains(hostPorts, at.Port())
	})
}
