package serverprobe

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	synRounds = 3
	synWait   = 700 * time.Millisecond // after each round
	headStart = 50 * time.Millisecond  // of the packet that a server cannot pass on
	pollTime  = 50 * time.Millisecond  // how late a wait may end
	tcpSize   = 20
	icmpSize  = 8
	flagSYN   = 0x02
	flagRST   = 0x04
)

// A way is how this host reaches a server.
type way struct {
	index  int
	device string
	source netip.Addr
	direct bool             // without a router
	noARP  bool             // the interface has no neighbours
	mac    net.HardwareAddr // of the next hop; nil: it has not answered
}

// wayTo knows the next hop's hardware address only after a packet has gone there.
func wayTo(server netip.Addr) (way, error) {
	r, err := host.RouteOf(host.Packet{To: server})
	if err != nil {
		return way{}, fmt.Errorf("this director has no route to it: %w", err)
	}
	link, err := host.LinkAt(r.Index)
	if err != nil {
		return way{}, err
	}
	return way{
		index: link.Index, device: link.Name, source: r.Source, direct: !r.Gateway.IsValid(), noARP: link.Flags&net.FlagBroadcast == 0,
		mac: host.Neighbours(link.Index)[cmp.Or(r.Gateway, server)],
	}, nil
}

// vacant reports whether the server should be a neighbour, but has not told its hardware address.
func (w way) vacant() bool { return w.direct && w.mac == nil && !w.noARP }

// Neighbour returns the interface and the hardware address of a server in one of this host's networks. The address is
// nil for any other server, and until a packet has gone there.
func Neighbour(server netip.Addr) (device string, mac net.HardwareAddr) {
	if w, err := wayTo(server); err == nil && w.direct {
		return w.device, w.mac
	}
	return "", nil
}

// sameNetwork reports whether the server reaches a without a router.
func (w way) sameNetwork(a netip.Addr) bool {
	own, _ := host.Addresses()
	return w.direct && slices.ContainsFunc(own, func(o host.Address) bool {
		return o.Index == w.index && o.Prefix.Contains(a) && o.Prefix.Contains(w.source)
	})
}

// A syn is the first packet of a connection, as a director forwards it. It needs neither IPVS nor a VIP on this host.
type syn struct {
	from   netip.Addr
	to     netip.AddrPort
	hops   uint8      // 1: a server that lacks the address cannot pass the packet on
	tunnel netip.Addr // its far end; invalid: none
	// lowPort makes it come from a port below 1024. Source NAT gives the others to clients, whose connections it would disturb.
	lowPort bool
	// rejection makes an ICMP error from the address in to count as a reset.
	rejection bool
	wait      time.Duration // after each round
}

// An echo is the answer to a syn.
type echo struct {
	reset bool
	index int // of the interface
	mac   net.HardwareAddr
}

