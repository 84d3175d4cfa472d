package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// Limits on accepted connections. A member opens about ten to each other member.
const (
	maxConns         = 512 // in total; known addresses may exceed it
	maxConnsPerIP    = 64  // from an unknown address
	maxConnsPerKnown = 384 // from a known address: each API client of that node may wait for an answer

	handshakeTimeout = 3 * time.Second        // for TLS and preface, at both ends
	acceptPause      = 100 * time.Millisecond // after a failed accept
)

// A Port accepts connections from other nodes and opens connections to them.
//
// Set the exported fields before the first call and do not change them later. All but TLS, Datagrams and Segment
// are required; a port that never runs needs no Refuse, Known or Serve. The functions are
// called from several goroutines at once.
type Port struct {
	// Address is the IP address and TCP port that the node listens on and that other nodes
	// dial. Outgoing connections come from the same IP address.
	Address netip.AddrPort
	// TLS authenticates both ends of each connection and encrypts it. If it is nil, every
	// caller is trusted.
	TLS *tls.Config
	// Self returns how this node introduces itself. To and Stream are ignored.
	Self func() Preface
	// Refuse returns why a caller is refused, worded for the caller's operator, or "" to
	// admit it.
	Refuse func(Preface) (reason string)
	// Known reports whether another node of the cluster has this IP address. A flood of
	// connections from other addresses does not lock it out.
	Known func(netip.Addr) bool
	// Serve serves an admitted connection, which is closed when Serve returns. The context
	// ends when the context of [Port.Run] does.
	Serve func(context.Context, net.Conn, Preface)
	// Logger gets one warning for each peer and reason.
	Logger *slog.Logger
	// Datagrams has the same address. The port listens, receives and closes on its behalf. Nil: none.
	Datagrams *Datagrams
	// Segment is the size in bytes of the largest TCP segment, in both directions. 0: rawip.MaxSegment.
	Segment int

	// The tests of package cluster set these to a network in memory. Nil: the kernel's.
	listen func(ctx context.Context, network, address string) (net.Listener, error)
	dial   func(ctx context.Context, network, address string) (net.Conn, error)

	mu       sync.Mutex
	closed   bool
	listener net.Listener
	accepted map[net.Conn]netip.Addr
	perIP    map[netip.Addr]int // number of accepted connections
	dialed   map[*dialedConn]bool
	streams  map[net.Conn]string  // the peer's id, for accepted and dialed connections that are not of type StreamRequest
	logged   map[string]bool      // peers and reasons that were logged
	rejected map[string]rejection // by IP address; at most maxRejected
}

// Listen binds the address. Connections wait until [Port.Run] accepts them. After
// [Port.Close] the error matches net.ErrClosed.
func (p *Port) Listen() error {
	l, err := p.bind()
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		l.Close()
		return net.ErrClosed
	}
	p.listener = l
	if p.Datagrams != nil {
		if err := p.Datagrams.listen(); err != nil {
			p.Logger.Warn("cluster port: cannot listen for datagrams; TCP carries all messages", "error", err)
		}
	}
	return nil
}

// Probe binds the address for a moment. The error matches syscall.EADDRINUSE while any process listens there, but not
// for connections that an ended one has left behind. Children of a process do not inherit its port.
func (p *Port) Probe() error {
	l, err := p.bind()
	if err != nil {
		return err
	}
	return l.Close()
}

func (p *Port) bind() (net.Listener, error) {
	config := net.ListenConfig{Control: p.opensAs(rawip.Control)}
	config.SetMultipathTCP(false) // no peer dials with it, and such a socket refuses the class in IPv6
	listen := config.Listen
	if p.listen != nil {
		listen = p.listen
	}
	l, err := listen(context.Background(), "tcp", p.Address.String())
	if err != nil {
		return nil, fmt.Errorf("cluster port: %w", host.Explain(err, p.Address.Addr()))
	}
	return l, nil
}

// Run accepts and serves connections until ctx ends or the port is closed. Then it closes
// the port and returns nil when all calls to Serve have returned. Call Listen first.
func (p *Port) Run(ctx context.Context) error {
	defer context.AfterFunc(ctx, p.Close)()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer p.Close()
	if p.Datagrams != nil {
		wg.Go(func() { p.Datagrams.receive(ctx) })
	}
	for {
		conn, err := p.listener.Accept()
		switch {
		case ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			if err == nil {
				conn.Close()
			}
			return nil
		case err != nil: // no file descriptor is free, or the caller has already hung up
			p.Logger.Warn("cluster port: accepting a connection failed", "error", err)
			notify.Sleep(ctx, acceptPause)
			continue
		}
		if !p.add(conn) {
			conn.Close()
			continue
		}
		wg.Go(func() {
			defer p.remove(conn)
			p.handle(ctx, conn)
		})
	}
}

