package lease

import (
	"cmp"
	"time"
)

// A Tenure is one period in which this node has the lease: how it began and how it ended. Times are
// since boot; 0 means that the event has not happened or that its time is unknown.
type Tenure struct {
	Term    uint64
	Rise    Rise
	Former  string        // name of the former leader; "" = unknown
	Reason  string        // for a Handover, or Alone after a release: the reason that Former gave
	Freed   time.Duration // when Former's lease ended; for a Handover: when the release was reported, after the election
	Heard   time.Duration // when Former was last heard with the lease
	Stood   time.Duration // when this node stood for election
	Elected time.Duration
	Leased  time.Duration // when a majority granted the lease

	Ended  time.Duration
	Fall   Fall
	Heir   string        // for Given: name of the transfer target
	Why    string        // for Given and Barred: the reason
	Silent []string      // for Unheard: names of the voters that did not grant
	Since  time.Duration // for Unheard: when the last of them had granted; for Stalled: when this node last asked
}

// A Rise is a way to get the lease.
type Rise string

// The ways to get the lease.
const (
	Succession Rise = "succession" // the former leader's lease ended, and a majority agreed to elect this node
	Handover   Rise = "handover"   // the former leader transferred leadership to this node
	Timers     Rise = "timers"     // raft's own timers started the election
	Resumption Rise = "resumption" // the lease was lost or released, and granted again in the same term
	Unbarred   Rise = "unbarred"   // this node was already leading when its bar ended; see Fitness.Barred
	Placed     Rise = "placed"     // a group with one owner had none that this node knows of
	Alone      Rise = "alone"      // half of a pair heard no owner, and serves without a majority
)

// A Fall is a way to lose the lease.
type Fall string

// The ways to lose the lease.
const (
	Given   Fall = "given"   // this node released the lease early
	Unheard Fall = "unheard" // no majority renewed the lease
	Stalled Fall = "stalled" // this node sent no request in time: it was suspended, or too busy
	Deposed Fall = "deposed" // a later term began
	Stopped Fall = "stopped" // this node stopped without a transfer
	Yielded Fall = "yielded" // half of a pair stopped serving alone: for Heir, or because of Why
	Barred  Fall = "barred"  // this node must not serve any more; see Fitness.Barred
)

// tenures records this node's tenures and reports each twice: when this node gets the lease, and
// when the lease has ended.
type tenures struct {
	tell    func(Tenure) // must not block
	next    Tenure       // how this node came to stand for election
	current Tenure       // Term 0 = none yet

	withheld bool // this leader has a lease that it does not use, because it is barred
}

// leads records that the node with that name leads.
func (t *tenures) leads(name string) {
	if t.next.Former != name { // the same leader may keep leading for a moment after it has transferred leadership
		t.next = Tenure{Former: name}
	}
}

// stands records that this node stands for election because the lease of former ended
// at freed.
func (t *tenures) stands(former string, freed, now time.Duration) {
	t.next = Tenure{Rise: Succession, Former: former, Freed: freed, Stood: now}
}

// chosen records that former has named this node as its transfer target.
func (t *tenures) chosen(former, reason string) {
	if t.next.Former != former {
		t.next = Tenure{Former: former}
	}
	t.next.Reason = reason
}

// called records that former has told this node to stand for election.
func (t *tenures) called(former string, now time.Duration) {
	if t.next.Former != former {
		t.next = Tenure{Former: former}
	}
	t.next.Rise, t.next.Stood = Handover, now
}

// freed records that former, which has transferred leadership to this node, has released its
// lease. It may be called twice, and the reason may be missing in one of the calls.
func (t *tenures) freed(former, reason string, now time.Duration) {
	if c := &t.current; c.Rise == Handover && c.Former == former && c.Leased == 0 {
		c.Freed, c.Reason = cmp.Or(c.Freed, now), cmp.Or(c.Reason, reason)
	}
}

// elected records that this node leads in term. If it stood for election longer than recent ago,
// raft's timers started this election.
func (t *tenures) elected(term uint64, now, recent time.Duration) {
	t.end(now, Tenure{Fall: Deposed})
	if t.next.Stood == 0 || t.next.Stood < now-recent {
		t.next = Tenure{Rise: Timers, Former: t.next.Former}
	}
	t.current, t.next, t.withheld = t.next, Tenure{}, false
	t.current.Term, t.current.Elected = term, now
}

// leased records that this node has a lease.
func (t *tenures) leased(now time.Duration) {
	switch {
	case t.current.Term == 0 || t.current.Ended == 0 && t.current.Leased != 0:
		return
	case t.withheld || t.current.Fall == Barred:
		t.current, t.withheld = Tenure{Term: t.current.Term, Rise: Unbarred, Former: t.current.Former}, false
	case t.current.Ended != 0:
		t.current = Tenure{Term: t.current.Term, Rise: Resumption, Freed: t.current.Ended}
	}
	t.current.Leased = now
	t.tell(t.current)
}

// lost records how this node's tenure ended, if it has one.
func (t *tenures) lost(now time.Duration, how Tenure) {
	t.end(now, how)
}

func (t *tenures) open() bool {
	return t.current.Leased != 0 && t.current.Ended == 0
}

func (t *tenures) end(now time.Duration, how Tenure) {
	c := &t.current
	if c.Leased == 0 || c.Ended != 0 {
		return
	}
	c.Ended, c.Fall, c.Heir, c.Why, c.Silent, c.Since = now, how.Fall, how.Heir, how.Why, how.Silent, how.Since
	t.tell(*c)
}
