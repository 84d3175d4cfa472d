package syncd

import (
	"encoding/binary"
	"errors"
	"net"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// lostSource reports whether a running master daemon sends from an IPv4 address that this host no longer has. The
// kernel chooses the address at the start, on Loopback that of another interface, and without it sends nothing.
func (Host) lostSource(master ipvs.Daemon) bool {
	if master.State != ipvs.Master || !master.Group.Is4() {
		return false
	}
	sockets, err := socketsWith(master, remoteColumn)
	if err != nil || len(sockets) == 0 {
		return false
	}
	word, err := strconv.ParseUint(sockets[0].local[:8], 16, 32)
	if err != nil || word == 0 {
		return false
	}
	// Connecting sends nothing, but looks up the route as the daemon does.
	from := &net.UDPAddr{IP: binary.NativeEndian.AppendUint32(nil, uint32(word))}
	conn, err := net.DialUDP("udp4", from, &net.UDPAddr{IP: master.Group.AsSlice(), Port: int(master.Port)})
	if err == nil {
		_ = conn.Close() // unused
	}
	return errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENETUNREACH)
}
