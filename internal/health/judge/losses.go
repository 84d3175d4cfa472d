package judge

import (
	"maps"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
)

// Limits on questions to other directors.
const (
	questionInterval = time.Second
	maxAsked         = 50 // lost targets, and as many reached ones
	minFallen        = 3  // hosts
)

// losses detects failures whose cause may be this director rather than the servers.
type losses struct {
	probed map[netip.Addr]int       // number of targets per host
	fallen map[netip.Addr]time.Time // hosts that have just stopped answering, and until when the failure counts as recent
	wanted bool                     // there is a reason to ask other directors
	asked  time.Time                // time of the latest question
}

// note compares a new result of t with the one before. It reports whether the target has just
// failed. The failures of a check that is not proven do not count, so a mistyped check causes no takeover.
func (l *losses) note(t *target, passing bool, now time.Time) (fell bool) {
	host := t.id.Address.Addr()
	switch {
	case passing:
		delete(l.fallen, host)
	case t.check.proven && (t.answer == nil || t.answer.passing):
		l.fallen[host] = now.Add(2 * time.Duration(t.check.definition.WithDefaults().Interval))
		return true
	}
	return false
}

// forget removes one target of a host.
func (l *losses) forget(host netip.Addr) {
	if l.probed[host]--; l.probed[host] == 0 {
		delete(l.probed, host)
		delete(l.fallen, host)
	}
}

// manyFell reports whether a large fraction of all hosts has failed recently.
func (l *losses) manyFell(now time.Time) bool {
	maps.DeleteFunc(l.fallen, func(_ netip.Addr, until time.Time) bool { return now.After(until) })
	return len(l.fallen) >= minFallen && len(l.fallen)*4 >= len(l.probed)
}

// next returns when the next question is due. The zero time means that there is none.
func (l *losses) next() time.Time {
	if !l.wanted {
		return time.Time{}
	}
	return l.asked.Add(questionInterval)
}

// Question returns the targets that all directors must probe now, because this one may be cut off: a
// service has lost its last healthy destination, or a quarter of all probed hosts, and at least 3,
// have failed within two intervals of their checks. At most 50 of the targets fail here, and at most
// 50 pass. Each is on a different host. Question returns nil when there is no reason to ask, and within a
// second after it has returned targets.
func (j *Judge) Question(now time.Time) []health.Target {
	if !j.wanted || now.Before(j.losses.next()) {
		return nil
	}
	j.wanted, j.asked = false, now
	var recent, failing, passing []*target
	for _, t := range j.oneOfEachHost() {
		_, fell := j.fallen[t.id.Address.Addr()]
		switch {
		case t.answer.passing:
			passing = append(passing, t)
		case fell:
			recent = append(recent, t)
		default:
			failing = append(failing, t)
		}
	}
	if len(recent)+len(failing) == 0 {
		return nil
	}
	lost := spread(recent, maxAsked)
	var question []health.Target
	for _, list := range [][]*target{lost, spread(failing, maxAsked-len(lost)), spread(passing, maxAsked)} {
		for _, t := range list {
			question = append(question, t.id)
		}
	}
	return question
}

// oneOfEachHost returns one target per host, in table order, choosing a failing one if
// there is one. Only targets with a result that counts are suitable. Commands are not, because only the
// active director runs them.
func (j *Judge) oneOfEachHost() []*target {
	list := make([]*target, 0, len(j.probed))
	index := make(map[netip.Addr]int, len(j.probed))
	for s := range j.table.Services() {
		for _, one := range j.services[s.Key].servers {
			for _, c := range one.slots {
				t := c.target
				if t.answer == nil || !t.check.proven || t.check.definition.Exec != nil {
					continue
				}
				i, found := index[t.id.Address.Addr()]
				switch {
				case !found:
					index[t.id.Address.Addr()] = len(list)
					list = append(list, t)
				case list[i].answer.passing && !t.answer.passing:
					list[i] = t
				}
			}
		}
	}
	return list
}

// spread returns at most n targets, evenly spaced in list.
func spread(list []*target, n int) []*target {
	if len(list) <= n {
		return list
	}
	chosen := make([]*target, n)
	for i := range chosen {
		chosen[i] = list[i*len(list)/n]
	}
	return chosen
}

// CutOff compares two directors' answers to a question: for each target, whether a probe that was
// made for the question has passed. If the other director reaches all that this one reaches, and
// more, this director is cut off, and CutOff returns the number of targets that only the other one
// reaches. Otherwise it returns 0. So at most one of two directors is cut off, and the role
// never moves back and forth between them.
//
// This director must also probe in response to the question. With its earlier results, it would seem to be cut
// off from servers that have just come back.
func CutOff(mine, theirs []bool) int {
	if len(mine) != len(theirs) {
		return 0
	}
	missed := 0
	for i := range mine {
		switch {
		case mine[i] && !theirs[i]:
			return 0
		case theirs[i] && !mine[i]:
			missed++
		}
	}
	return missed
}
