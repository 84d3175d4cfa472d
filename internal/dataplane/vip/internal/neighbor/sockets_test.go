package neighbor

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

var errRefused = errors.New("refused")

// fakeConn is a packet socket whose frames and errors come from the test.
type fakeConn struct {
	net.PacketConn // nil: the other methods are not called
	frames         chan []byte
	fail           chan error
	closed         chan struct{}
}

func (c *fakeConn) ReadFrom(buffer []byte) (int, net.Addr, error) {
	select {
	case f := <-c.frames:
		return copy(buffer, f), nil, nil
	case err := <-c.fail:
		return 0, nil, err
	case <-c.closed:
		return 0, nil, net.ErrClosed
	}
}

func (c *fakeConn) Close() error { close(c.closed); return nil }

// TestListensAgain checks that a failed socket is reported and reopened, but not at once.
func TestListensAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var opened []*fakeConn
		conn := func() *fakeConn {
			c := &fakeConn{frames: make(chan []byte), fail: make(chan error, 1), closed: make(chan struct{})}
			opened = append(opened, c)
			return c
		}
		var from []netip.Addr
		hears := false
		w := NewSockets(func(_ int, a netip.Addr, _ net.HardwareAddr) { from = append(from, a) })
		w.open = func(l Link) (*linkSockets, error) {
			return &linkSockets{link: l, arp: conn(), ip6: conn(), receive: func(on bool) error { hears = on; return nil }}, nil
		}
		defer w.Close()
		links := []Link{{Link: host.Link{Name: "eth0", Index: 2, MAC: net.HardwareAddr{2, 0, 0, 0, 0, 2}}}}
		listen := func(want error, sockets int) {
			t.Helper()
			if err := w.Listen(links); !errors.Is(err, want) || len(opened) != sockets {
				t.Errorf("listen: %v, want %v; %d sockets were opened, want %d", err, want, len(opened), sockets)
			}
			synctest.Wait()
		}
		listen(nil, 2)
		listen(nil, 2)
		if err := w.Receive(true); err != nil || !hears {
			t.Errorf("told to hear: %v", err)
		}
		hears = false
		opened[1].fail <- errRefused
		synctest.Wait()
		listen(errRefused, 2)
		listen(nil, 4)
		listen(nil, 4)
		if !hears {
			t.Error("the new sockets are not set to receive")
		}
		frame, _ := rawip.Announcement(netip.MustParseAddr("10.9.0.100"), net.HardwareAddr{2, 0, 0, 0, 0, 99}, false, false)
		opened[2].frames <- frame
		synctest.Wait()
		if len(from) != 1 {
			t.Errorf("heard %v", from)
		}
	})
}

func TestAnAdvertisementWithoutOverrideCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer askedWithoutSource.Store(nil)
		conn := &fakeConn{frames: make(chan []byte), closed: make(chan struct{})}
		defer conn.Close()
		var heard bool
		go func() { _ = NewSockets(func(int, netip.Addr, net.HardwareAddr) { heard = true }).read(conn, 2) }()
		vip, own := netip.MustParseAddr("2001:db8::100"), net.HardwareAddr{2, 0, 0, 0, 0, 2}
		frame, _ := rawip.Announcement(vip, net.HardwareAddr{2, 0, 0, 0, 0, 99}, false, false)
		frame[rawip.EtherSize+rawip.IPv6Size+4] = 0 // the flags
		expect := func(when string, want bool) {
			heard = false
			conn.frames <- frame
			if synctest.Wait(); heard != want {
				t.Errorf("%s: heard: %t", when, heard)
			}
		}
		expect("unasked", true)
		beginQuestion(netip.MustParseAddr("fe80::2"), vip, own)
		expect("after a question whose answers are unicast", true)
		beginQuestion(netip.IPv6Unspecified(), vip, own)
		time.Sleep(time.Second)
		expect("after a question without a source", false)
		time.Sleep(proxyWait)
		expect("later", true)
		copy(frame, own)
		expect("as a reply", false)
	})
}
