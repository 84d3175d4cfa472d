package e2e_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// natFlows are the programs of a client host and of the real servers.
type natFlows struct {
	lab    *lab
	client string

	mu      sync.Mutex
	strays  []string           // messages that have reached another client
	sources map[natSource]bool // of all messages
	echoed  map[natEnd]bool    // the sources of the datagrams of flood
}

// A natEnd is a flow as its server sees it.
type natEnd struct {
	server string
	source netip.AddrPort
}

// A natSource says that a port of a server has got a message from an address.
type natSource struct {
	server string
	port   uint16
	from   netip.Addr
}

func (l *lab) newNATFlows(client string) *natFlows {
	return &natFlows{lab: l, client: client, sources: map[natSource]bool{}, echoed: map[natEnd]bool{}}
}

// listen starts a server for TCP and UDP on these ports of a host.
func (x *natFlows) listen(ns string, ports ...uint16) {
	x.lab.t.Helper()
	server := &netlab.Server{Host: ns, Saw: func(port uint16, from netip.AddrPort, b []byte) {
		x.mu.Lock()
		defer x.mu.Unlock()
		if x.sources[natSource{ns, port, from.Addr()}] = true; bytes.HasPrefix(b, []byte(floodText)) {
			x.echoed[natEnd{ns, from}] = true
		}
	}}
	x.lab.t.Cleanup(server.Close)
	for _, port := range ports {
		must(x.lab.t, errors.Join(server.Listen("tcp", fmt.Sprint(":", port)), server.Listen("udp", fmt.Sprint(":", port))))
	}
}

// takeSources returns the sources of the messages since its last call.
func (x *natFlows) takeSources() []natSource {
	x.mu.Lock()
	defer x.mu.Unlock()
	defer clear(x.sources)
	return slices.Collect(maps.Keys(x.sources))
}

func (x *natFlows) stray(what string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.strays = append(x.strays, what)
}

// open returns when the flow has had an answer. Like a SYN, a first datagram is repeated after a second.
// The flow must then keep its server and its translated source.
func (x *natFlows) open(f session, within time.Duration) error {
	f.Pinned, f.Stray = true, x.stray
	err := f.Open(x.client)
	x.lab.t.Cleanup(f.Close)
	if err == nil && !f.UDP {
		err = f.Ping(within)
	} else if err == nil {
		if err = f.Ping(time.Second); errors.Is(err, netlab.ErrNoAnswer) {
			err = f.Ping(within)
		}
	}
	if err != nil {
		return fmt.Errorf("open %s: %w", f, err)
	}
	return nil
}

func closeFlows(flows []session) {
	for _, f := range flows {
		f.Close()
	}
}

// floodText and the client's port are the eight bytes of a datagram of flood.
const floodText = "flood:"

func floodMessage(port uint16) []byte { return binary.BigEndian.AppendUint16([]byte(floodText), port) }

// flood sends a datagram from each of count ports of a client, and returns how many were answered.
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
			if _, err := conn.Write(append(header, floodMessage(port)...)); err != nil {
				x.lab.t.Fatal(err)
			}
			sent++
		}
		for _ = conn.SetReadDeadline(time.Now().Add(2 * time.Second)); due > 0; due-- {
			if _, _, err := conn.ReadFromIP(packet); err != nil {
				break
			}
			if port, m := binary.BigEndian.Uint16(packet[2:]), packet[8:16]; !bytes.Equal(m, floodMessage(port)) {
				x.stray(fmt.Sprintf("port %d of %s has got % x", port, from, m))
			}
			answered++
		}
	}
	return answered
}

// flooded returns from how many sources the servers have got datagrams of flood.
func (x *natFlows) flooded() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.echoed)
}
