package e2e_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/lab"
)

// A natMessage has eight bytes, like a ping. Servers echo those of flow 0, which is no natFlow.
type natMessage struct {
	Flow   uint32
	Answer bool
	_      byte
	Round  uint16 // 0 opens the flow
}

func (m natMessage) bytes() []byte {
	b, _ := binary.Append(nil, binary.BigEndian, m)
	return b
}

func decodeNATMessage(b [8]byte) natMessage {
	return natMessage{Flow: binary.BigEndian.Uint32(b[:]), Answer: b[4] != 0, Round: binary.BigEndian.Uint16(b[6:])}
}

// A natFlow is a TCP connection or a UDP flow. The test has both its ends, so that either can speak first.
type natFlow struct {
	network     string
	from, to    netip.AddrPort
	serverFirst bool

	id       uint32
	opened   time.Time
	conn     net.Conn
	round    uint16
	repeated bool // its first datagram got no answer
	answers  chan uint16
	life     context.Context
	end      context.CancelCauseFunc

	far natEnd // guarded by the mutex of natFlows
}

// A natEnd is a flow as its server sees it.
type natEnd struct {
	server string
	source netip.AddrPort
	send   func([]byte)
}

func (f *natFlow) String() string { return fmt.Sprintf("%s from %s to %s", f.network, f.from, f.to) }

// natFlows are the programs of a client host and of the real servers.
type natFlows struct {
	lab    *lab
	client string

	mu      sync.Mutex
	flows   []*natFlow                         // by id, less one
	strays  []string                           // messages that have reached another client
	sources map[natSource]bool                 // of all messages
	echoed  map[string]map[netip.AddrPort]bool // by server: the sources of datagrams of flow 0
}

// A natSource says that a port of a server has got a message from an address.
type natSource struct {
	server string
	port   uint16
	from   netip.Addr
}

func (l *lab) newNATFlows(client string) *natFlows {
	x := &natFlows{lab: l, client: client, sources: map[natSource]bool{}, echoed: map[string]map[netip.AddrPort]bool{}}
	l.t.Cleanup(func() { closeFlows(x.flows) })
	return x
}

// listen starts a server for TCP and UDP on these ports of a host.
func (x *natFlows) listen(ns string, ports ...uint16) {
	x.lab.t.Helper()
	x.mu.Lock()
	x.echoed[ns] = map[netip.AddrPort]bool{}
	x.mu.Unlock()
	x.lab.net().Do(ns, func() error {
		for _, port := range ports {
			stream, err := (&net.ListenConfig{KeepAlive: -1}).Listen(context.Background(), "tcp", fmt.Sprint(":", port))
			if err != nil {
				return err
			}
			x.lab.t.Cleanup(func() { _ = stream.Close() })
			go x.accept(ns, port, stream)
			datagrams, err := net.ListenUDP("udp", &net.UDPAddr{Port: int(port)})
			if err != nil {
				return err
			}
			x.lab.t.Cleanup(func() { _ = datagrams.Close() })
			go x.receive(ns, port, datagrams)
		}
		return nil
	})
}

func (x *natFlows) accept(server string, port uint16, listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			end := natEnd{server, conn.RemoteAddr().(*net.TCPAddr).AddrPort(), func(b []byte) { _, _ = conn.Write(b) }}
			for b := [8]byte{}; ; x.serve(end, port, b) {
				if _, err := io.ReadFull(conn, b[:]); err != nil {
					return
				}
			}
		}()
	}
}

func (x *natFlows) receive(server string, port uint16, conn *net.UDPConn) {
	for b := [8]byte{}; ; {
		_, from, err := conn.ReadFromUDPAddrPort(b[:])
		if err != nil {
			return
		}
		if decodeNATMessage(b).Flow == 0 {
			x.mu.Lock()
			x.echoed[server][from] = true
			x.mu.Unlock()
		}
		x.serve(natEnd{server, from, func(b []byte) { _, _ = conn.WriteToUDPAddrPort(b, from) }}, port, b)
	}
}

// serve handles a message on a server. A flow ends if it arrives on another server or from another source than before.
func (x *natFlows) serve(end natEnd, port uint16, b [8]byte) {
	m := decodeNATMessage(b)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.sources[natSource{end.server, port, end.source.Addr().Unmap()}] = true
	if m.Flow == 0 {
		end.send(b[:])
		return
	}
	f := x.flows[m.Flow-1]
	if m.Round == 0 {
		f.far = end
	}
	if f.far.server != end.server || f.far.source != end.source {
		f.end(fmt.Errorf("it reaches %s from %s, and before %s from %s", end.server, end.source, f.far.server, f.far.source))
		return
	}
	f.hear(m, end.send)
}

// hear handles a message at either end.
func (f *natFlow) hear(m natMessage, send func([]byte)) {
	if !m.Answer {
		m.Answer = true
		send(m.bytes())
		return
	}
	select {
	case f.answers <- m.Round:
	default:
	}
}

func (f *natFlow) write(b []byte) {
	if _, err := f.conn.Write(b); err != nil {
		f.end(err)
	}
}

