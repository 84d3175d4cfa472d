package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
)

// commitOnBoth returns when knows has heard that other has committed the command.
func commitOnBoth(t *testing.T, command string, knows, other *running) {
	t.Helper()
	awaitPaired(t, knows, other)
	index := propose(t, knows, command)
	eventually(t, "the peer's commit index", func() bool { return knows.book.listCommitted()[other.id] >= index }, knows, other)
	time.Sleep(settledInterval) // other stores its address book too
}

// compact makes r's log begin after its present end.
func compact(t *testing.T, r *running) {
	t.Helper()
	conf := raftSettings(r.raft.Load()).Load().(raft.Config)
	conf.TrailingLogs = 0
	raftSettings(r.raft.Load()).Store(conf)
	if err := r.raft.Load().Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
}

func awaitFailure(t *testing.T, r *running, want error) {
	t.Helper()
	eventually(t, "the end of "+r.cfg.Node, func() bool { return isDone(r) }, r)
	if !errors.Is(r.err, want) {
		t.Fatalf("%s has ended with %v, want %v", r.cfg.Node, r.err, want)
	}
}

// followAdvice does what the error of the half with that configuration says, and then loses the other half.
func (h halves) followAdvice(err error, cfg Config, survivor *running, command string) {
	t := h.t
	t.Helper()
	steps := regexp.MustCompile(`run on (\S+): ipvs-ha recover --dead (\S+) --yes( --force)?; then delete (\S+) on (\S+), and start its agent$`).FindStringSubmatch(fmt.Sprint(err))
	if steps == nil || steps[1] != survivor.cfg.Node || steps[5] != cfg.Node || steps[3] != "" != survivor.loan().Lender {
		t.Fatalf("advice: %v", err)
	}
	eventually(t, "the same advice on the peer", func() bool {
		s := survivor.State()
		return !s.Pair.HearsPeer && s.Recovery != "" && strings.Contains(err.Error(), s.Recovery) && slices.ContainsFunc(s.Members, func(m Member) bool { return m.Damaged })
	}, survivor)

	mustRecover(t, survivor, steps[2])
	if err := os.RemoveAll(steps[4]); err != nil {
		t.Fatal(err)
	}
	back := h.half(cfg)
	awaitNoLoan(t, command, survivor, back)
	if s := survivor.State(); s.Recovery != "" {
		t.Errorf("the healed pair advises: %s", s.Recovery)
	}
	lose(t, survivor, back)
}

func TestSetBackHalfCatchesUp(t *testing.T) {
	for _, name := range []string{"a copy of a running node", "a copy of a stopped node", "a copy of a lender", "compacted", "the peer has restarted"} {
		variant(t, name, func(t *testing.T) {
			lends := name == "a copy of a lender"
			h, c1, c2, d1, d2 := newLenders(t, lends, lends)
			commitOnBoth(t, "early", d1, d2)
			if name == "a copy of a running node" {
				d2.kill()
			} else {
				d2.stop()
			}
			old := copied(t, c2)
			d2 = h.half(c2)
			awaitNoLoan(t, "early", d1, d2)
			commitOnBoth(t, "new", d1, d2)
			if name == "compacted" {
				compact(t, d1)
				commitOnBoth(t, "newer", d1, d2)
				compact(t, d1)
			}
			lose(t, d2, d1)
			if name == "the peer has restarted" { // nobody notices the copy
				d1.kill()
				d1 = h.half(bootingAlone(c1))
			}

			back := h.half(old)
			awaitNoLoan(t, "new", d1, back)
			if back.id != d2.id {
				t.Errorf("its id is %s, and was %s", back.id, d2.id)
			}
			commitOnBoth(t, "after", back, d1)
			lose(t, d1, back)
		})
	}
}

// The peer is lost when it has only just answered.
func TestSetBackHalfKeepsItsPromisesAndKnowsThatItLags(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		h, _, c2, d1, d2 := newLenders(t, false, false)
		commitOnBoth(t, "early", d1, d2)
		d2.stop()
		old := copied(t, c2)
		d2 = h.half(c2)
		commitOnBoth(t, "new", d1, d2)
		lose(t, d2, d1)
		const promised = 9 * time.Second
		if _, err := d1.identity.Update(func(r *record) error { r.Promised = promised; return nil }); err != nil {
			t.Fatal(err)
		}

		began, back := time.Now(), h.half(old)
		eventually(t, "a lender", func() bool { return back.loan().Lender }, back)
		waiting := copied(t, old)
		d1.kill()
		servesLate := func() {
			t.Helper()
			refuses(t, back, "may be old")
			if took := time.Since(began); took < promised {
				t.Errorf("it serves after %v, within a promise of %v", took, promised)
			}
		}
		servesLate()

		// After a power cut during that wait, nobody can tell it again.
		back.kill()
		began, back = time.Now(), h.half(bootingAlone(waiting))
		servesLate()
	})
}

