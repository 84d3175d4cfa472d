package beacon

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/twin"
)

var sampleDetails = pair.Details{
	Run: twin.Run{ID: 1, Began: 2, Moves: 3, Hops: 4, NewHost: true}, Echo: 5, Clock: 6, Index: 7,
	Name: "d1", Peer: "b", Partner: "c", Whole: true, FormerBy: "d", VIPs: pair.NewVIPs([]string{"192.0.2.1"}),
}

// Releases must understand each other. Those without details skip all that follows the address.
func TestDetailsAreStable(t *testing.T) {
	const want = "000000000000000100000000000000020000000000000003000000000000000500000000000000060000000000000007040302643101620163016408db610037db610037"
	if got := hex.EncodeToString(appendDetails(nil, &sampleDetails)); got != want {
		t.Errorf("encoded as %s", got)
	}
	c, detailed := newCodec("lb", keys(1)), sample
	detailed.Details = sampleDetails
	plain, b := c.encode(nil, &sample), c.encode(nil, &detailed)
	if got, err := c.decode(b); err != nil || got != detailed {
		t.Errorf("decoded as %+v, %v", got, err)
	}
	if old := plain[prefixSize+2 : len(plain)-tagSize]; !bytes.HasPrefix(b[prefixSize+2:], old) {
		t.Errorf("%x does not begin with %x", b, old)
	}
	whole := appendDetails(nil, &sampleDetails)
	for i := range whole {
		if got, _ := parseDetails(whole[:i], detailed.Details); got != (pair.Details{}) {
			t.Errorf("the first %d bytes give %+v", i, got)
		}
	}
}

func TestOnlyAnotherRunIsHeardWithTheOwnID(t *testing.T) {
	a, copied := openPortOnly(t, "a", t.TempDir()), openPortOnly(t, "a", t.TempDir())
	next := func(n portOnly, run uint64) []byte {
		n.cfg.Run = run
		n.Send(0, Message{Details: pair.Details{Run: twin.Run{ID: run}}}, false)
		return n.port.sent[len(n.port.sent)-1]
	}
	if heard := a.hear(next(a, 1)); len(heard) != 0 {
		t.Errorf("it hears its own beacons: %v", heard)
	}
	first, second := next(copied, 2), next(copied, 2)
	if heard := a.hear(second, first, second); len(heard) != 1 || heard[0] != copied.number || a.peer != nil {
		t.Errorf("of the copy it hears %v, want %d; its peer is %+v", heard, copied.number, a.peer)
	}
}
