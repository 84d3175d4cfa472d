package isolation

import (
	"testing"
	"time"
)

func TestLastContactDatesALostNetwork(t *testing.T) {
	for seed := range uint64(10) {
		w := newWorld(2, router, seed)
		w.run(10*time.Second, nil)
		cut := w.now
		w.eth0("a").segment = ""
		w.run(4*time.Second, nil)
		if list := w.node("a").m.Doubts(); len(list) != 1 || !list[0].Lost || list[0].Last > cut || cut-list[0].Last > 2*Interval {
			t.Errorf("seed %d: cut off at %v: %+v", seed, cut, list)
		}
		if list := w.node("b").m.Doubts(); len(list) > 0 {
			t.Errorf("seed %d: the node that hears its gateway has %+v", seed, list)
		}
	}
}
