package peer

import (
	"context"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// marks returns the traffic class and the priority of a socket.
func marks(t *testing.T, socket any, v6 bool) (got [2]int) {
	t.Helper()
	raw, err := socket.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Error(err)
		return got
	}
	_ = raw.Control(func(fd uintptr) {
		if got[0], _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_TOS); v6 {
			got[0], _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_TCLASS)
		}
		got[0] &^= 3 // ECN
		got[1], _ = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PRIORITY)
	})
	return got
}

func TestOnlyControlMessagesHavePriority(t *testing.T) {
	control := [2]int{0xc0, 6}
	for ip, v6 := range map[string]bool{"127.0.0.1": false, "::1": true} {
		t.Run(ip, func(t *testing.T) {
			datagrams, err := NewDatagrams(netip.AddrPortFrom(netip.MustParseAddr(ip), 0), "", nil)
			if err != nil {
				t.Fatal(err)
			}
			if err := datagrams.listen(); err != nil {
				t.Log(err)
				testenv.Skip(t, "needs IPv6")
			}
			defer datagrams.close()
			served := make(chan [2]int)
			n := run(t, ip, nil, func(p *Port) {
				p.Serve = func(_ context.Context, conn net.Conn, _ Preface) { served <- marks(t, conn, v6) }
			})
			if udp, tcp := marks(t, datagrams.conn, v6), marks(t, n.listener, v6); udp != control || tcp != control {
				t.Errorf("datagrams %v, listener %v, want %v", udp, tcp, control)
			}
			for stream, want := range map[string][2]int{StreamRaft: control, StreamRequest: control, StreamBytes: {}, StreamSync: {}} {
				conn, err := n.Dial(t.Context(), stream, "", n.address)
				if err != nil {
					t.Fatal(err)
				}
				if caller, called := marks(t, conn.(*dialedConn).Conn, v6), <-served; caller != want || called != want {
					t.Errorf("%s: caller %v, called node %v, want %v", stream, caller, called, want)
				}
				conn.Close()
			}
		})
	}
}
