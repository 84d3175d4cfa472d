package peer

import (
	"cmp"
	"context"
	"crypto/cipher"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	helloInterval = 5 * time.Second  // between checks that datagrams get through in both directions
	listenRetry   = time.Second      // between attempts to bind the address
	silenceLimit  = 10 * time.Second // without a reply to a hello; after that, Send sends nothing
)

// Datagrams exchanges short messages with other nodes, as UDP datagrams. It uses the port number of
// the [Port]. A message arrives once or not at all, and messages may arrive out of order.
//
// Set Receive before the first call and do not change it later. The methods may be called from any
// goroutine.
type Datagrams struct {
	// Receive gets each message, with the id of its sender. One goroutine calls it. message is
	// valid until Receive returns.
	Receive func(from string, message []byte)
	// Other gets the packets of other protocols in the same way. It may be nil.
	Other func(packet []byte)
	// AfterBeacon is called by the same goroutine when it has passed on a beacon. It may call DrainBeacons, and may be nil.
	AfterBeacon func()

	address  netip.AddrPort
	keys     []cipher.AEAD // the first is for sending
	packet   []byte        // received; one goroutine uses it and plain
	plain    []byte
	transmit func(to *session, datagram []byte) error // sends one datagram; tests replace it
	inbox    inbox

	// The tests of package cluster set these, and inbox.receive, to a network in memory.
	bind   func(netip.AddrPort) (net.Conn, error)
	sendTo func(fd int, b []byte, to unix.Sockaddr) error

	mu        sync.Mutex
	conn      net.Conn        // nil: not listening
	listenErr error           // of the last attempt
	raw       syscall.RawConn // of conn
	fd        int             // the same; valid until closed is set
	beacons   session         // only has the address of the last beacon
	closed    bool
	cluster   uint64              // the cluster's id
	self      uint64              // this node's id
	run       uint64              // random; see session
	number    uint32              // of the last datagram in this run
	sessions  map[uint64]*session // by the peer's id
	sealed    []byte              // the datagram that is being sent
	bundling  bool                // see Bundle
	held      []byte              // waits for a beacon
	beaconErr error               // of the last one; a held message could not report it
}

// NewDatagrams returns the datagrams of the node with that id, which listens on address. The keys
// are 32 bytes each. The first key is for sending, and all are for receiving. Without a key,
// anyone who sees the datagrams between two nodes can forge others. Ids have 16 hexadecimal digits. Nodes
// and clusters with ids in any other format exchange no datagrams.
func NewDatagrams(address netip.AddrPort, id string, keys [][]byte) (*Datagrams, error) {
	self, _ := parseID(id)
	if len(keys) == 0 {
		keys = [][]byte{make([]byte, datagramKeySize)}
	}
	d := &Datagrams{
		address: address, self: self, run: randomNumber(), sessions: map[uint64]*session{},
		packet: make([]byte, maxPacket+1), plain: make([]byte, 0, maxPacket), sealed: make([]byte, 0, maxPacket),
		bind:   func(a netip.AddrPort) (net.Conn, error) { return net.ListenUDP("udp", net.UDPAddrFromAddrPort(a)) },
		sendTo: quiet.Send, inbox: inbox{receive: quiet.Receive},
	}
	for _, key := range keys {
		aead, err := newAEAD(key)
		if err != nil {
			return nil, fmt.Errorf("datagrams: %w", err)
		}
		d.keys = append(d.keys, aead)
	}
	d.transmit = d.write
	return d, nil
}

