package beacon

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
)

// A fakePort records what is sent.
type fakePort struct {
	receive func([]byte)
	sent    [][]byte
}

func (f *fakePort) OnBeacon(receive func([]byte)) { f.receive = receive }
func (f *fakePort) Flush()                        {}
func (f *fakePort) DrainBeacons()                 {}
func (f *fakePort) SendBeacon(_ netip.AddrPort, b []byte) error {
	f.sent = append(f.sent, bytes.Clone(b))
	return nil
}

// A portOnly is a node without interfaces, which sends nothing to any network.
type portOnly struct {
	*Paths
	port *fakePort
}

func openPortOnly(t *testing.T, id, dir string) portOnly {
	t.Helper()
	port := &fakePort{}
	p, err := Open(Config{Cluster: "lb", Keys: keys(1), Self: id, DataDir: dir, Port: port})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	p.SetPeer(netip.MustParseAddrPort("127.0.0.1:7400"))
	return portOnly{p, port}
}

// next returns the datagram of the node's next beacon.
func (n portOnly) next() []byte {
	n.Send(0, Message{}, false)
	return n.port.sent[len(n.port.sent)-1]
}

func (n portOnly) hear(datagrams ...[]byte) (numbers []uint64) {
	for _, d := range datagrams {
		n.port.receive(d)
	}
	heard, _ := n.Drain(0)
	for _, m := range heard {
		numbers = append(numbers, m.Number)
	}
	return numbers
}

func TestRepeatedBeaconsAreIgnored(t *testing.T) {
	dir := t.TempDir()
	a, b := openPortOnly(t, "a", t.TempDir()), openPortOnly(t, "b", dir)
	first, one, two := a.FirstNumber(), a.next(), a.next()
	if got := b.hear(one, one, two, b.next()); !slices.Equal(got, []uint64{first, first + 1}) {
		t.Errorf("heard %v, want %d and the next", got, first)
	}
	if got := b.hear(one, two); got != nil {
		t.Errorf("heard %v again", got)
	}
	b.Close()
	b = openPortOnly(t, "b", dir)
	if got := b.hear(one, two); got != nil || b.Status(0, time.Second).Paths[0].Problem != problemSilence {
		t.Errorf("heard %v again after a restart: %+v", got, b.Status(0, time.Second))
	}
	if got := b.hear(a.next()); len(got) != 1 {
		t.Errorf("heard %v, want the new beacon", got)
	}
}

func TestNumbersGrowAcrossRuns(t *testing.T) {
	future := uint64(time.Now().Add(time.Hour).UnixNano())
	for name, c := range map[string]struct {
		number uint64 // of the first run's beacon; 0: its first
		damage func(file string) error
	}{
		"clock set back": {future, func(string) error { return nil }},
		"file lost":      {0, os.Remove},
		"file damaged":   {0, func(f string) error { return os.WriteFile(f, []byte(`{"reserved":18446744073709551615}`), 0o600) }},
		"cannot write":   {0, func(f string) error { return os.Mkdir(f+".new", 0o700) }},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			a := openPortOnly(t, "a", dir)
			a.Send(0, Message{Beacon: pair.Beacon{Number: c.number}}, false)
			a.Close()
			if err := c.damage(filepath.Join(dir, fileName)); err != nil {
				t.Fatal(err)
			}
			if first := openPortOnly(t, "a", dir).FirstNumber(); first <= a.number || first > future+reserve {
				t.Errorf("begins at %d after %d", first, a.number)
			}
		})
	}
}

func TestOpenReservesNumbers(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, fileName), fmt.Appendf(nil, `{"reserved":%d}`, uint64(1)<<62), 0o600); err != nil {
		t.Fatal(err)
	}
	crashed := openPortOnly(t, "a", dir)
	crashed.next()
	if first := openPortOnly(t, "a", dir).FirstNumber(); first <= crashed.number {
		t.Errorf("begins at %d after %d", first, crashed.number)
	}
}

func TestNodeLearnsLostNumbersFromItsPeer(t *testing.T) {
	a, b := openPortOnly(t, "a", t.TempDir()), openPortOnly(t, "b", t.TempDir())
	a.number += uint64(time.Hour)
	b.hear(a.next())
	a = openPortOnly(t, "a", t.TempDir())
	if got := b.hear(a.next()); got != nil {
		t.Fatalf("heard the old number %v", got)
	}
	a.hear(b.next())
	if got := b.hear(a.next()); len(got) != 1 {
		t.Errorf("heard %v, want one beacon", got)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	a, b := openPortOnly(t, "a", t.TempDir()), openPortOnly(t, "b", t.TempDir())
	b.port.receive(a.next())
	for i := range 4 * maxQueued {
		other := packet{Message: Message{From: fmt.Sprint(i % (2 * maxSenders))}}
		other.Number = a.number + 1 + uint64(i)
		b.port.receive(a.codec.encode(nil, &other))
	}
	if got := b.hear(); len(got) != maxQueued || got[0] != a.number || len(b.senders.byID) != maxSenders {
		t.Errorf("%d messages from %d, and %d senders; the peer's is %d", len(got), got[0], len(b.senders.byID), a.number)
	}
}

func TestOnlyThePeerCountsAsRejected(t *testing.T) {
	for address, want := range map[string]bool{"127.0.0.1:7400": true, "127.0.0.2:7400": false} {
		n := openPortOnly(t, "a", t.TempDir())
		frame := newCodec("lb", keys(2)).encode(nil, &packet{Message: Message{From: "b"}, path: path{kind: byLink}, address: address})
		n.hear() // sets the time
		n.mu.Lock()
		n.receive(frame, true, noSlot)
		n.mu.Unlock()
		if got := n.Status(0, time.Second).OtherSecret; got != want || n.hear() != nil {
			t.Errorf("a frame of %s with another secret: the peer counts as rejected: %t", address, got)
		}
	}
}
