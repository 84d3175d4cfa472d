package syncd

import (
	"cmp"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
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
	index, _ := Host{}.Index(master.Interface)
	conn, err := dialerAt(index, from).Dial("udp4", netip.AddrPortFrom(master.Group, master.Port).String())
	if err == nil {
		_ = conn.Close() // unused
	}
	return errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENETUNREACH)
}

// dialerAt returns a dialer that reaches the link with that index, or the default VRF if it is 0, from any VRF.
func dialerAt(index int, from net.Addr) *net.Dialer {
	return &net.Dialer{LocalAddr: from, Control: func(_, _ string, c syscall.RawConn) (err error) {
		failed := c.Control(func(fd uintptr) { err = host.BindAcrossVRFs(int(fd), index) })
		return cmp.Or(failed, err)
	}}
}
