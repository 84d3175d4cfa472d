package kernel_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// patience is how long a test waits for an expected packet. An emulated kernel may be many times
// slower than a real machine.
const patience = 20 * time.Second

// The addresses of a lan. The client also has every address in 10.9.1.0/24.
var (
	virtual  = netip.MustParseAddrPort("10.9.0.100:80")
	director = netip.MustParseAddr("10.9.0.1")
	client   = netip.MustParseAddr("10.9.0.2")
	silent   = netip.MustParseAddrPort("10.9.0.99:80") // accepts packets and never replies
	servers  = []netip.AddrPort{
		netip.MustParseAddrPort("10.9.0.21:80"), netip.MustParseAddrPort("10.9.0.22:80"), netip.MustParseAddrPort("10.9.0.23:80"),
	}
)

// lan is a network with an IPVS host, a client and real servers. The IPVS host is the test's own
// namespace, and has the bridge that connects them all.
type lan struct {
	*kernel.Client
	t       *testing.T
	client  *host
	servers map[netip.AddrPort]*host
}

// newLAN creates a lan. Each real server has the virtual address, and answers each byte and each
// datagram with its number, which is the last byte of its address.
func newLAN(t *testing.T) *lan {
	t.Helper()
	l := &lan{Client: dial(t), t: t, servers: map[netip.AddrPort]*host{}}
	lo, err := netlink.LinkByName("lo")
	must(t, err)
	must(t, netlink.LinkSetUp(lo))
	must(t, netlink.AddrAdd(lo, address(virtual.Addr(), 32)))
	bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "lan"}}
	must(t, netlink.LinkAdd(bridge))
	must(t, netlink.AddrAdd(bridge, address(director, 24)))
	must(t, netlink.LinkSetUp(bridge))
	must(t, netlink.RouteAdd(&netlink.Route{LinkIndex: bridge.Index, Dst: clients, Gw: client.AsSlice()}))
	l.client = l.join(bridge, client, func(lo, eth netlink.Link) error {
		return errors.Join(
			netlink.RouteAdd(&netlink.Route{LinkIndex: lo.Attrs().Index, Dst: clients, Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_LOCAL, Scope: netlink.SCOPE_HOST}),
			netlink.RouteAdd(&netlink.Route{LinkIndex: eth.Attrs().Index, Dst: address(virtual.Addr(), 32).IPNet, Gw: director.AsSlice()}),
		)
	})
	for _, server := range servers {
		l.servers[server] = l.join(bridge, server.Addr(), func(lo, eth netlink.Link) error {
			return errors.Join(
				netlink.AddrAdd(lo, address(virtual.Addr(), 32)),
				netlink.RouteAdd(&netlink.Route{LinkIndex: eth.Attrs().Index, Dst: clients, Gw: client.AsSlice()}),
				l.serve(server.Addr().As4()[3]),
			)
		})
	}
	// A bridge forgets its neighbors when a new port changes its address.
	must(t, netlink.NeighAdd(&netlink.Neigh{
		LinkIndex: bridge.Index, IP: silent.Addr().AsSlice(), HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 99}, State: netlink.NUD_PERMANENT,
	}))
	return l
}

var clients = address(netip.MustParseAddr("10.9.1.0"), 24).IPNet

func address(a netip.Addr, bits int) *netlink.Addr {
	return &netlink.Addr{IPNet: &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(bits, 32)}}
}

// host is a network namespace that ends with the test.
type host struct {
	calls chan func()
}

// do runs f on a thread in the namespace of h.
func (h *host) do(f func() error) error {
	result := make(chan error)
	h.calls <- func() { result <- f() }
	return <-result
}

// join adds a host to the bridge. configure runs in its namespace.
func (l *lan) join(bridge netlink.Link, a netip.Addr, configure func(lo, eth netlink.Link) error) *host {
	l.t.Helper()
	h := &host{make(chan func())}
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
		for call := range h.calls {
			call()
		}
	}()
	l.t.Cleanup(func() { close(h.calls) })
	var ns netns.NsHandle
	must(l.t, h.do(func() (err error) {
		ns, err = netns.New()
		return err
	}))
	defer ns.Close()
	port := netlink.LinkAttrs{Name: fmt.Sprintf("port%d", a.As4()[3]), MasterIndex: bridge.Attrs().Index}
	veth := &netlink.Veth{LinkAttrs: port, PeerName: "eth0", PeerNamespace: netlink.NsFd(ns)}
	must(l.t, netlink.LinkAdd(veth))
	must(l.t, netlink.LinkSetUp(veth))
	must(l.t, h.do(func() error {
		lo, err1 := netlink.LinkByName("lo")
		eth, err2 := netlink.LinkByName("eth0")
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		return errors.Join(netlink.LinkSetUp(lo), netlink.LinkSetUp(eth), netlink.AddrAdd(eth, address(a, 24)), configure(lo, eth))
	}))
	return h
}

