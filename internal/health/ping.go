package health

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

func askPing(ctx context.Context, a *attempt) error {
	a.noteRoute()
	socket, err := a.pings.socket(a.route)
	if err != nil {
		return err
	}
	return socket.ping(ctx, a.to.Addr())
}

// pings holds the sockets for echo requests. Each raw socket receives the replies to the requests of
// all sockets, so requests with the same route share a socket.
type pings struct {
	mu      sync.Mutex
	sockets map[pingRoute]*pingSocket
	readers sync.WaitGroup
}

type pingRoute struct {
	is6    bool
	from   netip.Addr
	mark   uint32
	device string
	index  int // of the interface; a new interface of the same name needs a new socket
}

func (p *pings) socket(r route) (*pingSocket, error) {
	key := pingRoute{is6: r.to.Addr().Is6(), from: r.from, mark: r.mark, device: r.device}
	if r.device != "" {
		device, err := host.LinkNamed(r.device)
		if err != nil {
			return nil, errNoInterface(r.device)
		}
		key.index = device.Index
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.sockets[key]; s != nil {
		return s, nil
	}
	s, err := listenPing(r)
	if err != nil {
		return nil, err
	}
	if p.sockets == nil {
		p.sockets = map[pingRoute]*pingSocket{}
	}
	p.sockets[key] = s
	p.readers.Go(s.read)
	return s, nil
}

// close closes all sockets. No ping may be in progress.
func (p *pings) close() {
	for _, s := range p.sockets {
		_ = s.conn.Close()
	}
	p.readers.Wait()
}

// pingSocket sends echo requests to many hosts and passes each reply to its request.
type pingSocket struct {
	conn     net.PacketConn
	protocol int // IP protocol number of ICMP or ICMPv6
	request  icmp.Type
	reply    icmp.Type
	id       int

	mu      sync.Mutex
	seq     uint16
	waiting map[ping]notify.Ping
}

// ping identifies an echo request that has no reply yet.
type ping struct {
	host netip.Addr
	seq  int
}

func listenPing(r route) (*pingSocket, error) {
	var random [2]byte
	rand.Read(random[:]) // never fails
	s := &pingSocket{
		protocol: unix.IPPROTO_ICMP, request: ipv4.ICMPTypeEcho, reply: ipv4.ICMPTypeEchoReply,
		id: int(binary.NativeEndian.Uint16(random[:])), waiting: map[ping]notify.Ping{},
	}
	network, filter := "ip4:icmp", filterReplies4
	if r.to.Addr().Is6() {
		s.protocol, s.request, s.reply = unix.IPPROTO_ICMPV6, ipv6.ICMPTypeEchoRequest, ipv6.ICMPTypeEchoReply
		network, filter = "ip6:ipv6-icmp", filterReplies6
	}
	config := net.ListenConfig{Control: func(network, address string, c syscall.RawConn) error {
		var err error
		return errors.Join(r.control(network, address, c), c.Control(func(fd uintptr) { err = errors.Join(filter(int(fd)), enlarge(int(fd))) }), err)
	}}
	local := ""
	if r.from.IsValid() {
		local = r.from.String()
	}
	var err error
	if s.conn, err = config.ListenPacket(context.Background(), network, local); err != nil {
		return nil, noResult{fmt.Errorf("open a socket for echo requests: %w", err)}
	}
	return s, nil
}

// enlarge makes room for some 30,000 requests: those to dead neighbours occupy the send buffer while
// they wait for ARP. Without CAP_NET_ADMIN, the host's limits apply.
func enlarge(fd int) error {
	const size = 16 << 20
	set := func(forced, limited int) error {
		if unix.SetsockoptInt(fd, unix.SOL_SOCKET, forced, size) == nil {
			return nil
		}
		return unix.SetsockoptInt(fd, unix.SOL_SOCKET, limited, size)
	}
	return errors.Join(set(unix.SO_SNDBUFFORCE, unix.SO_SNDBUF), set(unix.SO_RCVBUFFORCE, unix.SO_RCVBUF))
}

// The filters make the kernel discard everything but echo replies.

func filterReplies4(fd int) error {
	const solRaw, icmpFilter = 255, 1 // linux/icmp.h
	return unix.SetsockoptInt(fd, solRaw, icmpFilter, ^(1 << int(ipv4.ICMPTypeEchoReply)))
}

func filterReplies6(fd int) error {
	const icmpv6Filter = 1 // linux/icmpv6.h
	var filter unix.ICMPv6Filter
	for i := range filter.Data {
		filter.Data[i] = ^uint32(0)
	}
	filter.Data[ipv6.ICMPTypeEchoReply/32] &^= 1 << (ipv6.ICMPTypeEchoReply % 32)
	return unix.SetsockoptICMPv6Filter(fd, unix.IPPROTO_ICMPV6, icmpv6Filter, &filter)
}

// ping sends a request and waits for the reply.
func (s *pingSocket) ping(ctx context.Context, host netip.Addr) error {
	replied := notify.NewPing()
	s.mu.Lock()
	s.seq++
	key := ping{host.WithZone(""), int(s.seq)}
	s.waiting[key] = replied
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.waiting, key)
	}()
	request := icmp.Message{Type: s.request, Body: &icmp.Echo{ID: s.id, Seq: key.seq}}
	packet, err := request.Marshal(nil)
	if err != nil {
		return err
	}
	if _, err := s.conn.WriteTo(packet, &net.IPAddr{IP: host.AsSlice(), Zone: host.Zone()}); err != nil {
		return err
	}
	select {
	case <-replied:
		return nil
	case <-ctx.Done():
	}
	select {
	case <-replied: // at the same time as the timeout
		return nil
	default:
		return ctx.Err()
	}
}

// read handles replies until the socket is closed.
func (s *pingSocket) read() {
	for buffer := make([]byte, 1500); ; {
		n, from, err := s.conn.ReadFrom(buffer)
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // the host is out of memory, or an interface has gone
			time.Sleep(slot)
			continue
		}
		message, err := icmp.ParseMessage(s.protocol, buffer[:n])
		if err != nil || message.Type != s.reply {
			continue
		}
		body, isEcho := message.Body.(*icmp.Echo)
		address, isIP := from.(*net.IPAddr)
		if !isEcho || !isIP || body.ID != s.id {
			continue
		}
		s.mu.Lock()
		if replied := s.waiting[ping{host.Addr(address.IP), body.Seq}]; replied != nil {
			replied.Send()
		}
		s.mu.Unlock()
	}
}
