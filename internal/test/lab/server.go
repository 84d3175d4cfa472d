package lab

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
)

// A Server is an echo server on a host. It is also the far end of each pinned [Conn] that reaches it.
type Server struct {
	Host  string
	Hangs atomic.Bool                                      // it accepts connections, but answers nothing
	Saw   func(port uint16, from netip.AddrPort, b []byte) // if not nil, is told of all that arrives

	sockets []io.Closer
}

// An End is a connection as its server sees it.
type End struct {
	Server string // the host
	Source netip.AddrPort
	send   func([]byte)
}

// Listen adds an address, such as ":80", for the network "tcp" or "udp".
func (s *Server) Listen(network, address string) error {
	return Enter(s.Host, func() error {
		quiet := net.ListenConfig{KeepAlive: -1} // a director then sees only the packets of the test
		if network == "udp" {
			socket, err := quiet.ListenPacket(context.Background(), network, address)
			if err == nil {
				s.sockets = append(s.sockets, socket)
				go s.receive(socket.(*net.UDPConn))
			}
			return err
		}
		listener, err := quiet.Listen(context.Background(), network, address)
		if err == nil {
			s.sockets = append(s.sockets, listener)
			go Accept(listener, s.converse)
		}
		return err
	})
}

// Close makes the host refuse new connections, until the next Listen. Those that are open go on.
func (s *Server) Close() {
	for _, socket := range s.sockets {
		_ = socket.Close()
	}
	s.sockets = nil
}

// Accept serves each connection on a goroutine and then closes it, until the listener is closed.
func Accept(listener net.Listener, serve func(net.Conn)) {
	for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
		go func() {
			defer conn.Close()
			serve(conn)
		}()
	}
}

func (s *Server) converse(conn net.Conn) {
	end := End{s.Host, conn.RemoteAddr().(*net.TCPAddr).AddrPort(), func(b []byte) { _, _ = conn.Write(b) }}
	for buffer := make([]byte, 2048); ; {
		size, err := conn.Read(buffer)
		if err != nil {
			return
		}
		s.serve(conn.LocalAddr().(*net.TCPAddr).Port, end, buffer[:size])
	}
}

func (s *Server) receive(socket *net.UDPConn) {
	for buffer := make([]byte, 2048); ; {
		size, from, err := socket.ReadFromUDPAddrPort(buffer)
		if err != nil {
			return
		}
		end := End{s.Host, from, func(b []byte) { _, _ = socket.WriteToUDPAddrPort(b, from) }}
		s.serve(socket.LocalAddr().(*net.UDPAddr).Port, end, buffer[:size])
	}
}

// serve echoes all but the messages that a pinned connection keeps back.
func (s *Server) serve(port int, end End, b []byte) {
	end.Source = netip.AddrPortFrom(end.Source.Addr().Unmap(), end.Source.Port())
	if s.Saw != nil {
		s.Saw(uint16(port), end.Source, b)
	}
	if s.Hangs.Load() {
		return
	}
	for ; len(b) >= len(message{}) && b[0] >= kindPing; b = b[len(message{}):] {
		m := message(b)
		if c, ok := pinned.Load(m.conn()); !ok || c.(*Conn).arrive(end, m) {
			end.send(m[:])
		}
	}
	if len(b) > 0 {
		end.send(b)
	}
}

// arrive checks a message of a pinned connection at a server, and reports whether it is due an echo.
func (c *Conn) arrive(at End, m message) bool {
	c.mu.Lock()
	if m.round() == 0 || c.Roams { // a first datagram that is repeated may reach another server
		c.far = at
	}
	far := c.far
	c.mu.Unlock()
	switch {
	case far.Server != at.Server || far.Source != at.Source:
		c.end(fmt.Errorf("it reaches %s from %s, and before %s from %s", at.Server, at.Source, far.Server, far.Source))
	case m[0] == kindAnswer:
		c.hear(m)
	default:
		return true
	}
	return false
}

// Far returns where a pinned connection has first arrived, or where one that roams has last arrived.
func (c *Conn) Far() End {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.far
}
