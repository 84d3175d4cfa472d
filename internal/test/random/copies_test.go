package random

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	copiesInterval = 20 * time.Millisecond
	// maxOverlap is how long a former owner may keep its copy if the new one does not wait. It includes the 4 s after
	// which a hook that could not start is tried again.
	maxOverlap = stopTime + 4*time.Second + time.Second
)

// overlaps watches all the time whether two copies of the follower run for longer than the manual allows.
type overlaps struct {
	shaken bool // since the last stable state, a new owner may have been unable to wait; only for the test's goroutine
	// stirred means that an action has begun since then, and planned that the only one is a planned move.
	stirred, planned bool

	mu      sync.Mutex
	bound   []*host                    // the directors whose copies the cluster controls
	limit   time.Duration              // 0: they never overlap
	since   map[[2]*host]time.Duration // by the stopwatch
	finding string
}

// begin notes an action. intact says that the cluster has no fault, for which the VIPs could move on.
func (o *overlaps) begin(a action, intact bool) {
	o.planned = !o.stirred && intact && (a.name == "transfer" || a.name == "drain")
	o.stirred = true
}

// unbound reports whether the cluster may be unable to stop the follower on a host.
func (r *run) unbound(h *host) bool {
	return r.contactLost() || r.rivals || h.paused || h.checkerStopped || h.extraCopy || h.standing != member
}

// cannotWait reports whether a new owner may find the former one silent, or its copy still running after the wait.
func (r *run) cannotWait() bool {
	return len(r.cuts) > 0 || r.some(func(h *host) bool { return h.ns != "" && (r.unbound(h) || r.isolated(h)) })
}

// publishOverlaps tells the watcher what the model allows.
func (r *run) publishOverlaps() {
	o := &r.overlaps
	o.shaken = o.shaken || r.cannotWait()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.bound = r.where(func(h *host) bool { return !h.witness && !r.unbound(h) })
	o.limit = 0
	if waits := o.planned || r.has("wait-for-standby"); o.shaken || !waits {
		o.limit = maxOverlap
	}
}

func watchOverlaps(r *run) {
	o := &r.overlaps
	r.every(copiesInterval, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		before := map[*host]int{}
		for _, h := range o.bound {
			before[h] = followerIn(h.dir)
		}
		// Only those that are still the same process have certainly run at the same time.
		running := slices.DeleteFunc(slices.Clone(o.bound), func(h *host) bool { return before[h] == 0 || before[h] != followerIn(h.dir) })
		if r.watch.stopped() {
			running = nil
		}
		o.see(running, r.watch.read())
	})
}

// see takes the hosts whose copies run now.
func (o *overlaps) see(running []*host, now time.Duration) {
	since := map[[2]*host]time.Duration{}
	for i, a := range running {
		for _, b := range running[:i] {
			began, known := o.since[[2]*host{a, b}]
			if !known {
				began = now
			}
			since[[2]*host{a, b}] = began
			if now-began >= o.limit && o.finding == "" {
				o.finding = fmt.Sprintf("at %s, the follower runs on %s and %s; the manual allows that for %s", stamp(time.Now()), b, a, o.limit)
			}
		}
	}
	o.since = since
}

func (r *run) checkOverlaps() {
	r.overlaps.mu.Lock()
	finding := r.overlaps.finding
	r.overlaps.mu.Unlock()
	if finding != "" {
		r.fail("two copies: %s", finding)
	}
}

// oneCopy requires that only an owner keeps its copy, even if no other runs. It also holds on a host whose agent was killed.
func oneCopy(r *run, v *view) error {
	for _, h := range r.where(func(h *host) bool { return h.follows() && !r.unbound(h) }) {
		// The probe cannot tell whether a host without the clients' network is an owner.
		if !h.unplugged && !h.frontLost && !slices.Contains(v.owners, h) {
			return fmt.Errorf("the follower runs on %s; owners: %v", h, v.owners)
		}
	}
	return nil
}

// settleCopies ends the excuses that a stable state has outlived.
func settleCopies(r *run) {
	for _, h := range r.hosts {
		h.extraCopy = h.extraCopy && h.follows() && h != r.owner
	}
	r.overlaps.shaken = false
	r.overlaps.stirred, r.overlaps.planned = false, false
}

// TestOverlapRule has one word for each second, with a letter for each host whose copy runs.
func TestOverlapRule(t *testing.T) {
	hosts := map[rune]*host{'a': {name: "a"}, 'b': {name: "b"}, 'c': {name: "c"}}
	for _, c := range []struct {
		limit   time.Duration
		seconds string
		found   bool
	}{
		{0, "a a b c", false},
		{0, "a ab b", true},
		{2 * time.Second, "ab ab b ab ab", false},
		{2 * time.Second, "ab ab bc bc", false},
		{2 * time.Second, "ab abc ab", true},
	} {
		o := overlaps{limit: c.limit}
		for i, word := range strings.Fields(c.seconds) {
			var running []*host
			for _, letter := range word {
				running = append(running, hosts[letter])
			}
			o.see(running, time.Duration(i)*time.Second)
		}
		if (o.finding != "") != c.found {
			t.Errorf("%s with the limit %s: got the finding %q", c.seconds, c.limit, o.finding)
		}
	}
}
