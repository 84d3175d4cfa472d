package judge

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Judge turns results into verdicts. The zero value corresponds to the empty table. It is not safe for
// concurrent use.
type Judge struct {
	table    ipvs.Table
	drains   ipvs.Drains
	started  bool              // SetTable has been called
	checks   map[string]*check // those that a destination uses
	targets  map[health.Target]*target
	services map[ipvs.ServiceKey]*service
	verdicts ipvs.Verdicts

	compares  bool
	requests  requests
	inherited map[ipvs.ServiceKey]inheritance
	takeovers map[*service]takeover

	list  []health.Target        // the keys of targets; nil = not known
	roles map[health.Target]bool // see Undamped; nil = not known
	due   map[*service]time.Time // see service.nextStep
	losses
}

// SetTable gives j the merged table and the drains of an ipvs.Effective. It visits only the services and
// definitions that have changed. If the drains have changed, it visits all services.
func (j *Judge) SetTable(t ipvs.Table, d ipvs.Drains, now time.Time) {
	if j.services == nil {
		j.checks, j.targets, j.services = map[string]*check{}, map[health.Target]*target{}, map[ipvs.ServiceKey]*service{}
		j.due, j.losses = map[*service]time.Time{}, losses{probed: map[netip.Addr]int{}, fallen: map[netip.Addr]time.Time{}}
		j.takeovers = map[*service]takeover{}
	}
	before := j.table
	j.table = t
	var edited []*service // may have duplicates, which do no harm
	heirs := t.EditedLists(before)
	for old, heir := range heirs {
		j.rename(old, heir)
	}
	for have, want := range ipvs.Unshared(before, t) {
		k := cmp.Or(have, want).Key
		if _, renamed := heirs[k]; !renamed {
			edited = append(edited, j.service(k))
		}
	}
	redefined := j.redefine(before.Checks(), t.Checks(), now)
	if redefined {
		for _, s := range j.services {
			if s.outdated(j.checks) {
				edited = append(edited, s)
			}
		}
	}
	former := make([][]server, len(edited))
	for i, s := range edited {
		strict := s.strict()
		former[i] = j.rebuild(s, t.Service(s.key), now)
		if strict || s.strict() {
			j.roles = nil
		}
	}
	for i, s := range edited { // after the last rebuild: a target that moves to a different service keeps its result
		j.release(s, former[i])
	}
	if redefined { // the last use of a check may have ended together with its former definition
		maps.DeleteFunc(j.checks, func(_ string, c *check) bool { return c.targets == 0 })
	}
	j.started = true
	if !same(j.drains, d) {
		edited = slices.AppendSeq(edited, maps.Values(j.services))
	}
	// Deleted servers change without the list of drains. Their services are among the edited ones.
	j.drains = d
	j.decide(edited, now)
}

// service returns the state of a service, which may be new.
func (j *Judge) service(k ipvs.ServiceKey) *service {
	if j.services[k] == nil {
		j.services[k] = &service{key: k}
	}
	return j.services[k]
}

// rename gives the state of a port list to the key that it has after an edit of its ports.
func (j *Judge) rename(old, heir ipvs.ServiceKey) {
	s := j.services[old]
	delete(j.services, old)
	s.key, j.services[heir] = heir, s
	j.verdicts = j.verdicts.With(ipvs.ServiceVerdict{Key: old}, ipvs.ServiceVerdict{Key: heir, Verdict: s.verdict})
}

// same reports whether the lists of a and b are the same object.
func same(a, b ipvs.Drains) bool {
	x, y := a.List(), b.List()
	return len(x) == len(y) && (len(x) == 0 || &x[0] == &y[0])
}

// redefine replaces the checks in use whose definitions differ. It reports whether there are any.
func (j *Judge) redefine(before, after ipvs.Checks, now time.Time) bool {
	if len(before) == len(after) && (len(before) == 0 || &before[0] == &after[0]) {
		return false
	}
	replaced := false
	for name, c := range j.checks {
		definition, found := after.Find(name)
		switch {
		case !found: // its users are gone, too
		case c.definition == definition:
		case c.definition.Equal(definition):
			c.definition = definition
		default:
			j.checks[name] = &check{definition: definition, since: now}
			replaced = true
		}
	}
	return replaced
}

