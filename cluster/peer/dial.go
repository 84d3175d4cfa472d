package peer

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"
)

// A DialFunc is [Port.Dial] for one type of stream.
type DialFunc func(ctx context.Context, id, address string) (net.Conn, error)

// A Target is a node to connect to. If ID is "", any node at Address will do.
type Target struct {
	ID      string
	Address string // "ip:port"
}

// Dial opens a stream of that type, such as [StreamRequest], to the node with that id at
// address, "ip:port". If id is "", it accepts any node there. The handshake takes 3
// seconds at most. The error matches ErrRefused if the called node refuses this one or has
// a different id, and net.ErrClosed after [Port.Close].
func (p *Port) Dial(ctx context.Context, stream, id, address string) (_ net.Conn, err error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: p.Address.Addr().AsSlice(), Zone: p.Address.Addr().Zone()}, Control: p.opensAs(classOf(stream))}
	dial := dialer.DialContext
	if p.dial != nil {
		dial = p.dial
	}
	raw, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	registered, err := p.register(raw)
	if err != nil {
		return nil, err
	}
	conn := net.Conn(registered)
	defer func() {
		if err != nil {
			conn.Close()
		}
	}()
	if p.TLS != nil {
		secure := tls.Client(conn, p.TLS)
		if err := secure.HandshakeContext(ctx); err != nil {
			return nil, p.handshakeError(address, err)
		}
		conn = tlsConn{secure}
	}
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	self := p.Self()
	self.To, self.Stream = id, stream
	var answer prefaceAnswer
	if err := writePreface(conn, self); err != nil {
		return nil, fmt.Errorf("preface to %s: %w", address, err)
	}
	if err := readPreface(conn, &answer); err != nil {
		// In TLS 1.3 the called node checks the caller's certificate after the caller's
		// handshake has succeeded.
		if _, unauthenticated := rejectionReason(err); unauthenticated {
			return nil, p.handshakeError(address, err)
		}
		return nil, fmt.Errorf("preface from %s: %w", address, err)
	}
	if answer.Refused == refusedWithoutSecret && p.TLS == nil {
		p.reject(remoteIP(conn).String(), secretOnlyThere)
		return nil, fmt.Errorf("%s: %s", address, secretOnlyThere)
	}
	if answer.Refused != "" {
		p.compareClusters(remoteIP(raw).String(), answer.Cluster, answer.ClusterID)
		p.logRefusal(address, "refused by the peer: "+answer.Refused)
		return nil, fmt.Errorf("%s: %w: %s", address, ErrRefused, answer.Refused)
	}
	if id != "" && answer.ID != id {
		return nil, fmt.Errorf("%s: %w: the node there is %s, not %s", address, ErrRefused, answer.ID, id)
	}
	p.forgetRejection(remoteIP(raw).String(), false)
	p.noteStream(raw, stream, answer.ID)
	return conn, nil
}

// A dialedConn is an outgoing connection. Closing the port closes it too.
type dialedConn struct {
	net.Conn
	port *Port
}

// register adds an outgoing connection to those that the port closes.
func (p *Port) register(conn net.Conn) (*dialedConn, error) {
	c := &dialedConn{Conn: conn, port: p}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		conn.Close()
		return nil, net.ErrClosed
	}
	if p.dialed == nil {
		p.dialed = map[*dialedConn]bool{}
	}
	p.dialed[c] = true
	return c, nil
}

// Close implements net.Conn.
func (c *dialedConn) Close() error {
	c.port.mu.Lock()
	delete(c.port.dialed, c)
	delete(c.port.streams, c.Conn)
	c.port.mu.Unlock()
	return c.Conn.Close()
}

// NetConn returns the wrapped connection.
func (c *dialedConn) NetConn() net.Conn { return c.Conn }
