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
	closed   bool
	reopened time.Time // when closed ended; zero = never
	nextStep time.Time // zero = no verdict changes with time alone
	dirty    bool      // Update has noted that decide must visit the service
}

// server is the state of a destination.
type server struct {
	slots    []slot    // its checks, sorted by name
	share    int8      // the newest verdict, 0 to 100
	presumed bool      // it gets connections before its first result
	starting bool      // its first results trigger no slow start: the service is new, or this director has just become active
	returned time.Time // start of the slow start; zero = none
	// aside means that the operator keeps new connections away: it is drained, weightless or a backup.
	aside bool
	// adopted is its share in the log, at which a slow start continues after the first results; 0 = none.
	adopted      int8
	failingSince time.Time // zero = it does not fail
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
			if slots[i].strict {
				slots[i].doubted = nil
			}
		} else if found {
			slots[i].kept = before.share()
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

// adopt replaces the state with a verdict from the log. It reports whether a destination with a share in the
// log fails its checks here.
func (s *service) adopt(v ipvs.Verdict, now time.Time) (lost bool) {
	s.failed, s.closed, s.reopened = false, false, time.Time{}
	s.down = v.Down
	for i := range s.servers {
		one := &s.servers[i]
		addr := s.source.Destinations[i].Addr
		share := int8(v.Share(addr))
		for n := range one.slots {
			one.slots[n].kept = share
			one.slots[n].doubted = nil
		}
		*one = server{slots: one.slots, presumed: one.presumed, share: share, starting: share > 0}
		if share < 100 {
			one.adopted = share
		}
		if v.Dead(addr) {
			one.failingSince = now.Add(-ipvs.DeadAfter)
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

// decide makes a new verdict. It reports whether the service has lost its last healthy destination.
func (s *service) decide(drains ipvs.Drains, findsDead bool, now time.Time) (lost bool) {
	s.nextStep = time.Time{}
	if s.source == nil || !s.source.Checked() {
		s.verdict, s.down = ipvs.Verdict{}, false
		for i := range s.servers {
			s.servers[i] = server{share: 100}
		}
		return false
	}
	shares, weights := s.shares(drains)
	var sum int64
	healthy, failing, anyResting := 0, false, false
	for i, d := range s.source.Destinations {
		switch {
		case d.Backup:
		case weights[i] == 0:
			anyResting = true
		case shares[i] > 0:
			sum += weights[i]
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
	s.down = !s.source.Health.IsUp(!s.down, sum)
	s.verdict = ipvs.Verdict{Down: s.down}
	for i, d := range s.source.Destinations {
		one, resting := &s.servers[i], weights[i] == 0
		share := s.ramp(one, d, resting, shares[i], healthy, now)
		one.noteFailure(now)
		dead := findsDead && resting && s.dead(one, now)
		if share < 100 {
			s.verdict.Shares = append(s.verdict.Shares, ipvs.Share{Address: d.Addr, Percent: uint8(share), Dead: dead})
		}
		one.share = share
	}
	return lost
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
