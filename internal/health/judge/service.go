package judge

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// service is the state of a service in the table.
type service struct {
	key     ipvs.ServiceKey
	source  *ipvs.Service // nil = not yet, or no longer, in the table
	servers []server      // in the order of source.Destinations
	verdict ipvs.Verdict
	down    bool // the quorum latch
	failed  bool // all destinations are failing, except backups
	// closed means that no destination gets connections, except backups: each is failing, drained or weightless.
	closed bool
	// open means that the verdict has too few healthy destinations, so that kernels ignore it; see ipvs.FailOpen.
	open     bool
	ignored  time.Time // the last time at which a verdict was open; zero = never
	decided  time.Time // of the newest verdict
	reopened time.Time // when closed ended; zero = never
	nextStep time.Time // zero = no verdict changes with time alone
	dirty    bool      // Update has noted that decide must visit the service
}

// server is the state of a destination.
type server struct {
	slots    []slot    // its checks, sorted by name
	share    int8      // the newest verdict, 0 to 100
	allowed  int8      // share without the slow start
	weight   int32     // that a command has last reported; 0 = the table's
	presumed bool      // it gets connections before its first result
	starting bool      // its first results trigger no slow start: the service is new, or this director has just become active
	returned time.Time // start of the slow start; zero = none
	// aside means that the operator keeps new connections away: it is drained, weightless or a backup.
	aside bool
	// adopted is its share in the log, at which a slow start continues after the first results; 0 = none.
	adopted int8
	doubt   doubt
	failure failure
}

// strict reports whether s must use no server rather than a wrong one, such as the replica of a database.
func (s *service) strict() bool {
	return s.source != nil && s.source.Health.Strict()
}

// outdated reports whether a destination of s uses an outdated check definition.
func (s *service) outdated(checks map[string]*check) bool {
	return slices.ContainsFunc(s.servers, func(one server) bool {
		return slices.ContainsFunc(one.slots, func(c slot) bool { return checks[c.target.id.Check] != c.target.check })
	})
}

// rebuild gives s its new form, nil if the service is gone. It returns the former destinations,
// whose targets the caller must release.
func (j *Judge) rebuild(s *service, source *ipvs.Service, now time.Time) (former []server) {
	before := s.source
	former, s.source, s.servers = s.servers, source, nil
	if source == nil {
		delete(j.services, s.key)
		return former
	}
	s.servers = make([]server, len(source.Destinations))
	names := source.Checks.List()
	i := 0
	for n, d := range source.Destinations {
		own := names
		if d.Checks != "" {
			own = d.Checks.List()
		}
		if before == nil {
			s.servers[n].starting = true
			s.servers[n].slots = j.slots(s, nil, d, own, now)
			continue
		}
		for i < len(former) && before.Destinations[i].Addr.Compare(d.Addr) < 0 {
			i++
		}
		var was *server
		if i < len(former) && before.Destinations[i].Addr == d.Addr {
			was = &former[i]
			s.servers[n] = *was
		}
		s.servers[n].slots = j.slots(s, was, d, own, now)
	}

	if before == nil {
		j.handDown(s, now)
	}
	return former
}

// slots returns the checks of the destination d with the given names. was is the former state of
// the destination, nil for a new one.
func (j *Judge) slots(s *service, was *server, d ipvs.Destination, names []string, now time.Time) []slot {
	if len(names) == 0 {
		return nil
	}
	slots := make([]slot, len(names))
	inherited := unknown
	if was != nil {
		inherited = was.without(names)
	}
	for i, name := range names {
		slots[i] = slot{target: j.use(s, name, d, now), kept: inherited, strict: s.strict()}
		if was == nil {
			continue
		}
		if before, found := was.slot(name); found && before.target == slots[i].target {
			slots[i].kept, slots[i].doubted = before.kept, before.doubted
			slots[i].trust = before.trust
			if slots[i].strict {
				slots[i].doubted = nil
			}
		} else if found {
			slots[i].kept = before.share()
		}

		// A failure that has not been compared yet ends with its definition.
		if slots[i].target.answer == nil && slots[i].kept == 0 {
			slots[i].kept = was.allowed
		}
	}
	return slots
}

// slot returns the check with that name.
func (v *server) slot(name string) (slot, bool) {
	for _, c := range v.slots {
		if c.target.id.Check == name {
			return c, true
		}
	}
	return slot{}, false
}

// without returns the share of the checks that names lacks. A check that replaces others starts
// with their share. One that is only added starts with 100.
func (v *server) without(names []string) int8 {
	share := int8(100)
	for _, c := range v.slots {
		if !slices.Contains(names, c.target.id.Check) {
			share = least(share, c.share())
		}
	}
	return share
}

// checked returns the smallest share of all checks, or unknown.
func (v *server) checked() int8 {
	share := int8(100)
	for _, c := range v.slots {
		share = least(share, c.share())
	}
	return share
}

// noteWeight keeps the smallest weight that the commands report. While one has no success, the former weight stays.
func (v *server) noteWeight() {
	var smallest int32
	for _, c := range v.slots {
		a := c.current()
		switch {
		case !c.target.check.definition.SetsWeight():
		case a == nil || !a.passing:
			return
		case smallest == 0 || a.weight != 0 && a.weight < smallest:
			smallest = a.weight
		}
	}
	v.weight = smallest
}

