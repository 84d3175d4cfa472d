package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// newLenders returns a pair that has committed "before". keys has PairConfig.ChangesAlone of d1 and d2.
func newLenders(t *testing.T, keys ...bool) (h halves, c1, c2 Config, d1, d2 *running) {
	t.Helper()
	h = newWatchedBed(t)
	c1, c2 = h.config(1, 2), h.config(2, 2)
	for i, c := range []*Config{&c1, &c2} {
		c.Pair.ChangesAlone = func() bool { return keys[i] }
		c.Pair.ReadAhead = func(uint64, func(uint64, *raft.Log) error) error { return nil }
	}
	d1, d2 = h.half(c1), h.half(c2)
	awaitPaired(t, d1, d2)
	propose(t, d1, "before")
	return h, c1, c2, d1, d2
}

func variant(t *testing.T, name any, test func(*testing.T)) {
	t.Helper()
	t.Run(fmt.Sprint(name), func(t *testing.T) { onFakeClock(t, test) })
}

// refuses waits until r serves alone and refuses a change with these words.
func refuses(t *testing.T, r *running, words string) {
	t.Helper()
	eventually(t, "a director that refuses changes", func() bool { return r.Alone() != nil }, r)
	if _, _, err := r.Propose(t.Context(), []byte("refused")); !errors.Is(err, ErrNoLeader) || !strings.Contains(err.Error(), words) {
		t.Fatalf("%v, want %q", err, words)
	}
}

func awaitNoLoan(t *testing.T, command string, a, b *running) {
	t.Helper()
	awaitPaired(t, a, b)
	eventually(t, command+" on both, and no loan", func() bool {
		return a.fsm.has(command) && b.fsm.has(command) && !a.identity.Get().Loan.Open() && !b.identity.Get().Loan.Open()
	}, a, b)
}

// Each director stops as soon as the other has started.
func TestChangesDuringRollingStops(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		h, c1, c2, d1, d2 := newLenders(t, true, true)
		for i := range 4 {
			began, id := time.Now(), d1.id
			if d1.stop(); time.Since(began) > 5*time.Second {
				t.Errorf("the stop took %v", time.Since(began))
			}
			time.Sleep(time.Duration(i) * 10 * time.Second)
			index := propose(t, d2, fmt.Sprint("alone ", i))
			if read, err := d2.ReadIndex(t.Context()); err != nil || read < index {
				t.Fatalf("read %d after %d: %v", read, index, err)
			}
			if d1 = h.half(c1); d1.id != id {
				t.Fatal("the returning director has a new id")
			}
			c1, c2, d1, d2 = c2, c1, d2, d1
		}
		awaitNoLoan(t, "alone 3", d1, d2)
		lose(t, d1, d2)
		refuses(t, d2, "only after a clean stop")
	})
}

// A round of hellos waits for its slowest target, such as a replaced host in the join list.
func TestLenderWithoutALeaderAsksOnlyItsPeer(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, _, _, d1, d2 := newLenders(t, true, true)
		answers := d2.book.lastAnswers()
		lose(t, d1, d2)
		d2.stop()
		d2.book.setAnswers(nil, time.Now())
		alone := d2.peers.targets()
		d2.book.setAnswers(answers, time.Now())
		if met := d2.peers.targets(); len(met) != 1 || len(alone) < 2 {
			t.Errorf("it asks %v beside its peer, and %v alone", met, alone)
		}
	})
}

func TestChangesAloneNeedBothKeys(t *testing.T) {
	for _, stopping := range []bool{false, true} {
		variant(t, stopping, func(t *testing.T) {
			_, _, _, d1, d2 := newLenders(t, stopping, !stopping)
			if d1.stop(); d1.loan().Lender {
				t.Error("d1 takes its table for old")
			}
			refuses(t, d2, "recover --dead d1")
		})
	}
}

