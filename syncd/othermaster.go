package syncd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ListenForMaster waits for a sync message with the sync id, interface, group and port of daemon,
// and returns its sender. Linux does not deliver a master's messages to its own host. If daemon is
// a master, the sender is therefore another master with the same id, and standbys receive the
// connections of both. local reports whether an address belongs to this host, whose agent may send
// messages to its own backup daemon; nil means that there are no such messages. ListenForMaster
// returns the zero Addr if no message arrives within the given time or before ctx is done.
func ListenForMaster(ctx context.Context, daemon ipvs.Daemon, within time.Duration, local func(netip.Addr) bool) (netip.Addr, error) {
	conn, err := joinGroup(daemon)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("listen on sync group %s on %s: %w", daemon.Group, daemon.Interface, err)
	}
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(within)); err != nil {
		return netip.Addr{}, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()
	var head [2]byte // the second byte is the sync id in both protocol versions
	for {
		n, from, err := conn.ReadFromUDPAddrPort(head[:])
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return netip.Addr{}, nil
		case err != nil:
			return netip.Addr{}, fmt.Errorf("listen on sync group %s on %s: %w", daemon.Group, daemon.Interface, err)
		case n == len(head) && uint32(head[1]) == daemon.SyncID:
			if sender := from.Addr().Unmap().WithZone(""); local == nil || !local(sender) {
				return sender, nil
			}
		}
	}
}

// joinGroup returns a socket that receives the same messages as the backup daemon of d. Package net
// cannot bind to a multicast group, or join one on an interface without an address.
func joinGroup(d ipvs.Daemon) (*net.UDPConn, error) {
	index, err := Host{}.Index(d.Interface)
	if err != nil {
		return nil, err
	}
	family := unix.AF_INET
	var address unix.Sockaddr = &unix.SockaddrInet4{Port: int(d.Port)}
	if d.Group.Is4() {
		address.(*unix.SockaddrInet4).Addr = d.Group.As4()
	} else {
		family = unix.AF_INET6
		address = &unix.SockaddrInet6{Port: int(d.Port), Addr: d.Group.As16(), ZoneId: uint32(index)}
	}
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), "sync group")
	defer file.Close() // the connection has a duplicate
	if err := errors.Join(host.BindAcrossVRFs(fd, index), unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)); err != nil {
		return nil, err
	}
	if err := unix.Bind(fd, address); err != nil {
		return nil, err
	}
	if d.Group.Is4() {
		err = unix.SetsockoptIPMreqn(fd, unix.IPPROTO_IP, unix.IP_ADD_MEMBERSHIP, &unix.IPMreqn{Multiaddr: d.Group.As4(), Ifindex: int32(index)})
	} else {
		err = unix.SetsockoptIPv6Mreq(fd, unix.IPPROTO_IPV6, unix.IPV6_JOIN_GROUP, &unix.IPv6Mreq{Multiaddr: d.Group.As16(), Interface: uint32(index)})
	}
	if err != nil {
		return nil, err
	}
	conn, err := net.FilePacketConn(file)
	if err != nil {
		return nil, err
	}
	return conn.(*net.UDPConn), nil
}