// Close closes the listener and all connections, outgoing ones included, and prevents new
// ones. It does not wait for calls to Serve to return.
func (p *Port) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	if p.Datagrams != nil {
		p.Datagrams.close()
	}
	if p.listener != nil {
		p.listener.Close()
	}
	for conn := range p.accepted {
		conn.Close()
	}
	for conn := range p.dialed {
		conn.Conn.Close()
	}
}

// CloseStreams closes the connections to and from the node with that id, except those of type [StreamRequest].
func (p *Port) CloseStreams(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for conn, peer := range p.streams {
		if peer == id {
			conn.Close()
		}
	}
}

// noteStream records an open connection for CloseStreams.
func (p *Port) noteStream(raw net.Conn, stream, id string) {
	if stream == StreamRequest {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.streams == nil {
		p.streams = map[net.Conn]string{}
	}
	p.streams[raw] = id
}

// add registers an accepted connection. It returns false if a limit is reached.
func (p *Port) add(conn net.Conn) bool {
	ip := remoteIP(conn)
	known := p.Known(ip)
	p.mu.Lock()
	defer p.mu.Unlock()
	limit := maxConnsPerIP
	if known {
		limit = maxConnsPerKnown
	}
	if p.closed || p.perIP[ip] >= limit || len(p.accepted) >= maxConns && !known {
		return false
	}
	if p.accepted == nil {
		p.accepted, p.perIP = map[net.Conn]netip.Addr{}, map[netip.Addr]int{}
	}
	p.accepted[conn] = ip
	p.perIP[ip]++
	return true
}

// remove closes an accepted connection and frees its slot.
func (p *Port) remove(conn net.Conn) {
	conn.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	ip := p.accepted[conn]
	delete(p.accepted, conn)
	delete(p.streams, conn)
	if p.perIP[ip]--; p.perIP[ip] <= 0 {
		delete(p.perIP, ip)
	}
}

// handle authenticates the caller of an accepted connection and serves the connection.
func (p *Port) handle(ctx context.Context, raw net.Conn) {
	setClass(raw, rawip.Control) // until the preface names the stream; not every kernel passes on the listener's priority
	conn := raw
	conn.SetDeadline(time.Now().Add(handshakeTimeout))
	if p.TLS != nil {
		secure := tls.Server(raw, p.TLS)
		if err := secure.HandshakeContext(ctx); hungUp(err) {
			return
		} else if err != nil {
			p.rejectCaller(raw, err)
			return
		}
		conn = tlsConn{secure}
	}
	var from Preface
	if err := readPreface(conn, &from); errors.Is(err, errTLS) && p.TLS == nil {
		p.reject(remoteIP(raw).String(), secretOnlyThere)
		sendRejection(raw, alertNoSecret)
		return
	} else if hungUp(err) {
		return
	} else if err != nil {
		p.logRefusal(remoteIP(raw).String(), "preface: "+withoutPorts(err))
		return
	}
	self := p.Self()
	answer := prefaceAnswer{ID: self.ID, Refused: p.Refuse(from)}
	if answer.Refused != "" {
		answer.Cluster, answer.ClusterID = self.Cluster, self.ClusterID
		p.compareClusters(remoteIP(raw).String(), from.Cluster, from.ClusterID)
	}
	if err := writePreface(conn, answer); err != nil {
		return
	}
	if answer.Refused != "" {
		p.logRefusal(from.Address, answer.Refused)
		return
	}
	conn.SetDeadline(time.Time{})
	setClass(raw, classOf(from.Stream))
	p.forgetRejection(remoteIP(raw).String(), from.ClusterID != "" && from.ClusterID == self.ClusterID)
	p.noteStream(raw, from.Stream, from.ID)
	p.Serve(ctx, conn, from)
}

// remoteIP returns the peer's IP address, or the zero Addr if conn is not TCP.
func remoteIP(conn net.Conn) netip.Addr {
	if tcp, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}
