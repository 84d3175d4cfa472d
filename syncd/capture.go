package syncd

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	maxPacket = 1<<16 - 1
	// captureBuffer holds about 150,000 records while the agent does not run. The kernel allocates only what it uses.
	captureBuffer = 4 << 20
)

// A Capture reads the messages that the master daemon of this host sends. The kernel delivers them to no socket of
// this host, so it needs a packet socket. While it is open, each packet on the daemon's interface costs more.
type Capture struct {
	conn     *packet.Conn
	packet   []byte
	datagram datagram
	first    uint16 // port
	ports    int
}

// OpenCapture returns a Capture for a running master daemon, as the kernel lists it. It needs CAP_NET_RAW.
func OpenCapture(master ipvs.Daemon) (*Capture, error) {
	index, err := Host{}.Index(master.Interface)
	if err != nil {
		return nil, err
	}
	filter, err := bpf.Assemble(outgoingTo(master.Group))
	if err != nil {
		return nil, err
	}
	conn, err := packet.Listen(&net.Interface{Index: index}, packet.Datagram, unix.ETH_P_ALL, &packet.Config{Filter: filter})
	if err != nil {
		return nil, fmt.Errorf("open a packet socket on %s: %w", master.Interface, err)
	}
	// With the default size, a burst overflows sooner. Dropped reports that.
	_ = control(conn, func(fd int) error {
		return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, captureBuffer)
	})
	return &Capture{conn: conn, packet: make([]byte, maxPacket), first: master.Port, ports: syncPorts()}, nil
}

// Next waits for a message, which is valid until the next call. One goroutine at a time may call it. It returns
// an error after Close, and when the interface goes down.
func (c *Capture) Next() ([]byte, error) {
	for {
		n, _, err := c.conn.ReadFrom(c.packet)
		if err != nil {
			return nil, err
		}
		udp := c.datagram.add(c.packet[:n])
		if len(udp) > udpHeader && int(binary.BigEndian.Uint16(udp[2:])-c.first) < c.ports {
			return udp[udpHeader:], nil
		}
	}
}

// Dropped returns the number of packets for which the socket had no room, since the last call.
func (c *Capture) Dropped() (uint64, error) {
	stats, err := c.conn.Stats()
	if err != nil {
		return 0, err
	}
	return uint64(stats.Drops), nil
}

// Close closes the socket.
func (c *Capture) Close() error { return c.conn.Close() }

// outgoingTo returns a filter for the packets that this host sends to a group.
func outgoingTo(group netip.Addr) []bpf.Instruction {
	protocol, at := uint32(unix.ETH_P_IP), uint32(16)
	if group.Is6() {
		protocol, at = unix.ETH_P_IPV6, 24
	}
	var program []bpf.Instruction
	require := func(load bpf.Instruction, value uint32) {
		program = append(program, load, bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 1}, bpf.RetConstant{Val: 0})
	}
	require(bpf.LoadExtension{Num: bpf.ExtType}, unix.PACKET_OUTGOING)
	require(bpf.LoadExtension{Num: bpf.ExtProto}, protocol)
	for rest := group.AsSlice(); len(rest) > 0; rest, at = rest[4:], at+4 {
		require(bpf.LoadAbsolute{Off: at, Size: 4}, binary.BigEndian.Uint32(rest))
	}
	return append(program, bpf.RetConstant{Val: maxPacket})
}

// A datagram puts together the fragments of messages that exceed the MTU, as the default size does in many clouds.
// They leave the host in order. If another daemon thread interrupts them, the message is left to the comparisons.
type datagram struct {
	id    uint32
	bytes []byte
}

// add takes an IP packet, and returns the UDP datagram that it completes, or nil.
func (d *datagram) add(packet []byte) []byte {
	f, ok := parseFragment(packet)
	switch {
	case !ok:
		return nil
	case f.offset == 0 && !f.more:
		return f.payload
	case f.offset == 0:
		d.id, d.bytes = f.id, d.bytes[:0]
	case f.id != d.id || f.offset != len(d.bytes):
		return nil
	}
	if d.bytes = append(d.bytes, f.payload...); f.more {
		return nil
	}
	return d.bytes
}

// A fragment is a part of a UDP datagram, or all of it.
type fragment struct {
	id      uint32
	offset  int
	more    bool
	payload []byte
}

func parseFragment(p []byte) (f fragment, udp bool) {
	const header6, fragment6 = 40, 8
	be := binary.BigEndian
	switch {
	case len(p) >= ipHeader && p[0]>>4 == 4 && len(p) >= 4*int(p[0]&0xf):
		field := be.Uint16(p[6:])
		return fragment{uint32(be.Uint16(p[4:])), 8 * int(field&0x1fff), field&0x2000 != 0, p[4*int(p[0]&0xf):]}, p[9] == unix.IPPROTO_UDP
	case len(p) < header6+fragment6 || p[0]>>4 != 6:
		return f, false
	case p[6] == unix.IPPROTO_FRAGMENT:
		field := be.Uint16(p[header6+2:])
		return fragment{be.Uint32(p[header6+4:]), int(field &^ 7), field&1 != 0, p[header6+fragment6:]}, p[header6] == unix.IPPROTO_UDP
	}
	return fragment{payload: p[header6:]}, p[6] == unix.IPPROTO_UDP
}
