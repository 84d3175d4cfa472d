package cluster

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

func TestTheNewestDeclarationOfEachMemberCounts(t *testing.T) {
	n := &Node{base: &base{id: "a", book: openAddressBook(&datadir.Disk{Dir: t.TempDir()}, slog.New(slog.DiscardHandler))}}
	n.raft = &raftState{self: entry{ID: n.id}, book: n.book}
	want := func(when, texts string) {
		t.Helper()
		got := ""
		for _, d := range n.Declarations() {
			got += d.ID + d.Declares + " "
		}
		if got != texts {
			t.Errorf("%s: %q, want %q", when, got, texts)
		}
	}
	b, c := entry{ID: "b", Declares: "1", Declared: 1}, entry{ID: "c", Declares: "2", Declared: 2}
	n.book.setAnswers(map[string]hello{"b": {entry: b, Members: []entry{c}}}, time.Now())
	want("just joined", "b1 c2 ")
	n.book.learnIndirect([]entry{b, c, {ID: "a", Declares: "own"}})
	n.book.learnIndirect([]entry{{ID: "c", Declares: "3", Declared: 3}, {ID: "c", Declared: 1}})
	want("c has changed while this node was away", "b1 c3 ")
	n.book.setAnswers(map[string]hello{"c": {entry: entry{ID: "c"}}}, time.Now())
	want("c says otherwise", "b1 ")
}

func TestNoFailbackBetweenPrimaries(t *testing.T) {
	primary := Claim{Handicaps: []Handicap{{Key: "primary", Why: "it is a primary", Pins: true}}}
	for name, c := range map[string]struct {
		h     hello
		named bool
	}{
		"a primary":   {hello{Claim: &helloClaim{primary, true}}, true},
		"no failback": {hello{}, true},
		"a replica":   {hello{Claim: &helloClaim{Warm: true}, Fitness: Fitness{Barred: true}.Bounded()}, false},
	} {
		if got := c.h.claimantOf(slot.Default, "", primary); got.ready || (got.obstacle.Why != "") != c.named {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestAPrimaryKeepsItsVote(t *testing.T) {
	all := withGroups("A B C D E f", "rorrrr rrPrrr rrrPrr rrrrPr")
	if got := all.yields("").ID; got != "b" {
		t.Fatalf("%s would yield", got)
	}
	all[1].groups[0].Pinned = true
	if all.weigh(); all.yields("").ID == "b" {
		t.Error("the owner of a pinned group would yield")
	}
}

func TestAskingForDeclarationsWaitsForNoRound(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		var text atomic.Value
		text.Store("old")
		_, _, nodes := examined(t, func(cfg *Config) { cfg.Declares = func() string { return text.Load().(string) } })
		time.Sleep(2 * settledInterval)
		text.Store("new")
		if got := nodes[0].AskDeclarations(t.Context()); len(got) != 2 || got[0].Declares != "new" || got[1].Declares != "new" {
			t.Errorf("%+v", got)
		}
	})
}
