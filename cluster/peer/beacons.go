package peer

import (
	"bytes"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// beaconProtocol begins a beacon. A node that expects none drops it, like any unknown datagram.
	beaconProtocol = "IHB1"
	// drainedBuffer is the size of a socket's buffer that holds fewer than maxDrained datagrams.
	drainedBuffer = 128 << 10
	maxDrained    = 1024
)

// An inbox lets two goroutines read one socket. A beacon is read and handed on under one lock, so
// whoever holds the lock and finds the socket empty knows that no beacon is under way.
type inbox struct {
	receive func(fd int, b []byte) (int, error)

	mu       sync.Mutex
	onBeacon func([]byte) // nil: beacons are dropped
	waiting  [][]byte     // other datagrams that drain has read
	buffer   []byte       // of drain; nil before its first call
}

// OnBeacon makes receive get each datagram that begins with "IHB1"; nil ends that. Such beacons belong
// to no session, and receive must authenticate them. It must not block or keep the datagram.
func (d *Datagrams) OnBeacon(receive func(datagram []byte)) {
	d.inbox.mu.Lock()
	defer d.inbox.mu.Unlock()
	d.inbox.onBeacon = receive
}

// DrainBeacons returns when the function of OnBeacon has got all beacons that arrived before the call.
// It does not wait for Receive.
func (d *Datagrams) DrainBeacons() {
	d.mu.Lock()
	conn, raw := d.conn, d.raw
	d.mu.Unlock()
	if conn == nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		if d.inbox.drain(fd) {
			_ = conn.SetReadDeadline(time.Unix(1, 0)) // wakes receive
		}
	})
}

// SendBeacon sends a datagram as it is, followed by the messages that wait; see Bundle. It fails instead of waiting.
func (d *Datagrams) SendBeacon(to netip.AddrPort, datagram []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.beacons.setAddress(netip.AddrPortFrom(to.Addr().WithZone(""), to.Port())) // a link-local socket has its zone; a lookup may wait
	if len(d.held) > 0 && len(datagram)+len(d.held) <= maxPacket {
		datagram, d.held = append(append(d.sealed[:0], datagram...), d.held...), d.held[:0]
	}
	d.flush()
	d.beaconErr = d.write(&d.beacons, datagram)
	return d.beaconErr
}

// next copies the next datagram to b. Of a beacon, it leaves what is bundled with it.
func (in *inbox) next(fd uintptr, b []byte) (n int, beacon bool, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.waiting) == 0 {
		return in.read(fd, b)
	}
	n = copy(b, in.waiting[0])
	in.waiting[0], in.waiting = nil, in.waiting[1:]
	return n, false, nil
}

// drain empties the socket, and reports whether datagrams wait for next.
func (in *inbox) drain(fd uintptr) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.buffer == nil {
		in.buffer = make([]byte, maxPacket+1)
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, drainedBuffer)
	}
	for range maxDrained {
		n, _, err := in.read(fd, in.buffer)
		if err == unix.EAGAIN {
			break
		}
		if n > 0 && len(in.waiting) < maxDrained {
			in.waiting = append(in.waiting, bytes.Clone(in.buffer[:n]))
		}
	}
	return len(in.waiting) > 0
}

func (in *inbox) read(fd uintptr, b []byte) (n int, beacon bool, err error) {
	n, err = in.receive(int(fd), b)
	if err != nil || !bytes.HasPrefix(b[:n], []byte(beaconProtocol)) {
		return n, false, err
	}
	end := lengthAt(b[:n], beaconLength)
	if in.onBeacon != nil {
		in.onBeacon(b[:end])
	}
	return copy(b, b[end:n]), true, nil
}
