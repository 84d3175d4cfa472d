package staleconns

import (
	"errors"
	"fmt"
	"slices"

	"github.com/mdlayher/netlink"
	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// connected has a bit for each state in which a socket waits for its peer. An unconnected UDP socket is in TCP_CLOSE.
const connected = 0xffe &^ (1<<vlink.TCP_LISTEN | 1<<vlink.TCP_CLOSE | 1<<vlink.TCP_TIME_WAIT)

type socket struct {
	tuple // from this host
	host.Socket
}

// findSockets returns the connected sockets whose own address is a VIP, and their TCP clients on this host. Any other
// client of a VIP talks to the new owner. After an error, the list holds what could be read.
func findSockets(vips addresses) (list []socket, failed error) {
	var clients []socket
	served := map[tuple]bool{}
	for _, protocol := range []uint8{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
		for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} { // an IPv6 socket may have an IPv4 connection
			err := eachSocket(family, protocol, func(s socket) {
				if vips[s.from.Addr()] {
					list, served[s.reversed()] = append(list, s), true
				} else if vips[s.to.Addr()] && protocol == unix.IPPROTO_TCP {
					clients = append(clients, s)
				}
			})
			if err != nil {
				failed = fmt.Errorf("list the sockets, which needs the kernel modules tcp_diag and udp_diag: %w", err)
			}
		}
	}
	// Clients come first: after an interrupted sweep, only their servers' sockets identify them.
	return append(slices.DeleteFunc(clients, func(s socket) bool { return !served[s.tuple] }), list...), failed
}

// tcpSockets returns the connected TCP sockets that are wanted.
func tcpSockets(wanted func(tuple) bool) (list []socket, failed error) {
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		err := eachSocket(family, unix.IPPROTO_TCP, func(s socket) {
			if wanted(s.tuple) {
				list = append(list, s)
			}
		})
		if err != nil {
			failed = fmt.Errorf("list the sockets, which needs the kernel module tcp_diag: %w", err)
		}
	}
	return list, failed
}

func eachSocket(family, protocol uint8, visit func(socket)) error {
	return host.EachSocket(family, protocol, connected, func(s host.Socket) {
		visit(socket{tuple{protocol: protocol, from: s.Local, to: s.Remote}, s})
	})
}

// endSockets makes the sockets fail with ECONNABORTED.
func endSockets(list []socket, away func() bool) (ended int, failed error) {
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return 0, fmt.Errorf("close sockets: %w", err)
	}
	defer conn.Close()
	return destroy(conn, list, away)
}

func destroy(conn *netlink.Conn, list []socket, away func() bool) (ended int, failed error) {
	for _, s := range list {
		if !away() {
			break
		}
		switch _, err := conn.Execute(s.Request(unix.SOCK_DESTROY, netlink.Acknowledge)); {
		case err == nil:
			ended++
		case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ESTALE): // closed in the meantime
		case errors.Is(err, unix.EOPNOTSUPP):
			failed = errors.New("the kernel cannot close sockets: it lacks CONFIG_INET_DIAG_DESTROY")
		default:
			failed = fmt.Errorf("close the socket from %s to %s: %w", s.from, s.to, err)
		}
	}
	return ended, failed
}