func TestOlderCloneBesideItsOriginalStops(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		h, _, c2, d1, d2 := newHalves(t)
		commitOnBoth(t, "early", d1, d2)
		d2.kill()
		old := h.cloned(c2, 3)
		d2 = h.half(c2)
		commitOnBoth(t, "new", d1, d2)

		awaitFailure(t, h.half(old), ErrCopied)
		// A clone that has its original's address cannot ask there.
		for _, losesPeer := range []bool{true, false} {
			clone := h.half(old, func(n *Node) {
				dial := n.dial
				n.dial = func(ctx context.Context, stream, id, address string) (net.Conn, error) {
					if id == n.id {
						return nil, errors.New("cut off")
					}
					return dial(ctx, stream, id, address)
				}
			})
			if losesPeer { // the original wins the address back
				eventually(t, "the peer's first answer", func() bool { return clone.loan().Lender }, clone)
				clone.cut()
			}
			if awaitFailure(t, clone, ErrCopied); clone.raft.Load() != nil {
				t.Error("the clone has taken part")
			}
		}
		commitOnBoth(t, "after", d1, d2)
	})
}

func TestSetBackHalfThatCannotCatchUp(t *testing.T) {
	for _, name := range []string{"it has lent its vote", "it has accepted changes alone", "its peer cannot tell"} {
		variant(t, name, func(t *testing.T) {
			h, c1, c2, d1, d2 := newLenders(t, true, true)
			commitOnBoth(t, "early", d1, d2)
			d2.kill()
			old := copied(t, c2)
			d2 = h.half(c2)
			commitOnBoth(t, "new", d1, d2)

			switch name {
			case "it has lent its vote":
				d2.stop()
				propose(t, d1, "alone")
			case "it has accepted changes alone":
				d1.stop()
				index := propose(t, d2, "alone")
				d2.kill()
				d1 = h.half(bootingAlone(c1))
				d1.book.learnCommitted(d2.id, index) // as after a contact that was too short to catch up
				eventually(t, "a start", func() bool { return d1.State().Pair.Alone }, d1)
			default:
				compact(t, d1)
				if err := d1.raft.store.Set([]byte("dropped"), []byte("[]")); err != nil {
					t.Fatal(err)
				}
				lose(t, d2, d1)
			}

			back := h.half(old)
			awaitFailure(t, back, ErrDamaged)
			h.followAdvice(back.err, old, d1, "new")
		})
	}
}

// Both disks are set back, and the pair uses the same terms and indexes for other commands. A copy from the abandoned
// history is no prefix.
func TestSetBackToAnotherHistory(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		variant(t, compacted, func(t *testing.T) {
			h, c1, c2, d1, d2 := newHalves(t)
			commitOnBoth(t, "early", d1, d2)
			d1.kill()
			d2.kill()
			old1, old2 := copied(t, c1), copied(t, c2)
			d1, d2 = h.half(c1), h.half(c2)
			commitOnBoth(t, "abandoned", d1, d2)
			d1.kill()
			d2.kill()

			d1, d2 = h.half(old1), h.half(old2)
			commitOnBoth(t, "other", d1, d2)
			commitOnBoth(t, "new", d1, d2)
			if compacted {
				compact(t, d1)
			}
			lose(t, d2, d1)

			back := h.half(c2)
			awaitFailure(t, back, ErrDamaged)
			h.followAdvice(back.err, c2, d1, "new")
		})
	}
}

func TestAdviceForADamagedHalf(t *testing.T) {
	for _, file := range []string{datadir.IdentityName, datadir.LogName} {
		variant(t, file, func(t *testing.T) {
			h, _, c2, d1, d2 := newHalves(t)
			commitOnBoth(t, "new", d1, d2)
			lose(t, d2, d1)
			if err := os.Truncate(filepath.Join(c2.DataDir, file), 0); err != nil {
				t.Fatal(err)
			}

			cfg := d2.cfg
			n, err := New(cfg)
			if err == nil {
				err = n.Run(t.Context())
			}
			h.followAdvice(err, c2, d1, "new")
		})
	}
}

// The disk is empty, or from a time when the agent had started but the pair had not formed.
func TestAdviceForAnEmptiedHalf(t *testing.T) {
	for _, keepsID := range []bool{false, true} {
		variant(t, keepsID, func(t *testing.T) {
			h := newWatchedBed(t)
			c1, c2 := h.config(1, 2), h.config(2, 2)
			empty := h.config(2, 2)
			if keepsID {
				first := h.half(c2)
				eventually(t, "a start", func() bool { return first.raft.Load() != nil }, first)
				first.stop()
				empty = copied(t, c2)
			}
			d1, d2 := h.half(c1), h.half(c2)
			awaitPaired(t, d1, d2)
			commitOnBoth(t, "new", d1, d2)
			lose(t, d2, d1)

			back := h.half(empty)
			const advice = "run on d1: ipvs-ha recover --dead d2 --yes"
			eventually(t, "the advice on both", func() bool { return d1.State().Recovery == advice && strings.HasSuffix(back.State().Waiting, advice) }, d1, back)
			mustRecover(t, d1, "d2")
			awaitNoLoan(t, "new", d1, back)
			lose(t, d1, back)
		})
	}
}
