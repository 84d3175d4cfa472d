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
)

const (
	synRounds = 3
	synWait   = 700 * time.Millisecond // after each round
	tcpSize   = 20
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
	fd, err := listenForSegments(protocol, header, sequence+1)
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	defer unix.Close(fd)
	buffer := make([]byte, header+tcpSize)
	for range synRounds {
		if err := rawip.Send(fd, w.index, w.mac, protocol, p.packet(port, sequence, flagSYN)); err != nil {
			return nil, fmt.Errorf("send on %s: %w", w.device, err)
		}
		for end := time.Now().Add(synWait); time.Now().Before(end) && ctx.Err() == nil; {
			n, source, err := unix.Recvfrom(fd, buffer, 0)
			if err != nil && !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR) {
				return nil, err
			}
			from, ok := source.(*unix.SockaddrLinklayer)
			if !ok || n < len(buffer) || from.Pkttype != unix.PACKET_HOST || binary.BigEndian.Uint16(buffer[header+2:]) != port {
				continue
			}
			got := &echo{reset: buffer[header+13]&flagRST != 0, index: from.Ifindex, mac: from.Addr[:min(from.Halen, 8)]}
			if !got.reset {
				_ = rawip.Send(fd, w.index, w.mac, protocol, p.packet(port, sequence+1, flagRST)) // otherwise the server gives up later
			}
			return got, nil
		}
	}
	return nil, ctx.Err()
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

// listenForSegments opens a socket that gets the TCP segments with one acknowledgement number from all interfaces,
// before a firewall or the routing sees them.
func listenForSegments(protocol uint16, header int, ack uint32) (int, error) {
	filter := []bpf.Instruction{
		bpf.LoadAbsolute{Off: uint32(header) + 8, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ack, SkipFalse: 1},
		bpf.RetConstant{Val: uint32(header) + tcpSize},
		bpf.RetConstant{},
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	err = errors.Join(
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, new(unix.NsecToTimeval(int64(synWait/7)))),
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