// serve answers clients with number, in the namespace of the current thread.
func (l *lan) serve(number byte) error {
	stream, err1 := net.ListenTCP("tcp4", &net.TCPAddr{Port: int(virtual.Port())})
	datagrams, err2 := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(virtual))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	l.t.Cleanup(func() {
		_ = stream.Close()
		_ = datagrams.Close()
	})
	go func() {
		var b [1]byte
		for {
			_, from, err := datagrams.ReadFromUDPAddrPort(b[:])
			if err != nil {
				return
			}
			_, _ = datagrams.WriteToUDPAddrPort([]byte{number}, from)
		}
	}()
	go func() {
		for {
			conn, err := stream.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(l.t.Context(), func() { _ = conn.Close() }) // the client's reset may not arrive
			go func() {
				defer conn.Close()
				for b := []byte{0}; ; {
					if _, err := io.ReadFull(conn, b); err != nil {
						return
					}
					if _, err := conn.Write([]byte{number}); err != nil {
						return
					}
				}
			}()
		}
	}()
	return nil
}

// connect opens a socket of the client for the virtual address. kind is unix.SOCK_STREAM or
// unix.SOCK_DGRAM. It does not wait for the answer: the first write does, and fails if the connection
// is refused.
func (l *lan) connect(kind int, from netip.AddrPort) *os.File {
	l.t.Helper()
	var fd int
	must(l.t, l.client.do(func() (err error) {
		fd, err = unix.Socket(unix.AF_INET, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if err == nil { // close with a reset, so that no state is left behind
			err = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
		}
		if err == nil {
			err = unix.Bind(fd, &unix.SockaddrInet4{Port: int(from.Port()), Addr: from.Addr().As4()})
		}
		if err == nil {
			err = unix.Connect(fd, &unix.SockaddrInet4{Port: int(virtual.Port()), Addr: virtual.Addr().As4()})
		}
		if errors.Is(err, unix.EINPROGRESS) {
			err = nil
		}
		return err
	}))
	conn := os.NewFile(uintptr(fd), from.String())
	l.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// socket is an *os.File or a net.Conn.
type socket interface {
	io.ReadWriter
	SetDeadline(time.Time) error
}

// ask returns the number of the server that answers on conn.
func ask(conn socket, within time.Duration) (byte, error) {
	b := []byte{0}
	err := conn.SetDeadline(time.Now().Add(within))
	if err == nil {
		_, err = conn.Write(b)
	}
	if err == nil {
		_, err = io.ReadFull(conn, b)
	}
	return b[0], err
}

// visit opens a connection from each of several client addresses at the same time. It returns
// the numbers of the servers that answer, with 0 for a refused connection.
func (l *lan) visit(addresses int) []byte {
	l.t.Helper()
	servers := make([]byte, addresses)
	var wg sync.WaitGroup
	for i := range addresses {
		conn := l.connect(unix.SOCK_STREAM, netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, 1, byte(i)}), 0))
		wg.Go(func() {
			defer conn.Close()
			server, err := ask(conn, patience)
			if err != nil && !errors.Is(err, unix.ECONNREFUSED) {
				l.t.Error(err)
			}
			servers[i] = server
		})
	}
	wg.Wait()
	return servers
}

// set makes the kernel's table equal to want.
func (l *lan) set(want ipvs.Table) {
	l.t.Helper()
	have, err := l.Table(l.t.Context())
	must(l.t, err)
	must(l.t, errors.Join(l.Apply(l.t.Context(), ipvs.Diff(have, want.Bare()))...))
}

// sysctl changes a setting under net.ipv4.vs on the IPVS host.
func (l *lan) sysctl(name, value string) {
	l.t.Helper()
	must(l.t, os.WriteFile("/proc/sys/net/ipv4/vs/"+name, []byte(value), 0))
}
