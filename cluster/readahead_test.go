package cluster

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

func TestReadAheadIsCurrent(t *testing.T) {
	var applied uint64
	var asked []uint64
	log, err := datadir.OpenStore(datadir.NewDisk(t.TempDir(), patience), true)
	succeed(t, err)
	defer log.Close()
	store := func(entries ...*raft.Log) { succeed(t, log.StoreLogs(entries)) }
	a := &readAhead{wanted: notify.NewPing(), base: &base{raft: &raftState{store: log}, cfg: Config{
		Applied: func() uint64 { return applied },
		Pair: PairConfig{ReadAhead: func(last uint64, _ func(uint64, *raft.Log) error) error {
			asked = append(asked, last)
			return nil
		}},
	}}}
	check := func(when string, want bool) {
		t.Helper()
		if got := a.current(); got != want {
			t.Errorf("%s: current is %v", when, got)
		}
	}
	work := func() {
		t.Helper()
		select {
		case <-a.wanted:
			if err := a.read(); err != nil {
				t.Fatal(err)
			}
		default:
		}
	}
	check("empty log", true)
	work() // a node without a table must count as caught up, too
	store(&raft.Log{Index: 1, Type: raft.LogConfiguration}, &raft.Log{Index: 2}, &raft.Log{Index: 3, Type: raft.LogNoop})
	check("a command that the state machine lacks", false)
	applied = 2
	check("only raft's own entries are left", true)
	store(&raft.Log{Index: 4}, &raft.Log{Index: 5})
	store(&raft.Log{Index: 5, Type: raft.LogNoop}) // from a new leader, before the two were a pair
	check("uncommitted commands", false)
	work()
	check("after reading", true)
	work()
	if want := []uint64{0, 4}; !slices.Equal(asked, want) {
		t.Errorf("read up to %v, want %v", asked, want)
	}
}
