package peer

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"
)

const (
	nodeA, nodeB = "00000000000000aa", "00000000000000bb"
	clusterID    = "00000000000000cc"
)

// A wire carries datagrams in memory, and records them.
type wire struct {
	nodes    map[string]*Datagrams // by id
	received []string              // by all nodes, each as "SENDER>RECEIVER MESSAGE"
	log      []recorded
}

type recorded struct {
	to       string
	datagram []byte
}

// start starts a process of a node with those keys. It replaces an earlier one.
func (w *wire) start(t testing.TB, id string, keys ...[]byte) *Datagrams {
	t.Helper()
	d, err := NewDatagrams(netip.AddrPort{}, id, keys)
	if err != nil {
		t.Fatal(err)
	}
	d.transmit = func(to *session, datagram []byte) error {
		w.log = append(w.log, recorded{to.name, bytes.Clone(datagram)})
		return nil
	}
	if w.nodes == nil {
		w.nodes = map[string]*Datagrams{}
	}
	w.nodes[id] = d
	var peers []Target
	for _, peer := range []string{nodeA, nodeB} {
		if peer != id {
			peers = append(peers, Target{peer, "10.9.0.1:7400"})
		}
	}
	d.Keep(clusterID, peers)
	return d
}

// deliver delivers a recorded datagram.
func (w *wire) deliver(i int) {
	if d := w.nodes[w.log[i].to]; d != nil {
		if from, message, ok := d.open(bytes.Clone(w.log[i].datagram)); ok {
			w.received = append(w.received, fmt.Sprintf("%s>%s %s", from, w.log[i].to, message))
		}
	}
}

// settle delivers all datagrams from number i on, and those that they cause.
func (w *wire) settle(i int) {
	for ; i < len(w.log); i++ {
		w.deliver(i)
	}
}

func key(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }

func TestDatagramsArriveOnce(t *testing.T) {
	w := &wire{}
	a := w.start(t, nodeA)
	if a.Send(nodeB, []byte("too early")) {
		t.Error("sent to a peer that has not answered")
	}
	w.start(t, nodeB)
	w.settle(0)
	if !a.Send(nodeB, []byte("hello")) || !w.nodes[nodeB].Send(nodeA, []byte("you")) {
		t.Fatal("not sent")
	}
	w.settle(0)
	w.settle(0)
	if got, want := fmt.Sprint(w.received), fmt.Sprintf("[%s>%s hello %s>%s you]", nodeA, nodeB, nodeB, nodeA); got != want {
		t.Errorf("received %s, want %s", got, want)
	}
	if a.Send(nodeB, make([]byte, MaxDatagram+1)) || !a.Send(nodeB, make([]byte, MaxDatagram)) || len(w.log[len(w.log)-1].datagram) != maxPacket {
		t.Error("MaxDatagram is not the limit")
	}
	if a.Send("00000000000000dd", nil) {
		t.Error("sent to an unknown node")
	}
}

// TestRecordedDatagrams: an attacker records all datagrams, and delivers them late, out of order and
// repeatedly, while the nodes restart. Each message arrives at most once, and only at a process that
// was running when it was sent, from a process that has no successor there.
func TestRecordedDatagrams(t *testing.T) {
	keys := [][]byte{key(1)}
	arrived := 0
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		w := &wire{}
		process := map[string]int{nodeA: 0, nodeB: 0}
		newest := map[string]int{} // by receiver: the sender's newest process that it has heard, since it started
		for _, id := range []string{nodeA, nodeB} {
			w.start(t, id, keys...)
		}
		seen := map[string]bool{}
		for step := range 400 {
			from, to := nodeA, nodeB
			if rng.IntN(2) == 0 {
				from, to = to, from
			}
			switch n := rng.IntN(100); {
			case n < 2:
				process[from]++
				delete(newest, from)
				w.start(t, from, keys...)
			case n < 30:
				w.nodes[from].Send(to, fmt.Appendf(nil, "%d %d %d", process[from], process[to], step))
			case n < 60:
				w.settle(max(0, len(w.log)-1-rng.IntN(4)))
			default:
				w.deliver(rng.IntN(len(w.log)))
			}
			for _, line := range w.received {
				var sender, receiver string
				var by, at, number int
				if _, err := fmt.Sscanf(line, "%16s>%16s %d %d %d", &sender, &receiver, &by, &at, &number); err != nil {
					t.Fatal(line, err)
				}
				if seen[line] || at != process[receiver] || by < newest[receiver] {
					t.Fatalf("seed %d: %s: received before: %t; the receiver is process %d and has heard process %d", seed, line, seen[line], process[receiver], newest[receiver])
				}
				seen[line], newest[receiver] = true, by
				arrived++
			}
			w.received = nil
		}
		// The nodes can still communicate after all that.
		w.nodes[nodeA].sessions[0xbb].answered = time.Time{}
		w.nodes[nodeA].Keep(clusterID, []Target{{nodeB, "10.9.0.1:7400"}})
		w.settle(len(w.log) - 1)
		if !w.nodes[nodeA].Send(nodeB, []byte("end")) {
			t.Fatalf("seed %d: not sent", seed)
		}
		if w.settle(len(w.log) - 1); len(w.received) != 1 {
			t.Fatalf("seed %d: received %q", seed, w.received)
		}
	}
	if arrived < 10_000 {
		t.Errorf("only %d messages arrived", arrived)
	}
}

