package natrules

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"regexp"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestSharedServices(t *testing.T) {
	for other, want := range map[string]bool{
		translated("tcp://10.9.0.101:80", "10.9.0.21:5432"):             true,
		translated("tcp://10.9.0.101:5000-6000", "10.9.0.21"):           true,
		`{service: "tcp://10.9.0.101:5432", destinations: [10.9.0.21]}`: true,
		translated("tcp://10.9.0.101:80", "10.9.0.21:5433"):             false,
		translated("tcp://10.9.0.101:80", "10.9.0.22:5432"):             false,
		translated("udp://10.9.0.101:80", "10.9.0.21:5432"):             false,
	} {
		got := false
		sharedElements(tableOf(translated("tcp://10.9.0.100:80", "10.9.0.21:5432"), other), func(e element) {
			got = got || e.key[8:] == address(netip.MustParseAddr("10.9.0.100"))
		})
		if got != want {
			t.Errorf("beside %s: shared is %v", other, got)
		}
	}
}

// dialFrom opens one of several connections from the same port.
func (l *lab) dialFrom(host, network string, port int, to string) net.Conn {
	d := net.Dialer{Timeout: patience, LocalAddr: &net.TCPAddr{Port: port}, Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1) })
	}}
	if network == "udp" {
		d.LocalAddr = &net.UDPAddr{Port: port}
	}
	c := must(inHost(l, host, func() (net.Conn, error) { return d.Dial(network, l.text(to)) }))
	_ = c.SetDeadline(time.Now().Add(patience))
	return c
}

// hasState checks what IPVS thinks of a connection.
func (l *lab) hasState(c net.Conn, want string) {
	l.Helper()
	list := must(os.ReadFile("/proc/thread-self/net/ip_vs_conn"))
	if got := regexp.MustCompile(fmt.Sprintf(`TCP \S+ %04X \S+ %04X \S+ \S+ (\w+)`, local(c).Port(), peer(c).Port())).FindSubmatch(list); got == nil || string(got[1]) != want {
		l.Errorf("%s to %s is %q, want %s", local(c), peer(c), got, want)
	}
}

// A client reaches the same port of a server through two services, from one port. Either may be on the director.
func TestKernelSharedPort(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.EachKernel)
	for name, ipv6 := range map[string]bool{"IPv4": false, "IPv6": true} {
		t.Run(name, func(t *testing.T) { newLab(t, ipv6).testSharedPort() })
	}
}

// writeChecksums switches the offload of the server's link off. With it, nobody would verify them.
func writeChecksums() (any, error) {
	fd := must(unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0))
	defer unix.Close(fd)
	request := struct {
		name  [unix.IFNAMSIZ]byte
		value *[2]uint32
		_     [16]byte
	}{name: [unix.IFNAMSIZ]byte{'u', 'p', '0'}, value: &[2]uint32{unix.ETHTOOL_STXCSUM}}
	if _, _, err := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&request))); err != 0 {
		return nil, err
	}
	return nil, nil
}

func (l *lab) testSharedPort() {
	must(inHost(l, "server", writeChecksums))
	port, marked := 3000, map[*family]bool{}
	search := func() {
		if err := markClashes(l.Context(), map[*family]bool{family4: !l.ipv6, family6: l.ipv6}, marked); err != nil {
			l.Fatal(err)
		}
	}
	for _, server := range []struct{ host, at string }{{"server", "@9.21:5432"}, {director, "@9.11:5432"}} {
		both := []string{translated("tcp://@9.100:5000", server.at), translated("tcp://@9.102:5001", server.at)}
		l.serve(both...)
		listener := must(inHost(l, server.host, func() (*net.TCPListener, error) {
			return net.ListenTCP("tcp", net.TCPAddrFromAddrPort(l.at(server.at)))
		}))
		defer listener.Close()
		open := func(client, service string) (near net.Conn, far *net.TCPConn) {
			near, far = l.dialFrom(client, "tcp", port, service), must(listener.AcceptTCP())
			l.Cleanup(func() { _, _ = near.Close(), far.Close() })
			return near, far
		}
		closes := func(near, far net.Conn) {
			_ = far.Close()
			if _, err := near.Read(make([]byte, 1)); err != io.EOF {
				l.Errorf("%s to %s has no end: %v", local(near), peer(near), err)
			}
		}
		for _, client := range []string{"client", director} {
			port++
			older, olderFar := open(client, "@9.100:5000")
			newer, newerFar := open(client, "@9.102:5001")
			l.download(older, olderFar)
			search()
			closes(older, olderFar)
			_ = older.Close()
			l.hasState(newer, "ESTABLISHED")
			l.download(newer, newerFar)
			search()
			closes(newer, newerFar)
			l.hasState(newer, "FIN_WAIT")
		}
		port++
		older, far := open("client", "@9.100:5000")
		open("client", "@9.102:5001")
		l.serve(both[0]) // the other's entry stays
		l.download(older, far)
	}

	l.serve(translated("udp://@9.100:5000", "@9.21:5432"), translated("udp://@9.102:5001", "@9.21:5432"))
	server := l.listen("server", "@9.21:5432")
	older, newer := l.dialFrom("client", "udp", port, "@9.100:5000"), l.dialFrom("client", "udp", port, "@9.102:5001")
	for _, c := range []net.Conn{older, newer, older} {
		l.exchange(c, server)
	}
	_ = must(server.SyscallConn()).Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_NO_CHECK, 1) })
	l.exchange(older, server) // without a checksum
}

func TestKernelRefusesManyFlows(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Isolate(t)
	newKeeper(t, t.TempDir(), defaultSysctls()).apply(t, tableOf(examples[0]))
	var w writer
	defer w.nft.Close()
	for _, count := range []int{5000, 3} {
		flows := make([]Flow, count)
		for i := range flows {
			flows[i] = Flow{unix.IPPROTO_TCP, netip.AddrPortFrom(netip.MustParseAddr("10.8.0.1"), uint16(i)), netip.MustParseAddrPort("10.9.0.100:80")}
		}
		if err := Refuse(flows, time.Hour); err != nil {
			t.Fatal(err)
		}
		for end := time.Now().Add(patience); len(must(w.keys(family4.ended))) != count; { // the list is inexact while the kernel resizes the set
			if time.Now().After(end) {
				t.Fatalf("the set does not have %d flows", count)
			}
		}
	}
}
