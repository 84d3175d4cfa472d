package syncd

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestListenForMaster sends messages from several masters to the loopback interface.
func TestListenForMaster(t *testing.T) {
	for _, group := range []string{"224.0.0.81", "ff02::81"} {
		t.Run(group, func(t *testing.T) {
			master := ipvs.Daemon{State: ipvs.Master, Interface: "lo", SyncID: 7, Group: netip.MustParseAddr(group), Port: freePort(t)}
			if from, err := ListenForMaster(t.Context(), master, time.Millisecond, nil); err != nil || from.IsValid() {
				t.Errorf("silence: sender %v, error %v", from, err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			if from, err := ListenForMaster(ctx, master, time.Hour, nil); err != nil || from.IsValid() {
				t.Errorf("cancelled: sender %v, error %v", from, err)
			}
			if group == "ff02::81" {
				return // Linux has no route for IPv6 multicast on the loopback interface
			}
			send := sender(t, master)
			defer send(8)()
			if from, err := ListenForMaster(t.Context(), master, 100*time.Millisecond, nil); err != nil || from.IsValid() {
				t.Errorf("another id: sender %v, error %v", from, err)
			}
			defer send(7)()
			if from, err := ListenForMaster(t.Context(), master, time.Minute, nil); err != nil || !from.IsLoopback() {
				t.Errorf("the same id: sender %v, error %v", from, err)
			}
			if from, err := ListenForMaster(t.Context(), master, 100*time.Millisecond, netip.Addr.IsLoopback); err != nil || from.IsValid() {
				t.Errorf("from this host: sender %v, error %v", from, err)
			}
		})
	}
	if _, err := ListenForMaster(t.Context(), ipvs.Daemon{Interface: "no-such-iface", Group: netip.MustParseAddr("224.0.0.81")}, time.Hour, nil); err == nil {
		t.Error("no error for a missing interface")
	}
}

func freePort(t *testing.T) uint16 {
	t.Helper()
	conn, err := net.ListenUDP("udp", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Port()
}

// sender returns a function that sends empty messages with a sync id to the group of d, until the
// function that it returns is called.
func sender(t *testing.T, d ipvs.Daemon) (send func(id byte) (stop func())) {
	t.Helper()
	conn, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	index, err := Host{}.Index(d.Interface)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := conn.(*net.UDPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	_ = raw.Control(func(fd uintptr) {
		err = unix.SetsockoptIPMreqn(int(fd), unix.IPPROTO_IP, unix.IP_MULTICAST_IF, &unix.IPMreqn{Ifindex: int32(index)})
	})
	if err != nil {
		t.Fatal(err)
	}
	to := net.UDPAddrFromAddrPort(netip.AddrPortFrom(d.Group, d.Port))
	return func(id byte) func() {
		stop, done := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(done)
			for {
				select {
				case <-stop:
					return
				case <-time.After(time.Millisecond):
					_, _ = conn.WriteTo([]byte{0, id, 0, 8, 0, 1, 0, 0}, to)
				}
			}
		}()
		return func() { close(stop); <-done }
	}
}
