package rawip

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// A Class is how urgent the packets of a socket are.
type Class struct{ trafficClass, priority int }

var (
	// Control is for small messages that keep the service up, and so must not wait behind its traffic. They
	// carry DSCP CS6, and the highest priority that needs no capability: the first band of pfifo_fast, prio and fq.
	Control = Class{48 << 2, 6}
	// Ordinary is the class of a new socket.
	Ordinary = Class{}
)

// Set gives the class to a socket of any family. A packet socket gets only the priority: see [Class.Mark].
// What the kernel refuses is left out.
func (c Class) Set(fd uintptr) {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_TOS, c.trafficClass)
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_TCLASS, c.trafficClass)
	_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PRIORITY, c.priority) // last, because IP_TOS changes it
}

// Mark writes the class into a result of [Packet], and returns that.
func (c Class) Mark(packet []byte) []byte {
	if packet[0]>>4 == 6 {
		binary.BigEndian.PutUint16(packet, 6<<12|uint16(c.trafficClass)<<4)
		return packet
	}
	const size, sumAt = 20, 10
	packet[1], packet[sumAt], packet[sumAt+1] = byte(c.trafficClass), 0, 0
	binary.BigEndian.PutUint16(packet[sumAt:], checksum(packet[:size]))
	return packet
}