// send returns the answer, or nil if there is none. It ends a connection that it has opened.
func (p syn) send(ctx context.Context, w way) (*echo, error) {
	if w.mac == nil && !w.noARP {
		return nil, nil
	}
	free, err := net.Listen("tcp", netip.AddrPortFrom(w.source, 0).String()) // no connection of this host gets its port
	if err != nil {
		return nil, err
	}
	defer free.Close()
	port, sequence := uint16(free.Addr().(*net.TCPAddr).Port), rand.Uint32()
	if p.lowPort {
		port = 600 + port%400
	}
	header, protocol := 20, rawip.EtherType(p.from)
	if p.from.Is6() {
		header = 40
	}
	fd, err := listenForAnswers(protocol, header, sequence)
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	defer unix.Close(fd)
	buffer := make([]byte, header+tcpSize)
	for range synRounds {
		if err := rawip.Send(fd, w.index, w.mac, protocol, p.packet(port, sequence, flagSYN)); err != nil {
			return nil, fmt.Errorf("send on %s: %w", w.device, err)
		}
		// Only an empty socket after the end means silence: this process may have stalled while the answer came.
		for end := time.Now().Add(p.wait); ctx.Err() == nil; {
			late := time.Now().After(end)
			n, source, err := unix.Recvfrom(fd, buffer, 0)
			if err != nil && !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR) {
				return nil, err
			}
			if got := p.echoIn(buffer[:max(n, 0)], source, header, port); got != nil {
				if !got.reset {
					_ = rawip.Send(fd, w.index, w.mac, protocol, p.packet(port, sequence+1, flagRST)) // otherwise the server gives up later
				}
				return got, nil
			}
			if late && (errors.Is(err, unix.EAGAIN) || time.Since(end) > p.wait) {
				break
			}
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	return nil, nil
}

// echoIn returns the answer to p from port that a packet of listenForAnswers is, or nil.
func (p syn) echoIn(packet []byte, source unix.Sockaddr, header int, port uint16) *echo {
	from, ok := source.(*unix.SockaddrLinklayer)
	if !ok || len(packet) < header+tcpSize || from.Pkttype != unix.PACKET_HOST {
		return nil
	}

	protocol, sender := packet[9], packet[12:16]
	if p.from.Is6() {
		protocol, sender = packet[6], packet[8:24]
	}
	got := &echo{reset: true, index: from.Ifindex, mac: from.Addr[:min(from.Halen, 8)]}
	switch {
	case protocol == unix.IPPROTO_TCP && binary.BigEndian.Uint16(packet[header+2:]) == port:
		got.reset = packet[header+13]&flagRST != 0
		return got
	case protocol != unix.IPPROTO_TCP && p.rejection && slices.Equal(sender, p.to.Addr().AsSlice()):
		return got
	}
	return nil
}

// sendBoth is send, and also sendFurther unless an answer comes at once. It returns the first answer.
func (p syn) sendBoth(ctx context.Context, w way) (*echo, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type result struct {
		got *echo
		err error
	}
	results := make(chan result, 2)
	go func() {
		got, err := p.send(ctx, w)
		results <- result{got, err}
	}()
	go func() {
		if !notify.Sleep(ctx, headStart) {
			results <- result{nil, ctx.Err()}
			return
		}
		got, err := p.sendFurther(ctx, w)
		results <- result{got, err}
	}()

	first := <-results
	if first.got != nil || first.err != nil {
		return first.got, first.err
	}
	second := <-results
	return second.got, second.err
}

// sendFurther is send for a server that passes its clients on, as to a container. One that lacks the address may pass the
// packet back to a director, so only its own answer counts.
func (p syn) sendFurther(ctx context.Context, w way) (*echo, error) {
	// Behind a router, an answer does not show who has sent it, but a second hop ends at the server's gateway.
	neighbour := w.direct && w.mac != nil
	p.hops = 2
	if neighbour {
		p.hops = 8
	}

	got, err := p.send(ctx, w)
	if got != nil && neighbour && !slices.Equal(got.mac, w.mac) {
		return nil, err
	}
	return got, err
}

// listenForAnswers opens a socket that gets the TCP segments that acknowledge a sequence number, and the ICMP errors that
// quote it. It gets them from all interfaces, before a firewall or the routing sees them.
func listenForAnswers(protocol uint16, header int, sequence uint32) (int, error) {
	filter := []bpf.Instruction{
		bpf.LoadAbsolute{Off: uint32(header) + 8, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: sequence + 1, SkipTrue: 2},
		bpf.LoadAbsolute{Off: uint32(header+icmpSize+header) + 4, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: sequence, SkipFalse: 1},
		bpf.RetConstant{Val: uint32(header) + tcpSize},
		bpf.RetConstant{},
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	err = errors.Join(
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, new(unix.NsecToTimeval(int64(pollTime)))),
		rawip.Receive(fd, protocol, filter),
	)
	if err != nil {
		unix.Close(fd)
	}
	return fd, err
}

func (p syn) packet(port uint16, sequence uint32, flags byte) []byte {
	segment := make([]byte, tcpSize)
	binary.BigEndian.PutUint16(segment, port)
	binary.BigEndian.PutUint16(segment[2:], p.to.Port())
	binary.BigEndian.PutUint32(segment[4:], sequence)
	segment[12], segment[13], segment[14] = tcpSize/4<<4, flags, 0x10 // the last is the window
	packet := rawip.Packet(p.from, p.to.Addr(), unix.IPPROTO_TCP, p.hops, segment)
	switch {
	case p.tunnel.Is4():
		return rawip.Packet(p.from, p.tunnel, unix.IPPROTO_IPIP, 64, packet)
	case p.tunnel.Is6():
		return rawip.Packet(p.from, p.tunnel, unix.IPPROTO_IPV6, 64, packet)
	}
	return packet
}