// read is the client's program.
func (x *natFlows) read(f *natFlow) {
	for b := [8]byte{}; ; {
		if _, err := io.ReadFull(f.conn, b[:]); err != nil {
			f.end(err)
			return
		}
		if m := decodeNATMessage(b); m.Flow == f.id {
			f.hear(m, f.write)
		} else {
			x.stray(fmt.Sprintf("%s has got a message of flow %d", f, m.Flow))
		}
	}
}

func (x *natFlows) stray(what string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.strays = append(x.strays, what)
}

var errNoAnswer = errors.New("no answer")

// exchange sends one message, and waits for its answer.
func (f *natFlow) exchange(send func([]byte), within time.Duration) error {
	send(natMessage{Flow: f.id, Round: f.round}.bytes())
	for late := time.After(within); ; {
		select {
		case round := <-f.answers:
			if round == f.round {
				return nil
			}
		case <-f.life.Done():
			return context.Cause(f.life)
		case <-late:
			return errNoAnswer
		}
	}
}

// open returns when the flow has had an answer. Like a SYN, a first datagram is repeated after a second.
func (x *natFlows) open(f *natFlow, within time.Duration) error {
	f.opened, f.answers = time.Now(), make(chan uint16, 4)
	f.life, f.end = context.WithCancelCause(context.Background())
	x.mu.Lock()
	x.flows = append(x.flows, f)
	f.id = uint32(len(x.flows))
	x.mu.Unlock()
	d := net.Dialer{Timeout: within, KeepAlive: -1, LocalAddr: net.TCPAddrFromAddrPort(f.from)}
	if f.network == "udp" {
		d.LocalAddr = net.UDPAddrFromAddrPort(f.from)
	}
	err := netlab.Enter(x.client, func() (err error) { f.conn, err = d.Dial(f.network, f.to.String()); return err })
	if err == nil {
		go x.read(f)
		if f.network == "tcp" {
			err = f.exchange(f.write, within)
		} else if err = f.exchange(f.write, time.Second); errors.Is(err, errNoAnswer) {
			f.repeated = true
			err = f.exchange(f.write, within)
		}
	}
	if err != nil {
		return fmt.Errorf("open %s: %w", f, err)
	}
	return nil
}

func (x *natFlows) farEnd(f *natFlow) natEnd {
	x.mu.Lock()
	defer x.mu.Unlock()
	return f.far
}

// lost returns why flows do not work. Each gets one message: first those whose client speaks, which might take the
// translated ports of the others, and then those whose server speaks.
func (x *natFlows) lost(flows []*natFlow) []error {
	errs := make([]error, len(flows))
	for _, serverFirst := range []bool{false, true} {
		var asking sync.WaitGroup
		for i, f := range flows {
			if f.serverFirst != serverFirst {
				continue
			}
			send := f.write
			if f.round++; serverFirst {
				send = x.farEnd(f).send
			}
			asking.Go(func() {
				if err := f.exchange(send, deadAfter); err != nil {
					far := x.farEnd(f)
					errs[i] = fmt.Errorf("%s, on %s as %s, opened at %s, server first %t: %w", f, far.server, far.source, f.opened.Format(time.StampMilli), serverFirst, err)
				}
			})
		}
		asking.Wait()
	}
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

func closeFlows(flows []*natFlow) {
	for _, f := range flows {
		if f.conn != nil {
			_ = f.conn.Close()
		}
	}
}

// flood sends a datagram of flow 0 from each of count ports of a client, and returns how many were answered.
// A raw socket stands for all these ports.
func (x *natFlows) flood(from netip.Addr, to netip.AddrPort, count int) (answered int) {
	x.lab.t.Helper()
	const firstPort, window = 1024, 100
	var conn *net.IPConn
	x.lab.net().Do(x.client, func() (err error) {
		conn, err = net.DialIP("ip4:udp", &net.IPAddr{IP: from.AsSlice()}, &net.IPAddr{IP: to.Addr().AsSlice()})
		return err
	})
	defer conn.Close()
	packet := make([]byte, 100)
	for sent := 0; sent < count; {
		due := min(window, count-sent)
		for range due {
			port := uint16(firstPort + sent)
			header, _ := binary.Append(nil, binary.BigEndian, [4]uint16{port, to.Port(), 16, 0})
			if _, err := conn.Write(append(header, natMessage{Round: port}.bytes()...)); err != nil {
				x.lab.t.Fatal(err)
			}
			sent++
		}
		for _ = conn.SetReadDeadline(time.Now().Add(2 * time.Second)); due > 0; due-- {
			if _, _, err := conn.ReadFromIP(packet); err != nil {
				break
			}
			if port, m := binary.BigEndian.Uint16(packet[2:]), decodeNATMessage([8]byte(packet[8:])); m != (natMessage{Round: port}) {
				x.stray(fmt.Sprintf("port %d of %s has got %+v", port, from, m))
			}
			answered++
		}
	}
	return answered
}

// flooded returns from how many sources the servers have got datagrams of flood.
func (x *natFlows) flooded() (sum int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, sources := range x.echoed {
		sum += len(sources)
	}
	return sum
}
