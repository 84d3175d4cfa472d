package cluster

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A timeline feeds failbacks as the leader loop does. The leader has the preference 50.
type timeline struct {
	failbacks
	now  time.Time
	term uint64
}

func newTimeline() *timeline { return &timeline{now: time.Unix(1e9, 0), term: 1} }

// run returns the first failback within limit and how long it took, or "" and limit.
func (l *timeline) run(limit time.Duration, others ...claimant) (to string, took time.Duration) {
	for ; took < limit; took, l.now = took+leaderInterval, l.now.Add(leaderInterval) {
		if f := l.next(l.now, l.term, 50, others); !f.Due.IsZero() && !l.now.Before(f.Due) {
			l.attempt(l.now, f.ID)
			return f.ID, took
		}
	}
	return "", took
}

func claims(id string, preference int, after time.Duration, ready bool) claimant {
	return claimant{entry: entry{ID: id}, preference: preference, after: after, ready: ready}
}

func TestFailbackChoosesADirector(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		others []claimant
		to     string
		after  time.Duration
	}{
		"preferred":             {[]claimant{claims("a", 51, 30*s, true)}, "a", 30 * s},
		"equal preference":      {[]claimant{claims("a", 50, s, true)}, "", time.Hour},
		"lower preference":      {[]claimant{claims("a", 49, s, true)}, "", time.Hour},
		"off, or an old one":    {[]claimant{claims("a", 90, 0, true)}, "", time.Hour},
		"not ready":             {[]claimant{claims("a", 90, s, false)}, "", time.Hour},
		"one move, not two":     {[]claimant{claims("a", 60, s, true), claims("b", 90, 30*s, true)}, "b", 30 * s},
		"the best is not ready": {[]claimant{claims("a", 60, 5*s, true), claims("b", 90, s, false)}, "a", 5 * s},
		"the best has it off":   {[]claimant{claims("a", 60, 5*s, true), claims("b", 90, 0, true)}, "a", 5 * s},
		"the earlier of equals": {[]claimant{claims("a", 90, 9*s, true), claims("b", 90, 5*s, true)}, "b", 5 * s},
	} {
		if to, took := newTimeline().run(time.Hour, c.others...); to != c.to || took != c.after {
			t.Errorf("%s: failback to %q after %v, want %q after %v", name, to, took, c.to, c.after)
		}
	}
}

func TestFailbackStartsAgainAfterABreak(t *testing.T) {
	ready := claims("a", 90, 30*time.Second, true)
	for name, interrupt := range map[string]func(*timeline){
		"a fault":          func(l *timeline) { l.run(leaderInterval, claims("a", 90, ready.after, false)) },
		"no answer":        func(l *timeline) { l.run(leaderInterval) },
		"not preferred":    func(l *timeline) { l.run(leaderInterval, claims("a", 50, ready.after, true)) },
		"a new term":       func(l *timeline) { l.term++ },
		"a stalled leader": func(l *timeline) { l.now = l.now.Add(maxBlind) },
	} {
		l := newTimeline()
		for range 100 {
			if to, _ := l.run(ready.after-time.Second, ready); to != "" {
				t.Fatalf("%s: a flapping director got the VIPs", name)
			}
			interrupt(l)
		}
		if _, took := l.run(time.Hour, ready); took != ready.after {
			t.Errorf("%s: failback after %v, want %v", name, took, ready.after)
		}
	}
}

func TestFailbackBacksOff(t *testing.T) {
	a := claims("a", 90, time.Second, true)
	for name, fail := range map[string]func(*timeline){
		"refused":     func(*timeline) {},
		"handed back": func(l *timeline) { l.now, l.term = l.now.Add(probation-time.Second), l.term+2 },
	} {
		l := newTimeline()
		for i, pause := range []time.Duration{0, 10, 20, 40, 80, 160, 320, 640, 1280, 2560, 3600, 3600} {
			if _, took := l.run(2*time.Hour, a); took != a.after+pause*time.Second {
				t.Errorf("%s: attempt %d after %v, want %d s more than %v", name, i+1, took, pause, a.after)
			}
			fail(l)
		}
		l.run(2*time.Hour, a)
		l.now, l.term = l.now.Add(probation), l.term+2
		if _, took := l.run(2*time.Hour, a); took != a.after {
			t.Errorf("%s: after a failback that lasted, the next took %v", name, took)
		}
		if _, took := l.run(time.Hour, claims("b", 90, a.after, true)); took != a.after {
			t.Errorf("%s: another director waited %v", name, took)
		}
	}
}

func (c *clinic) prefer(r *running, preference int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fitness[r.cfg.Node] = Fitness{Preference: preference}
}

// TestFailbackWaitsForTheConnections: all nodes have failback, and the VIPs move once.
func TestFailbackWaitsForTheConnections(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		const after = 2 * leaderInterval
		var warm atomic.Bool
		c, w, nodes := examined(t, func(cfg *Config) { cfg.Failback, cfg.Warm = after, warm.Load })
		leader, preferred := nodes[0], nodes[2]
		c.prefer(preferred, 70)
		learned(t, leader, nodes[1:]...)
		eventually(t, "a pending failback", func() bool { return leader.State().Failback.ID == preferred.ID() }, nodes...)
		time.Sleep(settledInterval + 2*after)
		if f := leader.State().Failback; !f.Due.IsZero() || len(w.holders()) != 1 {
			t.Fatalf("a cold director: %+v, and the lease went to %v", f, w.holders())
		}
		warm.Store(true)
		awaitHolder(t, w, leader.cfg.Node, nodes)
		time.Sleep(settledInterval + 2*after)
		if got, want := w.holders(), []string{leader.cfg.Node, preferred.cfg.Node}; !slices.Equal(got, want) {
			t.Errorf("the lease went to %v, want %v", got, want)
		}
		for _, r := range nodes {
			if f := r.State().Failback; f != (Failback{}) {
				t.Errorf("%s still has the failback %+v", r.cfg.Node, f)
			}
		}
	})
}

// TestFailbackToANonVoter: a voter without failback is first in line, so only the failback moves a vote.
func TestFailbackToANonVoter(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		w, c := &watch{t: t, until: map[string]time.Duration{}}, &clinic{fitness: map[string]Fitness{}}
		b := newBed(t, 3)
		var (
			nodes []*running
			why   atomic.Value
		)
		for i, expect := range []int{3, 3, 3, 0, 0, 0} {
			cfg := b.config(i+1, expect)
			cfg.Profile = leaseProfile
			cfg.OnSwap = func(_, _, reason string) { why.Store(reason) }
			if i == WantedVoters {
				awaitSeats(t, nodes, WantedVoters, WantedVoters)
				cfg.Failback = leaderInterval
			}
			ownerOf(&cfg).fitness = c.of(cfg.Node)
			w.see(&cfg)
			nodes = append(nodes, b.run(cfg))
		}
		voters, others := awaitSeats(t, nodes, WantedVoters, len(nodes))
		_, followers := leaderOf(voters...)
		c.prefer(followers[0], 90)
		c.prefer(others[0], 70)
		eventually(t, "the failback", func() bool { holder, _ := w.held(); return holder == nodes[WantedVoters].cfg.Node }, nodes...)
		awaitSeats(t, nodes, WantedVoters, len(nodes))
		if reason, _ := why.Load().(string); !strings.HasPrefix(reason, "failback: ") {
			t.Errorf("the vote moved because %q", reason)
		}
	})
}
