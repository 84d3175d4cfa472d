package judge

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// minPatience is how much longer than the witnesses a suspect may take to answer.
const minPatience = 100 * time.Millisecond

// Compare says whether j judges the destinations of a service together; see the package comment. At first it does
// not. While it does, the caller must set health.Work.Evidence, and pass Requests to the prober.
func (j *Judge) Compare(on bool, now time.Time) {
	if on == j.compares {
		return
	}

	j.compares = on
	j.decide(slices.Collect(maps.Values(j.services)), now)
}

// A doubt is what is known about the failure of a destination that is still in use.
type doubt struct {
	held      time.Time // when it would have left if it were judged alone; zero = not yet
	failing   time.Time // the FailingSince to which witnessed belongs
	witnessed time.Time // the end of the last probe that enough witnesses needed; zero = too few have passed
}

// A suspect is a destination in use that fails a check, or has begun to.
type suspect struct {
	*server
	index  int
	fallen bool // its checks allow it no share
	// target belongs to the quickest of the failing checks, and evidence to target. It is nil if the newest probes have
	// passed, or if the destination has no result.
	target   *target
	evidence health.Evidence
}

// A comparison is the part of one decision that keeps destinations in use until their failure is known to be their own.
type comparison struct {
	*service
	shares   []int8  // that the checks allow; hold changes them
	weights  []int64 // 0 for drained destinations
	drains   ipvs.Drains
	requests *requests
	now      time.Time
}

// hold gives the suspects that must not leave yet their former shares.
func (c comparison) hold() {
	if c.failsOpen(c.shares, c.weights, c.drains) {
		c.acquitAll()
		return
	}

	// The operator may have just turned fail_open off.
	c.open = c.open && c.source.Health.FailOpen != ipvs.FailOpenNever

	undecided := false
	for check, suspects := range c.suspects() {
		undecided = c.try(check, suspects) || undecided
	}

	// After a common failure the suspects have no share, and stay only as long as kernels ignore the whole verdict.
	if undecided && c.open {
		for i := range c.servers {
			c.shares[i] = c.servers[i].allowed
		}
	}
}

// try compares the suspects of one check with the witnesses. It reports whether one that has fallen must wait for more.
func (c comparison) try(failing *check, suspects []suspect) (undecided bool) {
	witnesses := c.witnesses(failing)
	testimony := witnesses.testimony(suspects)
	for _, one := range suspects {
		one.doubt.note(one, testimony, c.now)
	}
	witnesses.ask(suspects, c.requests)

	for _, one := range suspects {
		switch {
		case !one.fallen:
		case one.recovering():
			c.requests.pardon(one.server)
			c.shares[one.index] = cmp.Or(one.allowed, 100)
		case witnesses.needless, c.reached(one.doubt.held.Add(one.longestHold()), c.now), c.failsAlone(one, testimony):
		default:
			c.shares[one.index] = one.allowed
			undecided = true
		}
	}
	return undecided
}

// acquitAll follows a common failure, which says nothing about the stability of a single destination.
func (c comparison) acquitAll() {
	for i := range c.servers {
		c.servers[i].doubt = doubt{}
		if len(c.servers) > 1 {
			c.requests.pardon(&c.servers[i])
		}
	}
}

// suspects returns the suspects by the check that they fail, and ends the doubts about all other destinations. The key
// is nil if no other server has that check.
func (c comparison) suspects() map[*check][]suspect {
	var byCheck map[*check][]suspect
	for i, d := range c.source.Destinations {
		one := c.suspect(i)
		inUse := one.allowed > 0 || c.open && !d.Backup
		if !inUse || !one.fallen && one.target == nil {
			one.doubt = doubt{}
			continue
		}

		var failing *check
		if one.target != nil && one.target.check.targets > 1 {
			failing = one.target.check
		}
		if byCheck == nil {
			byCheck = map[*check][]suspect{}
		}
		byCheck[failing] = append(byCheck[failing], one)
	}
	return byCheck
}

// suspect describes a destination as a suspect, whether it is one or not.
func (c comparison) suspect(i int) suspect {
	one := suspect{server: &c.servers[i], index: i, fallen: c.shares[i] == 0}
	for _, own := range one.slots {
		if !own.failed() || one.fallen && own.share() != 0 {
			continue
		}

		if one.target == nil || own.target.check.interval() < one.target.check.interval() {
			one.target, one.evidence = own.target, own.current().evidence
		}
	}
	return one
}

// note brings d up to date. The first testimony stays while it holds, because later ones would always be newer than
// the suspect's last failure.
func (d *doubt) note(one suspect, t testimony, now time.Time) {
	if !one.fallen {
		d.held = time.Time{}
	} else if d.held.IsZero() {
		d.held = now
	}

	failing := one.evidence.FailingSince
	switch {
	case one.target == nil, t.first.Before(failing):
		d.witnessed = time.Time{}
	case d.witnessed.IsZero(), !d.failing.Equal(failing):
		d.witnessed = t.last
	}
	d.failing = failing
}

// failsAlone reports whether the suspect has failed again after the witnesses passed. It asks for that probe if need be.
func (c comparison) failsAlone(one suspect, t testimony) bool {
	due := one.doubt.witnessed
	if due.IsZero() {
		return false
	}

	// Servers recover from a common failure at slightly different times.
	check := one.target.check.definition.WithDefaults()
	failedTogether := c.open || one.evidence.FailingSince.Before(t.recovered.Add(time.Duration(check.Timeout)))
	if failedTogether {
		due = later(due, t.recovered.Add(time.Duration(check.Interval+check.Retry)))
	}

	switch e := one.evidence; {
	case !e.Began.Before(due):
		return true
	case !e.Awaited.Before(due):
		// Waiting for one more timeout would delay the leaving of a dead host. With two retries, that happens only after a
		// common failure. A server that has not timed out since the others recovered may merely be slow.
		isSilent := e.Ended.Sub(e.Began) >= time.Duration(check.Timeout) && e.Began.After(t.recovered)
		isUrgent := check.Fall < 3 || failedTogether
		return isSilent && isUrgent && c.reached(e.Awaited.Add(2*t.took+minPatience), c.now)
	case c.reached(due, c.now):
		c.requests.news(one.target, due, true)
	}
	return false
}

// longestHold limits the wait for a comparison, which unreliable servers could otherwise prolong for ever.
func (s suspect) longestHold() (longest time.Duration) {
	for _, own := range s.slots {
		if s.target != nil && own.target != s.target {
			continue
		}

		check := own.target.check.definition.WithDefaults()
		longest = max(longest, time.Duration(check.Fall+check.Rise+1)*time.Duration(check.Interval+check.Timeout))
	}
	return longest
}