// adopt replaces the state with a verdict from the log. It reports whether a destination with a share in the
// log fails its checks here.
func (s *service) adopt(v ipvs.Verdict, drains ipvs.Drains, now time.Time) (lost bool) {
	s.failed, s.closed, s.reopened = false, false, time.Time{}
	s.down = v.Down
	s.open = s.source.Standing(v, drains).Ignored
	s.decided = now
	for i := range s.servers {
		one := &s.servers[i]
		addr := s.source.Destinations[i].Addr
		share := int8(v.Share(addr))
		for n := range one.slots {
			one.slots[n].kept = share
			one.slots[n].doubted = nil
		}
		*one = server{slots: one.slots, presumed: one.presumed, share: share, allowed: share, weight: v.Weight(addr), starting: share > 0}
		if share < 100 {
			one.adopted = share
		}
		if v.Dead(addr) {
			one.failure = failure{since: now.Add(-ipvs.DeadAfter), dead: true}
		}
		lost = lost || share > 0 && one.checked() == 0
		// The failure may stem from an outage of this host's own network, and flows or clients that it moves would not come back.
		for n, c := range one.slots {
			if !c.strict {
				one.slots[n].doubted = c.target.answer
			}
		}
	}
	return lost
}

// decideOn makes a new verdict for s. It reports whether the service has lost its last healthy destination.
func (j *Judge) decideOn(s *service, now time.Time) (lost bool) {
	s.nextStep = time.Time{}
	j.followTakeover(s)
	if s.source == nil || !s.source.Checked() {
		s.verdict, s.down, s.open = ipvs.Verdict{}, false, false
		for i := range s.servers {
			s.servers[i] = server{share: 100, allowed: 100}
		}
		return false
	}

	s.noteFailures(now)
	shares, weights := s.shares(j.drains)
	if j.compares && !s.strict() {
		comparison{s, shares, weights, j.drains, &j.requests, now}.hold()
	}

	healthy, lost := s.count(shares, weights, now)
	s.down = s.isDown(shares, weights)
	s.open = s.failsOpen(shares, weights, j.drains)
	s.verdict = ipvs.Verdict{Down: s.down}
	for i, d := range s.source.Destinations {
		one, resting := &s.servers[i], weights[i] == 0
		one.share, one.allowed = s.ramp(one, d, resting, shares[i], healthy, now), shares[i]
		one.noteWeight()
		one.failure.paused = s.open || one.allowed > 0 || one.recovering()
		_, deleted := j.drains.DeletedAt(s.key, d.Addr)
		one.failure.dead = s.dead(one, resting, deleted, now)

		share := ipvs.Share{Address: d.Addr, Percent: uint8(one.share), Dead: one.failure.dead}
		if !share.Dead { // fail_open uses it too
			share.Weight = one.weight
		}
		if share.Percent < 100 || share.Weight != 0 {
			s.verdict.Shares = append(s.verdict.Shares, share)
		}
	}
	return lost
}

// count returns the number of healthy destinations, excluding backups, and whether the last one has just been lost.
func (s *service) count(shares []int8, weights []int64, now time.Time) (healthy int, lost bool) {
	var failing, anyResting bool
	for i, d := range s.source.Destinations {
		switch {
		case d.Backup:
		case weights[i] == 0:
			anyResting = true
		case shares[i] > 0:
			healthy++
		default:
			failing = true
		}
	}

	switch {
	case healthy == 0 && failing:
		lost = !s.failed
		s.failed, s.closed = true, true
	case healthy == 0 && anyResting:
		s.closed = true
	case healthy > 0 && s.closed:
		s.failed, s.closed, s.reopened = false, false, now
	}
	return healthy, lost
}

// isDown reports whether these shares leave the service below its quorum.
func (s *service) isDown(shares []int8, weights []int64) bool {
	var sum int64
	for i, d := range s.source.Destinations {
		if !d.Backup && shares[i] > 0 {
			sum += weights[i]
		}
	}
	return !s.source.Health.IsUp(!s.down, sum)
}

// failsOpen reports whether kernels would ignore a verdict with these shares.
func (s *service) failsOpen(shares []int8, weights []int64, drains ipvs.Drains) bool {
	var v ipvs.Verdict
	for i, d := range s.source.Destinations {
		serves := shares[i] > 0 && weights[i] > 0 && !d.Backup
		if serves && s.source.Health.FailOpen <= 0 { // spares large services the rest
			return false
		}
		if shares[i] == 0 {
			v.Shares = append(v.Shares, ipvs.Share{Address: d.Addr})
		}
	}

	v.Down = s.isDown(shares, weights)
	return s.source.Standing(v, drains).Ignored
}

// decideAgain asks for another call of decide at that time.
func (s *service) decideAgain(at time.Time) {
	if s.nextStep.IsZero() || at.Before(s.nextStep) {
		s.nextStep = at
	}
}

// shares returns the share that the checks allow each destination, 0 to 100, and its weight, 0 for
// a drained one.
//
// A new destination must not take connections from those that are known to be serving. If there are none, it
// gets connections at once, and keeps them until its first result: a new service must not depend on
// the order in which its destinations answer. The exception is a strict service.
func (s *service) shares(drains ipvs.Drains) (shares []int8, weights []int64) {
	shares, weights = make([]int8, len(s.servers)), make([]int64, len(s.servers))
	var healthy, failing, spare bool // known destinations with a weight; spare is a healthy backup
	for i, d := range s.source.Destinations {
		shares[i] = s.servers[i].checked()
		if !drains.Cover(s.key, d.Addr) {
			weights[i] = int64(d.Weight)
		}
		switch {
		case weights[i] == 0 || shares[i] == unknown:
		case d.Backup:
			spare = spare || shares[i] > 0
		default:
			healthy, failing = healthy || shares[i] > 0, failing || shares[i] == 0
		}
	}
	served := healthy || spare && failing
	for i := range s.servers {
		one := &s.servers[i]
		one.presumed = shares[i] == unknown && !s.strict() && (one.presumed || !served)
		if one.presumed {
			shares[i] = 100
		}
		shares[i] = max(shares[i], 0)
	}
	return shares, weights
}