// Keep sets the cluster and the peers with which this node exchanges messages. Datagrams from other
// nodes are dropped. Call Keep about once a second: it also checks that datagrams reach the peers
// and come back.
func (d *Datagrams) Keep(clusterID string, peers []Target) {
	now := time.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	cluster, ok := parseID(clusterID)
	if !ok || d.self == 0 {
		peers = nil
	}
	known := map[uint64]bool{}
	for _, p := range peers {
		id, ok := parseID(p.ID)
		to, err := netip.ParseAddrPort(p.Address)
		if !ok || err != nil {
			continue
		}
		known[id] = true
		if d.sessions[id] == nil {
			d.sessions[id] = &session{name: p.ID, id: id, challenge: randomNumber()}
		}
		d.sessions[id].setAddress(to)
	}
	maps.DeleteFunc(d.sessions, func(id uint64, _ *session) bool { return !known[id] })
	d.cluster = cluster
	for _, s := range d.sessions {
		if now.Sub(s.answered) >= helloInterval {
			if s.greeted.IsZero() {
				s.greeted = now
			}
			_ = d.send(s, kindHello, s.proof, nil)
		}
	}
}

// Send sends a message of at most [MaxDatagram] bytes to a peer. It returns false if it has sent
// nothing, because the peer is unknown or does not answer datagrams. It does not block.
func (d *Datagrams) Send(to string, message []byte) bool {
	id, _ := parseID(to)
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.sessions[id]
	if s == nil || s.run == 0 || len(message) > MaxDatagram || s.silent() >= silenceLimit {
		return false
	}
	return d.send(s, kindMessage, s.proof, message) == nil
}

// Silent returns how long a peer has left datagrams unanswered, or 0 if it is replying or is unknown.
func (d *Datagrams) Silent(peer string) time.Duration {
	id, _ := parseID(peer)
	d.mu.Lock()
	defer d.mu.Unlock()
	if s := d.sessions[id]; s != nil {
		return s.silent()
	}
	return 0
}

// listen binds the address.
func (d *Datagrams) listen() (err error) {
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.listenErr = err
	}()

	conn, err := d.bind(d.address)
	if err != nil {
		return err
	}
	setClass(conn, rawip.Control)
	raw, err := socketOf(conn)
	if err != nil {
		conn.Close()
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		conn.Close()
		return net.ErrClosed
	}
	d.conn, d.raw = conn, raw
	return raw.Control(func(fd uintptr) { d.fd = int(fd) })
}

// ListenError returns why the address could not be bound so far, or nil.
func (d *Datagrams) ListenError() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.listenErr
}

// receive receives datagrams until ctx ends or close is called. If listen has failed, it keeps trying that.
func (d *Datagrams) receive(ctx context.Context) {
	for d.ListenError() != nil && !d.isClosed() && notify.Sleep(ctx, listenRetry) {
		_ = d.listen() // ListenError has the result
	}

	d.mu.Lock()
	conn, raw := d.conn, d.raw
	d.mu.Unlock()
	if conn == nil {
		return
	}
	var n int
	var beacon bool
	var failed error
	next := func(fd uintptr) bool {
		n, beacon, failed = d.inbox.next(fd, d.packet)
		return failed != unix.EAGAIN
	}
	for {
		err := raw.Read(next)
		switch err = cmp.Or(err, failed); {
		case errors.Is(err, net.ErrClosed):
			return
		case errors.Is(err, os.ErrDeadlineExceeded): // DrainBeacons has left datagrams in the inbox
			_ = conn.SetReadDeadline(time.Time{})
			continue
		case err != nil:
			if !notify.Sleep(ctx, acceptPause) {
				return
			}
			continue
		}
		if beacon && d.AfterBeacon != nil {
			d.Bundle(func() { d.deliver(d.packet[:n]); d.AfterBeacon() })
		} else {
			d.deliver(d.packet[:n])
		}
	}
}

func (d *Datagrams) isClosed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closed
}

// close ends receive. After that nothing is sent.
func (d *Datagrams) close() {
	d.mu.Lock()
	conn := d.conn
	d.closed = true
	d.mu.Unlock()
	if conn != nil {
		conn.Close() // not under d.mu: it waits for the function of OnBeacon, which may wait for a sender
	}
}

// write sends a datagram. It fails instead of waiting for space in the socket's buffer: a caller
// may hold locks, and a late message is useless. The caller must hold mu.
func (d *Datagrams) write(to *session, datagram []byte) error {
	if d.conn == nil || d.closed {
		return net.ErrClosed
	}
	return d.sendTo(d.fd, datagram, to.socket)
}
