package judge

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Server is the state of a destination, for display.
type Server struct {
	Address  netip.AddrPort
	Share    uint8     // percentage of its weight that it gets, 0 to 100
	Check    string    // the check that decides; empty if the destination has no checks
	New      bool      // Check has no result yet on this director, or none since its definition was changed
	Since    time.Time // start of the state; zero if New
	Reason   string    // why Check last failed, even if that was before Since
	Withheld bool      // Check is failing, but its failures do not count; see Judge.Withheld
	Held     bool      // Check is failing, but the destination stays in use until it has been compared; see Judge.Compare
	Flapping bool      // Check needs more successes than usual, because it has failed often
	SlowEnd  time.Time // end of the slow start; zero = none
}

// Service returns the state of the destinations of the service with key k, in their order, or nil
// if the table lacks the service.
func (j *Judge) Service(k ipvs.ServiceKey) []Server {
	s := j.services[k]
	if s == nil {
		return nil
	}
	list := make([]Server, len(s.servers))
	for i, one := range s.servers {
		v := Server{Address: s.source.Destinations[i].Addr, Share: uint8(one.share)}
		if !one.returned.IsZero() {
			v.SlowEnd = one.returned.Add(s.source.Health.SlowStart.Duration())
		}
		v.Held = one.allowed > 0 && one.checked() == 0 && !one.recovering()
		if len(one.slots) > 0 {
			slices.MinFunc(one.slots, slot.compare).describe(&v)
		}
		list[i] = v
	}
	return list
}

// compare orders by importance to an operator: the smallest share first, then failures that do not count,
// then targets without a result, then the newest state.
func (c slot) compare(o slot) int {
	if a, b := c.share(), o.share(); a != b {
		if a == 0 || b != 0 && a < b {
			return -1
		}
		return 1
	}
	if a, b := c.withheld(), o.withheld(); a != b {
		if a {
			return -1
		}
		return 1
	}
	a, b := c.target.answer, o.target.answer
	switch {
	case a != nil && b != nil:
		return b.since.Compare(a.since)
	case a != nil:
		return 1
	case b != nil:
		return -1
	}
	return 0
}

// describe writes the state of the check to v.
func (c slot) describe(v *Server) {
	v.Check, v.Withheld = c.target.id.Check, c.withheld()
	if a := c.target.answer; a != nil {
		v.Since, v.Reason, v.Flapping = a.since, a.reason, a.flapping
	} else {
		v.New = true
	}
}

// Withheld is a check that no target has passed since the check was added or changed, or since a takeover. Destinations
// keep the share that they had before.
type Withheld struct {
	Check    string
	Since    time.Time // when the table got the definition
	Reason   string    // the most frequent one
	Failing  int       // number of failing targets
	Targets  int       // total number of the check's targets
	Takeover bool      // it concerns a service that is being taken over
}

// Withheld returns the checks whose failures currently do not count, sorted by name.
func (j *Judge) Withheld() []Withheld {
	excused := j.excused()
	var list []Withheld
	for name, c := range j.checks {
		one := Withheld{Check: name, Since: c.since, Targets: c.targets, Takeover: excused[c] != nil}
		failing := map[*target]bool{}
		maps.Copy(failing, excused[c])
		for t := range c.failing {
			if slices.ContainsFunc(t.users, func(s *service) bool { return s.withholds(t) }) {
				failing[t] = true
			}
		}

		reasons := map[string]int{}
		for t := range failing {
			reasons[t.answer.reason]++
			if n, most := reasons[t.answer.reason], reasons[one.Reason]; n > most || n == most && t.answer.reason < one.Reason {
				one.Reason = t.answer.reason
			}
		}
		if one.Failing = len(failing); one.Failing > 0 {
			list = append(list, one)
		}
	}
	slices.SortFunc(list, func(a, b Withheld) int { return strings.Compare(a.Check, b.Check) })
	return list
}

// excused returns the targets whose failures do not count because of a takeover, by their check.
func (j *Judge) excused() map[*check]map[*target]bool {
	all := map[*check]map[*target]bool{}
	for s := range j.takeovers {
		for _, one := range s.servers {
			for _, c := range one.slots {
				if c.trust != distrusted || !c.withheld() {
					continue
				}

				if all[c.target.check] == nil {
					all[c.target.check] = map[*target]bool{}
				}
				all[c.target.check][c.target] = true
			}
		}
	}
	return all
}

// withholds reports whether a failure of t does not count for a destination of s.
func (s *service) withholds(t *target) bool {
	return slices.ContainsFunc(s.servers, func(one server) bool {
		return slices.ContainsFunc(one.slots, func(c slot) bool { return c.target == t && c.withheld() })
	})
}
