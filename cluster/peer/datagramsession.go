package peer

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"math"
	"net"
	"net/netip"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// A session is the state of the datagrams to and from one peer. It accepts each datagram at most once,
// and only if the peer created it during this session.
//
// At startup, each node chooses a random number, called its run. A session begins with a random challenge to
// the peer. The first datagram that the session accepts from a run of the peer must echo this
// challenge. After that, the session accepts only later datagrams from that run, each once. It also
// replaces the challenge, so an earlier run of the peer cannot know the next one.
//
// If a node refuses a datagram because it does not know the run, it replies with its challenge. So two
// nodes accept each other's messages after three datagrams.
type session struct {
	bundles bool // the peer reads them

	name    string
	id      uint64
	address netip.AddrPort
	socket  unix.Sockaddr // address, for the kernel

	challenge uint64 // to the peer
	proof     uint64 // the peer's newest challenge to this node; 0: unknown
	run       uint64 // the peer's run; 0: none was accepted
	newest    uint32 // the highest number accepted from run
	seen      uint64 // bit i is set if the datagram newest-i was accepted, or must not be

	answered time.Time // when the peer last replied
	greeted  time.Time // when the first unanswered hello was sent; zero: none
}

// window is how far a datagram's number may lag behind the newest one.
const window = 64

// accept reports whether an authentic datagram with that header is accepted.
func (s *session) accept(h datagramHeader) bool {
	switch behind := s.newest - h.number; {
	case h.run != s.run || s.run == 0: // no node has run 0, but without a key anyone can claim it
		if h.proof != s.challenge {
			return false
		}
		s.run, s.newest, s.seen = h.run, h.number, math.MaxUint64
		s.proof, s.challenge, s.bundles = h.challenge, randomNumber(), false
	case h.number > s.newest:
		s.seen = s.seen<<(h.number-s.newest) | 1
		s.newest, s.proof = h.number, h.challenge
	case behind >= window || s.seen>>behind&1 != 0:
		return false
	default:
		s.seen |= 1 << behind
	}
	return true
}

// silent returns how long the peer has left hellos unanswered.
func (s *session) silent() time.Duration {
	if s.greeted.IsZero() {
		return 0
	}
	return time.Since(s.greeted)
}

func (s *session) setAddress(a netip.AddrPort) {
	if s.address == a {
		return
	}
	s.address = a
	if ip := a.Addr().Unmap(); ip.Is4() {
		s.socket = &unix.SockaddrInet4{Port: int(a.Port()), Addr: ip.As4()}
		return
	}
	zone, err := strconv.ParseUint(a.Addr().Zone(), 10, 32)
	if link, linkErr := net.InterfaceByName(a.Addr().Zone()); err != nil && linkErr == nil {
		zone = uint64(link.Index)
	}
	s.socket = &unix.SockaddrInet6{Port: int(a.Port()), Addr: a.Addr().As16(), ZoneId: uint32(zone)}
}

// randomNumber returns a random number other than 0.
func randomNumber() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return max(binary.BigEndian.Uint64(b[:]), 1)
}

// send sends a datagram to a peer. proof is the peer's challenge. The caller must hold mu.
func (d *Datagrams) send(to *session, kind byte, proof uint64, message []byte) error {
	if d.number == math.MaxUint32 {
		d.run, d.number = randomNumber(), 0
	}
	d.number++
	header := appendHeader(d.sealed[:0], datagramHeader{
		kind: kind, cluster: d.cluster, from: d.self, to: to.id,
		proof: proof, challenge: to.challenge, run: d.run, number: d.number,
	})
	if kind != kindMessage {
		message = []byte(readsBundles)
	}
	if datagram := seal(d.keys[0], header, message); !d.hold(to, datagram) {
		return d.transmit(to, datagram)
	}
	return nil
}

// open returns the message of a packet and its sender, or false if the packet has no message for
// this node. The message is valid until the next call. Packets from unknown senders cost no more than
// a look at their header.
func (d *Datagrams) open(packet []byte) (from string, message []byte, ok bool) {
	h, ok := parseHeader(packet)
	if !ok {
		if d.Other != nil {
			d.Other(packet)
		}
		return "", nil, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.sessions[h.from]
	if s == nil || h.cluster != d.cluster || h.to != d.self || d.closed {
		return "", nil, false
	}
	if message, ok = d.decrypt(packet); !ok {
		return "", nil, false
	}
	before := s.run
	if !s.accept(h) {
		if h.run != before && h.kind != kindAnswer {
			_ = d.send(s, kindAnswer, h.challenge, nil)
		}
		return "", nil, false
	}
	if h.kind == kindMessage {
		return s.name, message, true
	}
	s.bundles = bytes.HasPrefix(message, []byte(readsBundles))
	switch h.kind {
	case kindHello:
		_ = d.send(s, kindAnswer, s.proof, nil)
	case kindAnswer:
		s.answered, s.greeted = time.Now(), time.Time{}
		if h.run != before { // the peer may not have accepted this node's run yet
			_ = d.send(s, kindHello, s.proof, nil)
		}
	}
	return "", nil, false
}

// decrypt returns the message in a packet that was sealed with one of the keys.
func (d *Datagrams) decrypt(packet []byte) ([]byte, bool) {
	for _, key := range d.keys {
		if message, err := unseal(key, d.plain[:0], packet); err == nil {
			return message, true
		}
	}
	return nil, false
}
