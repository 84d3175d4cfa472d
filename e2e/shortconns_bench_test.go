package e2e_test

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// playedServers is the number of real servers of a player. With snat, each has ports for about 64,000 connections.
const playedServers = 8

// playedHosts routes the clients and servers of a player to a dummy interface, so that they cost nothing.
var playedHosts = eachNode(func(n *node) {
	n.addExit()
	n.lab.net().Sysctl(n.ns, "net.ipv4.ip_forward=1", "net.ipv6.conf.out.disable_ipv6=1") // only forwarded packets leave by it
	n.lab.runIn(n.ns, "ip", "route", "add", "100.64.0.0/10", "via", "10.10.0.2")
})

// playedServer returns the real server with that number.
func playedServer(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 10, 0, byte(21 + i)}), floodService.Port())
}

// playedServersOf returns the real servers for a method. Only with snat can a player tell which of several must answer.
func playedServersOf(method string) (servers []netip.AddrPort) {
	count := 1
	if method == "snat" {
		count = playedServers
	}

	for i := range count {
		servers = append(servers, playedServer(i))
	}
	return servers
}

// playedTable returns the table for a player. More services can be appended.
func playedTable(method string) string {
	return "sync: {transport: cluster}\nservices:\n" + serviceWith(method, floodService, playedServersOf(method)...)
}

// serviceWith returns an item of the key "services". method is droute, masq or snat.
func serviceWith(method string, service netip.AddrPort, servers ...netip.AddrPort) string {
	keys, list := "", ""
	if method == "snat" {
		keys, method = "snat: auto, ", "masq"
	}

	for _, server := range servers {
		list += fmt.Sprintf("{address: '%s', forward: %s}, ", server, method)
	}
	return fmt.Sprintf("  - {service: 'tcp://%s', scheduler: rr, %sdestinations: [%s]}\n", service, keys, list)
}

// A player sends a director the packets of both ends of TCP connections to floodService. Its goroutine must be
// locked to a thread.
type player struct {
	*sender
	b         *testing.B
	method    string // droute, masq or snat
	conntrack int    // a netlink socket of the director
	moving    bool   // the director may not own the VIP, and so may translate nothing
	opened    int
	frames    int           // that it has sent
	spent     time.Duration // processor time of sending them, in which the director's kernel forwards them too
}

// A played connection has the source that its server sees. portOffset is added to the port of floodService.
type played struct {
	client, server, source netip.AddrPort
	portOffset             uint16
}

// A playedSegment has sequence numbers that begin at 0.
type playedSegment struct {
	answer        bool
	flags         byte
	seq, ack, len uint32
}

func (l *lab) newPlayer(b *testing.B, director *node, method string) *player {
	p := &player{b: b, method: method}
	p.turnTo(director)
	return p
}

// turnTo makes the player send to this director from now on.
func (p *player) turnTo(director *node) {
	var socket int
	director.lab.net().Do(director.ns, func() (err error) {
		socket, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
		return err
	})
	p.b.Cleanup(func() { _ = unix.Close(socket) })

	p.sender = director.lab.newSender(director)
	p.conntrack = socket
}

// knock plays that many SYNs, each from a new address.
func (p *player) knock(count int) []played {
	const ports = 50_000
	all := make([]played, count)
	for i := range all {
		address := netip.AddrFrom4([4]byte{100, 64 + byte(p.opened>>16), byte(p.opened >> 8), byte(p.opened)})
		client := netip.AddrPortFrom(address, uint16(10_000+p.opened%ports))
		all[i] = played{client: client, server: playedServer(0), source: client}
		p.opened++
	}

	p.play(all, playedSegment{flags: tcpSYN})
	return all
}

// open plays that many handshakes. During a move, it returns only the connections that the director has translated.
func (p *player) open(count int) []played {
	all := p.knock(count)
	if p.method == "snat" {
		for i := range all {
			p.awaitTranslation(&all[i])
		}
		all = slices.DeleteFunc(all, func(c played) bool { return c.source == c.client })
	}

	p.play(all, playedSegment{true, tcpSYN | tcpACK, 0, 1, 0}, playedSegment{false, tcpACK, 1, 1, 0})
	return all
}

func (p *player) awaitTranslation(c *played) {
	for began := time.Now(); !p.translate(c) && !p.moving; time.Sleep(time.Millisecond) { // ksoftirqd may have the SYN
		if time.Since(began) > time.Second {
			p.director.lab.logs()
			p.b.Fatalf("%s has no translation", c.client)
		}
	}
}

// finish plays a request, and an answer with which the server closes.
func (p *player) finish(all []played) {
	const fin = 0x01 | tcpACK
	p.play(all, playedSegment{false, tcpACK, 1, 1, 10}, playedSegment{true, fin, 1, 11, 10},
		playedSegment{false, fin, 11, 12, 0}, playedSegment{true, tcpACK, 12, 12, 0})
}

// play sends these segments of all connections with one system call.
func (p *player) play(all []played, segments ...playedSegment) {
	type message struct { // struct mmsghdr
		unix.Msghdr
		_ uint32
	}
	messages := make([]message, 0, len(all)*len(segments))
	for _, s := range segments {
		if s.answer && p.method == "droute" {
			continue
		}
		for _, c := range all {
			frame := p.encode(c, s)
			vector := &unix.Iovec{Base: &frame[0]}
			vector.SetLen(len(frame))
			messages = append(messages, message{Msghdr: unix.Msghdr{Iov: vector, Iovlen: 1}})
		}
	}
	if len(messages) == 0 {
		return
	}

	var before, after unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before)
	n, _, errno := unix.RawSyscall6(unix.SYS_SENDMMSG, uintptr(p.socket), uintptr(unsafe.Pointer(&messages[0])), uintptr(len(messages)), 0, 0, 0)
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after)
	if int(n) != len(messages) {
		p.b.Fatalf("sendmmsg has sent %d of %d frames: %v", int(n), len(messages), errno)
	}
	p.frames += len(messages)
	p.spent += time.Duration(after.Nano() - before.Nano())
}

