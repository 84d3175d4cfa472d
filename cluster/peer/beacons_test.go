package peer

import (
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// The reader is busy in Receive, or competes for each datagram. DrainBeacons must not depend on it, and
// must not lose its datagrams.
func TestDrainBeaconsIsSynchronous(t *testing.T) {
	const rounds = 200
	w := &wire{}
	a, b := w.start(t, nodeA), w.start(t, nodeB)
	w.settle(0)
	b.address = netip.MustParseAddrPort("127.0.0.1:0")
	if err := b.listen(); err != nil {
		t.Fatal(err)
	}
	to := b.conn.LocalAddr().(*net.UDPAddr).AddrPort()
	messages, release := make(chan byte, rounds), make(chan struct{})
	b.Receive = func(_ string, m []byte) { <-release; messages <- m[0] }
	var beacons atomic.Int32
	b.OnBeacon(func([]byte) { beacons.Add(1) })
	var reader sync.WaitGroup
	reader.Go(func() { b.receive(t.Context()) })
	unblock := sync.OnceFunc(func() { close(release) })
	defer func() { unblock(); b.close(); reader.Wait() }()

	next := byte(0)
	for i := range rounds {
		a.Send(nodeB, []byte{byte(i)})
		for _, datagram := range [][]byte{w.log[len(w.log)-1].datagram, []byte("IHB1 beacon")} {
			if err := b.SendBeacon(to, datagram); err != nil { // loopback delivers before this returns
				t.Fatal(err)
			}
		}
		if b.DrainBeacons(); int(beacons.Load()) != i+1 {
			t.Fatalf("%d of %d beacons after DrainBeacons", beacons.Load(), i+1)
		}
		for ; i >= rounds/4 && int(next) <= i; next++ {
			unblock()
			select {
			case got := <-messages:
				if got != next {
					t.Fatalf("message %d, want %d", got, next)
				}
			case <-time.After(20 * time.Second):
				t.Fatalf("message %d is lost", next)
			}
		}
	}
}

// The function of OnBeacon may wait for a lock that a caller of SendBeacon holds.
func TestSendBeaconDuringClose(t *testing.T) {
	d := (&wire{}).start(t, nodeA)
	d.address = netip.MustParseAddrPort("127.0.0.1:0")
	if err := d.listen(); err != nil {
		t.Fatal(err)
	}
	to, beacon := d.conn.LocalAddr().(*net.UDPAddr).AddrPort(), []byte(beaconProtocol)
	var all sync.WaitGroup
	defer all.Wait()
	release, refused := make(chan struct{}), make(chan struct{})
	defer close(release)
	d.OnBeacon(func([]byte) {
		all.Go(d.close)
		<-release
	})
	all.Go(func() { d.receive(t.Context()) })
	all.Go(func() {
		defer close(refused)
		for d.SendBeacon(to, beacon) == nil {
			time.Sleep(time.Millisecond)
		}
	})
	select {
	case <-refused:
	case <-time.After(20 * time.Second):
		t.Error("SendBeacon waits for close, which waits for the reader")
	}
}

func TestBeaconsAreNoSessionDatagrams(t *testing.T) {
	if _, ok := parseHeader(append([]byte(beaconProtocol), make([]byte, 200)...)); ok {
		t.Error("a node without OnBeacon takes a beacon for a datagram")
	}
}