// Adopt replaces the verdicts with those in the log. Call it when this director becomes
// active. A destination without a share in v stays without one until it passes its checks. The
// other destinations keep their share until they have new results; only in a strict service do this
// director's earlier failures count at once. A slow start continues at its step. If the log gives
// the failing destinations a share, this director may be cut off: Question then has targets.
//
// Later calls of Update must report every target again, as soon as a probe that started after
// Adopt confirms its state: an older success says nothing about a server that has died since.
func (j *Judge) Adopt(v ipvs.Verdicts, now time.Time) {
	for _, c := range j.checks {
		c.proven = c.proven || !c.tried
	}
	for _, t := range j.targets {
		if t.answer != nil && (t.answer.passing || t.check.definition.Exec != nil) { // a standby runs no commands
			t.answer = nil
		}
	}
	for k, s := range j.services {
		j.wanted = s.adopt(j.adoptable(s, v.Of(k), now), j.drains, now) || j.wanted
	}
	j.decide(slices.Collect(maps.Values(j.services)), now)
}

// Update processes new results. Results of unknown targets, and those of a definition that is not
// in the table, have no effect. So SetTable must receive a new table before the prober does.
func (j *Judge) Update(results []health.Result, now time.Time) {
	var dirty []*service
	mark := func(t *target) {
		for _, s := range t.users {
			if !s.dirty {
				s.dirty = true
				dirty = append(dirty, s)
			}
		}
	}
	fell := false
	for i := range results {
		r := &results[i]
		t := j.targets[r.Target]
		if t == nil || !t.check.is(&r.Check) {
			continue
		}
		for other := range t.check.prove(t, r.Passing) {
			mark(other)
		}
		fell = j.note(t, r.Passing, now) || fell
		t.answer = &answer{
			passing: r.Passing, share: int8(min(max(r.Share, 1), 100)), weight: r.Weight, evidence: r.Evidence,
			flapping: r.Flapping, since: r.Since, reason: r.Reason,
		}
		mark(t)
	}
	many := fell && j.manyFell(now)
	lost := j.decide(dirty, now)
	j.wanted = j.wanted || many || lost
}

// Advance gives more weight to the destinations whose slow start has reached its next step, finds dead ones, and
// ends the waits that have had their time.
func (j *Judge) Advance(now time.Time) {
	var due []*service
	for s, at := range j.due {
		if !now.Before(at) {
			due = append(due, s)
		}
	}
	j.decide(due, now)
}

// Next returns when Advance and Question must next be called. The zero time means that neither
// has anything to do before the next result or table.
func (j *Judge) Next() time.Time {
	next := j.losses.next()
	for _, at := range j.due {
		if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	return next
}

// decide updates the verdicts of services. It reports whether one of them has lost its last healthy
// destination.
func (j *Judge) decide(services []*service, now time.Time) (lost bool) {
	var changed []ipvs.ServiceVerdict
	for _, s := range services {
		s.dirty = false
		before := s.verdict
		lost = j.decideOn(s, now) || lost
		if !s.verdict.Equal(before) {
			changed = append(changed, ipvs.ServiceVerdict{Key: s.key, Verdict: s.verdict})
		}
		if s.nextStep.IsZero() {
			delete(j.due, s)
		} else {
			j.due[s] = s.nextStep
		}
	}
	j.verdicts = j.verdicts.With(changed...)
	return lost
}

// Verdicts returns the verdicts for the services and destinations of the table.
func (j *Judge) Verdicts() ipvs.Verdicts { return j.verdicts }

// Targets returns the targets that the table's destinations need, in no particular order. It
// returns the same slice until they change. The slice must not be modified.
func (j *Judge) Targets() []health.Target {
	if j.list == nil {
		j.list = slices.AppendSeq(make([]health.Target, 0, len(j.targets)), maps.Keys(j.targets))
	}
	return j.list
}

// Undamped returns the targets of services with fail_open: never and when_down: remove. Each switchover of
// a database makes one of them fail, which is no flapping. The map must not be modified.
func (j *Judge) Undamped() map[health.Target]bool {
	if j.roles == nil {
		j.roles = map[health.Target]bool{}
		for id, t := range j.targets {
			if slices.ContainsFunc(t.users, (*service).strict) {
				j.roles[id] = true
			}
		}
	}
	return j.roles
}
