package judge

import (
	"cmp"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// check is one definition of a check. A different definition with the same name is a different check.
type check struct {
	definition ipvs.Check
	since      time.Time        // when the table got the definition
	tried      bool             // a target has a result
	proven     bool             // failures count; see the package comment
	targets    int              // in use
	failing    map[*target]bool // those that fail while the definition is not proven
}

// is reports whether d is the definition of c.
func (c *check) is(d *ipvs.Check) bool { return c.definition == *d || c.definition.Equal(*d) }

func (c *check) interval() ipvs.Duration { return cmp.Or(c.definition.Interval, ipvs.DefaultInterval) }

// prove processes a result of t. It returns the other targets whose failures count from now on.
func (c *check) prove(t *target, passing bool) (counted map[*target]bool) {
	c.tried = true
	switch {
	case c.proven:
	case passing:
		c.proven = true
		counted, c.failing = c.failing, nil
	case c.failing == nil:
		c.failing = map[*target]bool{t: true}
	default:
		c.failing[t] = true
	}
	return counted
}

// target is the object of a probe.
type target struct {
	id     health.Target
	check  *check
	answer *answer    // nil = no result yet
	users  []*service // once for each of their destinations
	// requested and hurried are the newest Since of a health.Request, and of one with Hurry.
	requested, hurried time.Time
}

// answer is the newest result of a target.
type answer struct {
	passing  bool
	share    int8  // if passing, 1 to 100
	weight   int32 // if passing; 0 = the table's
	evidence health.Evidence
	flapping bool
	since    time.Time
	reason   string
}

// unknown is the share of a new destination.
const unknown int8 = -1

// A trust is what a takeover has shown about a check. It overrules the proof of the definition.
type trust int8

const (
	untested   trust = iota // there was no takeover
	distrusted              // the check may be unable to pass on this director
	trusted
)

// slot is a check of one destination.
type slot struct {
	target *target
	kept   int8 // the share while the target has no result, or its failures do not count; may be unknown
	strict bool // failures count without a proof; see service.strict
	trust  trust
	// doubted is a failure from before this director became active, which counts only when a new probe repeats it.
	doubted *answer
}

// share returns the percentage that the check gives the destination, or unknown.
func (c slot) share() int8 {
	switch a := c.current(); {
	case a == nil:
	case a.passing:
		return a.share
	case c.counts():
		return 0
	}
	return c.kept
}

// counts reports whether a failure of the target takes the destination's share away.
func (c slot) counts() bool {
	switch {
	case c.kept == unknown:
		return true
	case c.trust != untested:
		return c.trust == trusted
	}
	return c.target.check.proven || c.strict
}

// current returns the target's answer, or nil if it has none that counts.
func (c slot) current() *answer {
	if a := c.target.answer; a != c.doubted {
		return a
	}
	return nil
}

// withheld reports whether the target is failing and its failures do not count.
func (c slot) withheld() bool {
	a := c.target.answer
	return a != nil && !a.passing && !c.counts()
}

// least combines two shares. A failure is certain even if another check has no result yet.
func least(a, b int8) int8 {
	if a == 0 || b == 0 {
		return 0
	}
	return min(a, b)
}

// use returns the target that a destination of s needs for the check with that name.
func (j *Judge) use(s *service, name string, d ipvs.Destination, now time.Time) *target {
	c := j.checks[name]
	if c == nil {
		definition, _ := j.table.Checks().Find(name)
		c = &check{definition: definition, since: now, proven: !j.started}
		j.checks[name] = c
	}
	id := health.TargetOf(c.definition, s.source.Key, d.Addr)
	t := j.targets[id]
	if t == nil || t.check != c {
		if t == nil {
			j.list = nil
			j.probed[id.Address.Addr()]++
		}
		t = &target{id: id, check: c}
		j.targets[id] = t
		c.targets++
	}
	t.users = append(t.users, s)
	return t
}

// release releases the targets used by former destinations of s.
func (j *Judge) release(s *service, former []server) {
	for _, one := range former {
		for _, c := range one.slots {
			t := c.target
			i, last := slices.Index(t.users, s), len(t.users)-1
			t.users[i], t.users[last] = t.users[last], nil
			if t.users = t.users[:last]; last == 0 {
				j.remove(t)
			}
		}
	}
}

// remove forgets a target without users.
func (j *Judge) remove(t *target) {
	if j.targets[t.id] == t { // otherwise its check has been redefined
		delete(j.targets, t.id)
		j.list = nil
		j.forget(t.id.Address.Addr())
	}
	delete(t.check.failing, t)
	t.check.targets--
	if name := t.id.Check; t.check.targets == 0 && j.checks[name] == t.check {
		delete(j.checks, name)
	}
}