func TestLenderBootsAlone(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		h, c1, c2, d1, d2 := newLenders(t, true, true)
		d1.stop()
		d2.kill()
		d2 = h.half(c2)
		insist(t, d2, "alone")
		d2.kill()
		d1 = h.half(c1)
		refuses(t, d1, "may be old")
		moves := h.watch.count()
		d2 = h.half(c2)
		awaitNoLoan(t, "alone", d1, d2)
		eventually(t, "d1 as the leader", func() bool { return d1.State().IsLeader }, d1, d2)
		if h.watch.count() != moves || d1.fsm.has("refused") {
			t.Errorf("%d moves; commands %v", h.watch.count()-moves, d1.fsm.get())
		}
	})
}

// The holder's log no longer has the entries that the lender lacks.
func TestLenderCatchesUpFromASnapshot(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		h, c1, _, d1, d2 := newLenders(t, true, true)
		d1.stop()
		r := d2.raft.Load()
		short := *d2.raftCfg
		short.TrailingLogs = 1
		raftSettings(r).Store(short)
		for i := range 5 {
			propose(t, d2, fmt.Sprint("alone ", i))
		}
		if err := r.Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		awaitNoLoan(t, "alone 0", h.half(c1), d2)
	})
}

func TestBothLendersStopAtOnce(t *testing.T) {
	for lag := time.Duration(0); lag < 400*time.Millisecond; lag += 45 * time.Millisecond {
		variant(t, lag, func(t *testing.T) {
			h, c1, c2, d1, d2 := newLenders(t, true, true)
			var stops sync.WaitGroup
			stops.Go(d1.stop)
			time.Sleep(lag)
			d2.stop()
			if stops.Wait(); d1.loan().StandsIn && !d2.loan().Lender || d2.loan().StandsIn && (!d1.loan().Lender || d1.loan().StandsIn) {
				t.Fatalf("%+v and %+v", d1.identity.Get().Loan, d2.identity.Get().Loan)
			}
			awaitNoLoan(t, "before", h.half(c1), h.half(c2))
		})
	}
}

func TestRecoveryDuringALoan(t *testing.T) {
	for _, onLender := range []bool{false, true} {
		variant(t, onLender, func(t *testing.T) {
			h, gone, c2, d1, kept := newLenders(t, true, true)
			d1.stop()
			if propose(t, kept, "alone"); onLender {
				kept.kill()
				kept, gone = h.half(gone), c2
			}
			eventually(t, "a lone director", func() bool { s := kept.State().Pair; return s.Alone && !s.HearsPeer }, kept)
			mustRecover(t, kept, gone.Node)
			propose(t, kept, "after")
			awaitSuperseded(t, h.half(gone))
			back := h.half(gone)
			if awaitNoLoan(t, "after", back, kept); back.fsm.has("alone") == onLender {
				t.Errorf("commands %v", back.fsm.get())
			}
		})
	}
}

func TestRestoredHolderOfALoanStops(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		h, c1, c2, d1, d2 := newLenders(t, true, true)
		d1.stop()
		d2.stop()
		snapshot := t.TempDir()
		if err := os.CopyFS(snapshot, os.DirFS(c2.DataDir)); err != nil {
			t.Fatal(err)
		}
		d1, d2 = h.half(c1), h.half(c2)
		awaitNoLoan(t, "before", d1, d2)
		insist(t, d1, "both")
		d1.kill()
		d2.kill()
		c2.DataDir = snapshot
		d2 = h.half(c2)
		insist(t, d2, "restored")
		d1 = h.half(c1)
		select {
		case <-d2.done:
		case <-time.After(patience):
			t.Fatal("the restored director still runs")
		}
		if !errors.Is(d2.err, ErrDamaged) || d1.fsm.has("restored") {
			t.Errorf("%v; commands %v", d2.err, d1.fsm.get())
		}
	})
}

func TestLenderIsReplaced(t *testing.T) {
	for _, removed := range []bool{false, true} {
		variant(t, removed, func(t *testing.T) {
			h, c1, _, d1, d2 := newLenders(t, true, true)
			d1.stop()
			propose(t, d2, "alone")
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			if time.Sleep(time.Second); removed {
				if err := d2.RemoveMember(ctx, "d1"); err != nil {
					t.Fatal(err)
				}
			}
			c1.DataDir = t.TempDir()
			d1 = h.half(c1)
			awaitNoLoan(t, "alone", d1, d2)
			lose(t, d1, d2)
			refuses(t, d2, "needs both directors")
		})
	}
}
