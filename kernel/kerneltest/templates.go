package kerneltest

import (
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// abandonedPort marks a persistence template that the kernel has given up (ip_vs_check_template).
const abandonedPort = 65535

// AbandonedTemplates checks how Linux marks a persistence template whose server is gone. It sends packets, and so is not
// a part of Run, and not for package memkernel. open is like that of Run, and leaves its goroutine in the kernel's network
// namespace. There, InterfaceUp must have the address 10.99.0.1/24.
func AbandonedTemplates(t *testing.T, open func(t *testing.T) Kernel) {
	at := netip.MustParseAddrPort
	virtual := at("10.99.0.100:53")
	keepsKey := host.Linux().AtLeast(7, 1)

	for _, c := range []struct {
		name          string
		key           ipvs.ServiceKey
		first, second netip.AddrPort
	}{
		{"one port", ipvs.ServiceAt(ipvs.UDP, virtual), at("10.99.0.21:53"), at("10.99.0.22:53")},
		{"all ports", ipvs.ServiceAt(ipvs.UDP, at("10.99.0.100:0")), at("10.99.0.21:0"), at("10.99.0.22:0")},
		{"a mark", ipvs.ServiceMarked(ipvs.IPv4, 7), at("10.99.0.21:0"), at("10.99.0.22:0")},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := open(t)
			addPersistent(t, k, c.key, c.first)
			send(t, virtual, c.key.FWMark)
			must(t, k.DeleteDestination(t.Context(), c.key, c.first))
			must(t, k.AddDestination(t.Context(), c.key, ipvs.Destination{Addr: c.second, Forward: ipvs.Masq, Weight: 1}))
			send(t, virtual, c.key.FWMark)

			list := templates(t)
			if len(list) != 2 || list[0].Server != netip.AddrPortFrom(c.first.Addr(), abandonedPort) || list[1].Server != c.second {
				t.Fatalf("want an abandoned template and its successor: %+v", list)
			}
			want := list[1].Virtual
			if !keepsKey {
				want = netip.AddrPortFrom(want.Addr(), abandonedPort)
			}
			if list[0].Virtual != want {
				t.Errorf("the abandoned template is for %s, want %s", list[0].Virtual, want)
			}
		})
	}

	t.Run("a server with the mark's port", func(t *testing.T) {
		addPersistent(t, open(t), ipvs.ServiceAt(ipvs.UDP, virtual), at("10.99.0.21:65535"))
		send(t, virtual, 0)
		send(t, virtual, 0)

		want := 1
		if keepsKey { // the kernel never finds the first one again
			want = 2
		}
		if list := templates(t); len(list) != want {
			t.Errorf("want %d templates: %+v", want, list)
		}
	})
}

func addPersistent(t *testing.T, k Kernel, key ipvs.ServiceKey, server netip.AddrPort) {
	t.Helper()
	must(t, k.AddService(t.Context(), ipvs.Service{Key: key, Scheduler: "rr", Persistence: ipvs.Persistence{Timeout: 300}}.Normalize()))
	must(t, k.AddDestination(t.Context(), key, ipvs.Destination{Addr: server, Forward: ipvs.Masq, Weight: 1}))
}

// send starts a UDP flow. Its socket stays open, so that the next flow has another port.
func send(t *testing.T, to netip.AddrPort, mark uint32) {
	t.Helper()
	d := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { must(t, unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, int(mark))) })
	}}
	conn, err := d.DialContext(t.Context(), "udp", to.String())
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })

	_, err = conn.Write([]byte("x"))
	must(t, err)
}

// templates returns those of the flows of send, by their servers.
func templates(t *testing.T) (list []ipvs.Connection) {
	t.Helper()
	must(t, kernel.ClientConnections(t.Context(), netip.MustParseAddr("10.99.0.1"), func(c ipvs.Connection) {
		if c.Template() {
			list = append(list, c)
		}
	}))
	slices.SortFunc(list, func(a, b ipvs.Connection) int { return a.Server.Compare(b.Server) })
	return list
}
