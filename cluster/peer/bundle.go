package peer

import (
	"bytes"
	"encoding/binary"
)

// A bundle is several datagrams in one packet, which wakes the receiver only once: bundleProtocol, and then each
// datagram after its length in two bytes. It may follow a beacon. Each part has its own authentication.
const (
	bundleProtocol = "IHM1"
	// readsBundles is the message in the hellos and answers of a node that does. 0.8.0 sends no bundles without it.
	readsBundles = "b"
	// beaconLength is the offset at which a beacon has its length, in two bytes.
	beaconLength = 8
)

// Bundle calls f, which must not block. The messages that are sent meanwhile to the receiver of this node's beacons
// leave with the next beacon, or else when f returns.
func (d *Datagrams) Bundle(f func()) {
	d.mu.Lock()
	d.bundling = d.beaconErr == nil
	d.mu.Unlock()
	f()
	d.Flush()
}

// Flush sends the messages that Bundle holds back.
func (d *Datagrams) Flush() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.flush()
}

// hold reports whether a datagram waits for a beacon. The caller must hold mu.
func (d *Datagrams) hold(to *session, datagram []byte) bool {
	if !d.bundling || !to.bundles || to.address != d.beacons.address || max(len(d.held), len(bundleProtocol))+2+len(datagram) > maxPacket {
		return false
	}
	if len(d.held) == 0 {
		d.held = append(d.held, bundleProtocol...)
	}
	d.held = append(binary.BigEndian.AppendUint16(d.held, uint16(len(datagram))), datagram...)
	return true
}

// flush ends the wait for a beacon. The caller must hold mu.
func (d *Datagrams) flush() {
	if len(d.held) > 0 {
		_ = d.write(&d.beacons, d.held) // as if it was lost on the way
	}
	d.held, d.bundling = d.held[:0], false
}

// deliver passes on the messages in a datagram or a bundle.
func (d *Datagrams) deliver(packet []byte) {
	one := func(datagram []byte) {
		if from, message, ok := d.open(datagram); ok {
			d.Receive(from, message)
		}
	}
	rest, bundled := bytes.CutPrefix(packet, []byte(bundleProtocol))
	if !bundled {
		one(packet)
	}
	for bundled && len(rest) >= 2 {
		end := min(2+lengthAt(rest, 0), len(rest))
		one(rest[2:end])
		rest = rest[end:]
	}
}

// lengthAt reads a length of two bytes. If that is missing or too large, it returns the length of b.
func lengthAt(b []byte, offset int) int {
	if len(b) < offset+2 {
		return len(b)
	}
	return min(len(b), int(binary.BigEndian.Uint16(b[offset:])))
}
