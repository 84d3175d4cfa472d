package lease

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

const length = 300 * ms

// A voting is a promise with a clock and raft's term.
type voting struct {
	promise
	now  time.Duration
	term uint64 // raft's
}

func (v *voting) ask(leader string, term uint64, target string) (wait time.Duration, ok bool) {
	return v.grant(v.now, leader, Request{Term: term, Sent: v.now, Length: length, Target: target}, v.term)
}

func (v *voting) grants(leader string, term uint64, target string) bool {
	_, ok := v.ask(leader, term, target)
	return ok
}

func (v *voting) votes(candidate string, term uint64) bool {
	return v.beginVote(v.now, candidate, term) == 0
}

func TestPromise(t *testing.T) {
	v := &voting{now: 10 * time.Second, term: 1}
	if !v.grants("a", 1, "") {
		t.Fatal("the first request is refused")
	}
	if v.votes("b", 2) {
		t.Error("a vote for b during the promise to a")
	}
	if !v.votes("a", 2) {
		t.Error("no vote for the leader that has the promise")
	}
	if v.grants("a", 1, "") {
		t.Error("a grant in term 1 while raft decides on a vote of term 2")
	}
	v.endVote(2, true, 2)
	v.term = 2
	if v.grants("a", 1, "") {
		t.Error("a grant in term 1 after a vote of term 2")
	}
	v.now += length
	if !v.votes("b", 3) {
		t.Fatal("no vote after the end of the promise")
	}
	v.endVote(3, false, 2)
	if !v.grants("a", 2, "") {
		t.Error("a vote that raft has refused counts")
	}
	if wait, ok := v.ask("b", 3, ""); ok || wait != length {
		t.Errorf("a leader of a later term during the promise: %v, %v", wait, ok)
	}
	if !v.grants("a", 2, "b") || !v.votes("b", 3) || v.votes("c", 3) {
		t.Error("a transfer target gets no vote, or another node does")
	}
	v.endVote(3, false, 2)
	if v.grants("b", 3, "") {
		t.Error("the transfer target gets the lease during the promise")
	}
	if !v.grants("a", 2, "") || v.votes("b", 3) {
		t.Error("a vote for a node that is no transfer target any more")
	}
	v.now += length
	if !v.grants("b", 3, "") {
		t.Error("no grant for a leader of a later term")
	}
	for _, tt := range []struct {
		name, leader string
		term         uint64
		sent         time.Duration
		want         bool
	}{
		{"of a former leader", "a", 2, v.now, false},
		{"older than the promise", "b", 3, v.now - 1, false},
		{"of an older term", "b", 2, v.now, false},
		{"newer", "b", 3, v.now, true},
	} {
		if got := v.release(tt.leader, tt.term, tt.sent); got != tt.want {
			t.Errorf("a release %s ends the promise: %t", tt.name, got)
		}
	}
	if !v.votes("c", 4) {
		t.Error("no vote after the release")
	}
}

// TestPromiseAfterRestart: an earlier run may have promised the lease to any node until a
// moment ago.
func TestPromiseAfterRestart(t *testing.T) {
	v := &voting{now: time.Second, term: 1}
	v.notBefore = v.now + length
	if wait := v.beginVote(v.now, "a", 2); wait != length {
		t.Errorf("a vote waits for %v", wait)
	}
	if wait, ok := v.ask("a", 1, ""); ok || wait != length {
		t.Errorf("a grant: %t, waits for %v", ok, wait)
	}
	v.now += length
	if !v.votes("b", 2) {
		t.Error("no vote after the wait")
	}
}

// TestYield: a promise whose lease has ended is not renewed once another node is about to stand for
// election.
func TestYield(t *testing.T) {
	v := &voting{now: 10 * time.Second, term: 1}
	v.grants("a", 1, "")
	if v.yield(v.now, "b") || !v.grants("a", 1, "") {
		t.Error("yielded while the lease runs")
	}
	v.now += length - timing.FenceLateness
	if v.leaseBinds(v.now, "b") != 0 || !v.yield(v.now, "b") || v.grants("a", 1, "") || v.extend(v.now, "a", 1, length) {
		t.Error("the voter did not yield when the lease ended, or renewed the lease afterwards")
	}
	v.now += timing.FenceLateness
	if !v.extend(v.now, "a", 1, length) {
		t.Error("failed to renew an expired promise")
	}
	if !v.grants("a", 1, "b") || !v.yield(v.now, "b") || !v.grants("a", 1, "b") {
		t.Error("the transfer target's vote request ended the lease, but must not")
	}
}

// TestExtend: in a pair, a node extends the promise it made to itself as long as no other node may lead.
func TestExtend(t *testing.T) {
	for name, tt := range map[string]struct {
		since func(*voting)
		want  bool
	}{
		"nothing":                 {func(*voting) {}, true},
		"a vote under way":        {func(v *voting) { v.votes("other", 4) }, false},
		"a vote for another":      {func(v *voting) { v.votes("other", 4); v.endVote(4, true, 4) }, false},
		"a vote that was refused": {func(v *voting) { v.votes("other", 3); v.endVote(3, false, 3) }, true},
		"a promise to another":    {func(v *voting) { v.grants("other", 4, "") }, false},
		"a release":               {func(v *voting) { v.release("self", 3, v.now) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			v := &voting{now: time.Second, term: 3}
			v.grants("self", 3, "")
			v.now += time.Hour
			tt.since(v)
			if got := v.extend(v.now, "self", 3, time.Second); got != tt.want {
				t.Fatalf("extended: %t, want %t", got, tt.want)
			}
			if tt.want && v.binds(v.now, "other") != time.Second {
				t.Errorf("binds for %v, want a second", v.binds(v.now, "other"))
			}
		})
	}
}