func (p *player) encode(c played, s playedSegment) []byte {
	const first = 1_000_000 // conntrack treats a sequence number of 0 specially
	from, to := c.client, netip.AddrPortFrom(floodService.Addr(), floodService.Port()+c.portOffset)
	if s.answer {
		from, to = c.server, c.source
	}
	frame := make([]byte, 54+s.len)
	ip, tcp := frame[14:34], frame[34:]
	copy(frame, p.to)
	copy(frame[6:], []byte{2, 0, 0, 0, 0, 50, 0x08, 0x00})
	*(*[4]byte)(ip[12:]), *(*[4]byte)(ip[16:]) = from.Addr().As4(), to.Addr().As4()
	binary.BigEndian.PutUint16(tcp, from.Port())
	binary.BigEndian.PutUint16(tcp[2:], to.Port())
	binary.BigEndian.PutUint32(tcp[4:], first+s.seq)
	binary.BigEndian.PutUint32(tcp[8:], first+s.ack)
	copy(tcp[12:], []byte{5 << 4, s.flags, 0xff, 0xff})
	ip[9], ip[11] = unix.IPPROTO_TCP, byte(len(tcp)) // with the addresses, these are the pseudo header
	binary.BigEndian.PutUint16(tcp[16:], netlab.Checksum(frame[22:]))
	copy(ip, []byte{0x45, 0, 0, byte(20 + len(tcp)), 0, 0, 0x40, 0, 64, unix.IPPROTO_TCP, 0, 0})
	binary.BigEndian.PutUint16(ip[10:], netlab.Checksum(ip))
	return frame
}

// translate asks conntrack for the server and the source of c. A capture would add to the cost of each packet.
func (p *player) translate(c *played) (found bool) {
	tuple := nl.NewRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_ORIG, nil)
	ip, ports := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nil), tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO, nil)
	ip.AddRtAttr(nl.CTA_IP_V4_SRC, c.client.Addr().AsSlice())
	ip.AddRtAttr(nl.CTA_IP_V4_DST, floodService.Addr().AsSlice())
	ports.AddRtAttr(nl.CTA_PROTO_NUM, []byte{unix.IPPROTO_TCP})
	ports.AddRtAttr(nl.CTA_PROTO_SRC_PORT, binary.BigEndian.AppendUint16(nil, c.client.Port()))
	ports.AddRtAttr(nl.CTA_PROTO_DST_PORT, binary.BigEndian.AppendUint16(nil, floodService.Port()))
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|nl.IPCTNL_MSG_CT_GET, 0)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: unix.AF_INET})
	request.AddData(tuple)
	var answer [512]byte
	_, err := unix.Write(p.conntrack, request.Serialize())
	if err == nil {
		_, err = unix.Read(p.conntrack, answer[:])
	}
	if err != nil {
		p.b.Fatal(err)
	}
	if binary.NativeEndian.Uint16(answer[4:]) == unix.NLMSG_ERROR {
		return false
	}

	// The entry begins with the same tuple. That of the answers follows, and has the same layout.
	reply := answer[unix.NLMSG_HDRLEN+nl.SizeofNfgenmsg+tuple.Len():]
	c.server = netip.AddrPortFrom(netip.AddrFrom4([4]byte(reply[12:])), binary.BigEndian.Uint16(reply[40:]))
	c.source = netip.AddrPortFrom(netip.AddrFrom4([4]byte(reply[20:])), binary.BigEndian.Uint16(reply[48:]))
	return true
}

// playersShare is like sendersShare, for a connection among that many that are played together.
func (l *lab) playersShare(b *testing.B, method string, together int) time.Duration {
	p := l.newPlayer(b, l.nodes[0], strings.Replace(method, "snat", "masq", 1))
	p.to[5] ^= 1
	var times []time.Duration
	for range bursts {
		p.spent = 0
		p.finish(p.open(together))
		times = append(times, p.spent)
		time.Sleep(time.Millisecond)
	}
	return percentile(times, 0.5) / time.Duration(together)
}

// check fails unless each frame has left the director, and the standby has each connection: work that is left out is cheap.
func (p *player) check(standby *node) {
	l, k := standby.lab, standby.kernel()
	l.awaitWithin(10*time.Second, "complete work", func() error {
		forwarded, copies := p.forwarded(), p.entries(k)
		if p.method == "snat" {
			copies = min(copies, standby.tracked())
		}
		return unless(forwarded >= p.frames && copies == p.opened, "%d of %d frames forwarded, %d of %d connections copied", forwarded, p.frames, copies, p.opened)
	})
}

// forwarded returns how many frames have left the director.
func (p *player) forwarded() (frames int) {
	p.director.lab.net().Change(p.director.ns, "out", func(link netlink.Link) error {
		frames = int(link.Attrs().Statistics.TxPackets)
		return nil
	})
	return frames
}

// entries returns how many played connections a kernel has, in any state.
func (p *player) entries(k *kernel.Client) (count int) {
	destinations, err := k.Destinations(p.b.Context(), ipvs.ServiceAt(ipvs.TCP, floodService))
	must(p.b, err)

	for _, d := range destinations {
		count += int(d.ActiveConnections + d.InactiveConnections)
	}
	return count
}