func TestDatagramsNeedTheKey(t *testing.T) {
	for _, tt := range []struct {
		name   string
		a, b   [][]byte
		passes bool
	}{
		{"the same", [][]byte{key(1)}, [][]byte{key(1)}, true},
		{"none", nil, nil, true},
		{"another", [][]byte{key(1)}, [][]byte{key(2)}, false},
		{"only one has a key", [][]byte{key(1)}, nil, false},
		{"being replaced", [][]byte{key(1), key(2)}, [][]byte{key(2), key(1)}, true},
		{"being replaced, before", [][]byte{key(1)}, [][]byte{key(1), key(2)}, true},
	} {
		w := &wire{}
		a := w.start(t, nodeA, tt.a...)
		w.start(t, nodeB, tt.b...)
		w.settle(0)
		if got := a.Send(nodeB, []byte("x")); got != tt.passes {
			t.Errorf("%s: sent: %t", tt.name, got)
		}
	}
}

// TestForgedDatagrams: a datagram with any changed bit has no effect, and costs no memory.
func TestForgedDatagrams(t *testing.T) {
	w := &wire{}
	a := w.start(t, nodeA, key(1))
	b := w.start(t, nodeB, key(1))
	w.settle(0)
	a.Send(nodeB, []byte("x"))
	datagram := w.log[len(w.log)-1].datagram
	count := len(w.log)
	for bit := range 8 * len(datagram) {
		forged := bytes.Clone(datagram)
		forged[bit/8] ^= 1 << (bit % 8)
		if _, _, ok := b.open(forged); ok || len(w.log) != count {
			t.Fatalf("bit %d: accepted: %t; %d answers", bit, ok, len(w.log)-count)
		}
	}
	for _, length := range []int{0, 1, headerSize, len(datagram) - 1} {
		if _, _, ok := b.open(datagram[:length]); ok {
			t.Errorf("accepted %d bytes", length)
		}
	}
	stranger := bytes.Clone(datagram)
	stranger[13] = 1 // the sender's id
	if n := testing.AllocsPerRun(100, func() { b.open(stranger) }); n != 0 {
		t.Errorf("%v allocations for a datagram of a stranger", n)
	}
	if _, _, ok := b.open(datagram); !ok {
		t.Error("the genuine datagram was refused")
	}
}

// TestDatagramFormat pins the bytes that nodes running different releases exchange.
func TestDatagramFormat(t *testing.T) {
	aead, err := newAEAD(key(7))
	if err != nil {
		t.Fatal(err)
	}
	header := appendHeader(nil, datagramHeader{kindMessage, 1, 2, 3, 4, 5, 6, 7})
	const want = "4948443101" + "0000000000000001" + "0000000000000002" + "0000000000000003" +
		"0000000000000004" + "0000000000000005" + "0000000000000006" + "00000007" +
		"eef7a462a5e089f9c93ab9af866e4ecca0799ed0e2"
	if got := hex.EncodeToString(seal(aead, header, []byte("lease"))); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestDatagramNumbersRunOut(t *testing.T) {
	w := &wire{}
	a := w.start(t, nodeA)
	w.start(t, nodeB)
	w.settle(0)
	run := a.run
	a.number = math.MaxUint32 - 1
	for range 3 {
		a.Send(nodeB, []byte("x"))
	}
	w.settle(len(w.log) - 3)
	if len(w.received) != 3 || a.run == run {
		t.Errorf("received %d of 3 messages; same run: %t", len(w.received), a.run == run)
	}
}

// TestSilentPeer: without replies, Send says so, and hellos detect when datagrams get through again.
func TestSilentPeer(t *testing.T) {
	w := &wire{}
	a := w.start(t, nodeA)
	w.start(t, nodeB)
	w.settle(0)
	s := a.sessions[0xbb]
	peers := []Target{{nodeB, "10.9.0.1:7400"}}
	s.answered = time.Now().Add(-helloInterval)
	a.Keep(clusterID, peers)
	if a.Silent(nodeB) == 0 || !a.Send(nodeB, nil) {
		t.Error("one unanswered hello must not stop messages")
	}
	s.greeted = time.Now().Add(-silenceLimit)
	if a.Send(nodeB, nil) {
		t.Error("sent to a silent peer")
	}
	a.Keep(clusterID, peers)
	w.settle(len(w.log) - 1)
	if a.Silent(nodeB) != 0 || !a.Send(nodeB, nil) {
		t.Error("the peer answers again, but gets no messages")
	}
}

// TestDatagramsOverUDP sends a message through real sockets.
func TestDatagramsOverUDP(t *testing.T) {
	received := make(chan string, 1)
	start := func(id string) *Datagrams {
		d, err := NewDatagrams(netip.MustParseAddrPort("127.0.0.1:0"), id, [][]byte{key(1)})
		if err != nil {
			t.Fatal(err)
		}
		d.Receive = func(from string, message []byte) { received <- from + " " + string(message) }
		if err := d.listen(); err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		go func() { defer close(done); d.receive(t.Context()) }()
		t.Cleanup(func() { d.close(); <-done })
		return d
	}
	a, b := start(nodeA), start(nodeB)
	hellos := make(chan bool, 10)
	transmit := a.transmit
	a.transmit = func(to *session, datagram []byte) error {
		if datagram[4] == kindHello {
			hellos <- true
		}
		return transmit(to, datagram)
	}
	b.Keep(clusterID, []Target{{nodeA, a.conn.LocalAddr().String()}})
	a.Keep(clusterID, []Target{{nodeB, b.conn.LocalAddr().String()}})
	<-hellos
	<-hellos // the reply to the first one has arrived
	if !a.Send(nodeB, []byte("hello")) {
		t.Fatal("not sent")
	}
	if got := <-received; got != nodeA+" hello" {
		t.Errorf("received %q", got)
	}
}
