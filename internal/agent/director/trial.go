package director

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// retryPause is how long a failure is recent. It doubles with each further one in a row.
	retryPause, maxRetryPause = time.Minute, time.Hour
	// ownerOnset is how long a new owner takes to try all that only an owner does, such as renewing its addresses.
	ownerOnset = 10 * time.Second
	// roleSlack is how closely any other fault must follow a change of role to be its effect. It is less than the 3 s for
	// which a former owner normally stays unfit, so that checks that fail in turn are not taken for that.
	roleSlack = 1500 * time.Millisecond
	// earlyCrashes is how often in a row a program that follows the VIPs may crash soon after its start before moves pause.
	earlyCrashes = 2
)

// A trial remembers how this director did as the active one. Some faults come and go with the role, so every standby looks
// fitter than the owner. A trial does no I/O and reads no clock.
type trial struct {
	active  bool
	changed time.Time         // when active last changed
	opening map[faultKey]bool // the faults that this tenure has had since its beginning

	failed  []fault.Fault // that came with the role, and counted
	lacking int           // see eligibility
	seen    time.Time     // when they last counted
	count   int           // tenures in a row that have ended with such faults
	until   time.Time     // the end of the pause after the last of them

	deaths deaths
}

type faultKey struct {
	code    fault.Code
	subject fault.Subject
}

func keyOf(f fault.Fault) faultKey {
	if f.OwnerOnly { // its groups change as others come and go
		f.Groups = ipvs.GroupNames{}
	}
	return faultKey{f.Code, f.Subject}
}

// onset returns how long after a takeover the fault f begins, at the latest, if the takeover is its cause.
func onset(f fault.Fault) time.Duration {
	if f.Code.Rule().AsOwner {
		return ownerOnset
	}
	return roleSlack + f.Delay
}

// mayFollowRole reports whether a takeover may be the cause of a fault that begins with it. A lost program or link is
// taken for a coincidence: the VIPs are of no use there, so a move costs nothing, and a pause would be an outage. That
// does not hold for a program that the takeover starts.
func mayFollowRole(f fault.Fault) bool {
	return f.OwnerOnly || !f.Code.Rule().Bars && !f.Required && f.Code != fault.TrackedProcess && f.Code != fault.TrackedInterface
}

// followsRole reports whether a fault that began with a takeover cannot be a coincidence.
func followsRole(f fault.Fault) bool { return f.Code.Rule().AsOwner || f.OwnerOnly && !f.Worked }

// judge takes the state of the director and its activeFaults, and returns Failed and Fresh of its fitness.
func (t *trial) judge(h *eligibility, faults []fault.Fault) (failed *lease.Failure, fresh bool) {
	if h.active != t.active {
		if t.active && len(t.failed) > 0 && !t.seen.Before(t.changed) {
			t.until = h.now.Add(min(retryPause<<min(t.count, 16), maxRetryPause))
			t.count++
		}
		t.active, t.changed, t.opening = h.active, h.now, nil
	}
	if len(faults)+len(t.failed)+len(t.opening) == 0 {
		return nil, false
	}
	present := make(map[faultKey]bool, len(faults))
	for _, one := range faults {
		present[keyOf(one)] = true
	}
	if h.active {
		fresh = t.serve(h, faults, present)
	} else {
		// A fault that outlasts the role counts by itself, and its end is a repair.
		t.failed = slices.DeleteFunc(t.failed, func(o fault.Fault) bool {
			return present[keyOf(o)] && h.now.Sub(t.changed) > roleSlack+max(3*o.Lag, o.Linger)
		})
		if len(t.failed) == 0 {
			t.forget()
		}
	}
	// A program may yet crash early again, but while it runs, a returning peer must leave the VIPs here.
	threatens := func(f fault.Fault) bool { return !f.OwnerOnly || present[keyOf(f)] }
	if h.active && !slices.ContainsFunc(t.failed, threatens) {
		return nil, fresh
	}
	recent := h.now.Before(t.until)
	// Any other fault may have come by chance, so it keeps a failback away for good only after a second tenure.
	if recent || t.count > 1 || slices.ContainsFunc(t.failed, followsRole) {
		failed = t.failure(*h, faults, present, recent)
	}
	return failed, fresh
}

// serve notes the faults of the active director, and reports whether one counts that began after the takeover.
func (t *trial) serve(h *eligibility, faults []fault.Fault, present map[faultKey]bool) (fresh bool) {
	age := h.now.Sub(t.changed)
	maps.DeleteFunc(t.opening, func(k faultKey, _ bool) bool { return !present[k] })
	var failed []fault.Fault
	for _, f := range faults {
		began := f.Since.Sub(t.changed)
		if age <= onset(f) || !f.Since.IsZero() && began <= onset(f) {
			if t.opening == nil {
				t.opening = map[faultKey]bool{}
			}
			t.opening[keyOf(f)] = true
		}
		if f.Class(h.now, true) == 0 {
			continue
		}
		fresh = fresh || !t.opening[keyOf(f)] || f.Worked && t.count < earlyCrashes
		if f.Code.Rule().AsOwner || mayFollowRole(f) && began >= -roleSlack && began <= onset(f) {
			failed = append(failed, f)
		}
	}
	switch {
	case len(failed) > 0:
		t.failed, t.lacking, t.seen = failed, h.lacking, h.now
	case h.now.Sub(t.seen) < roleSlack: // the role may be ending
	case len(t.failed) > 0 && !slices.ContainsFunc(t.failed, func(f fault.Fault) bool { return present[keyOf(f)] || age <= onset(f) }):
		t.forget()
	}
	return fresh
}

// failure returns what to expect of this director as the active one, or nil if that is no more than its faults.
func (t *trial) failure(h eligibility, faults []fault.Fault, present map[faultKey]bool, recent bool) *lease.Failure {
	if len(t.failed) == 0 {
		return nil
	}
	all := slices.DeleteFunc(slices.Clone(t.failed), func(f fault.Fault) bool { return present[keyOf(f)] })
	h.lacking = t.lacking
	all = append(all, faults...)
	if i := slices.IndexFunc(all, unstarted); i >= 0 { // it counts twice, so that a program that has crashed ranks higher
		all = append(all, all[i])
	}
	return &lease.Failure{Fitness: h.fitnessWith(all), Count: t.count, Recent: recent}
}

func (t *trial) forget() { t.failed, t.count, t.until = nil, 0, time.Time{} }

// A sharedTrial is a trial for the cluster, which asks from several goroutines.
type sharedTrial struct {
	mu      sync.Mutex
	trial   trial
	at      time.Time          // of the newest state
	vips    *ingress.Placement // in that state
	fitness cluster.Fitness    // its result
}

// Fitness returns the fitness of this director as the active one.
func (d *Director) Fitness() cluster.Fitness { return d.triedFitness(new(d.eligibility(d.role.Get()))) }

// triedFitness returns the fitness for the slot of h, and what this director knows from its last tenure there. The
// cluster calls it many times a second.
func (d *Director) triedFitness(h *eligibility) cluster.Fitness {
	s := &d.tried[h.slot]
	faults := h.activeFaults()
	s.mu.Lock()
	defer s.mu.Unlock()
	if h.now.Before(s.at) { // another caller has overtaken this one
		f := s.fitness
		f.Reasons = slices.Clone(f.Reasons)
		return f
	}
	if h.placed != s.vips && len(s.trial.failed) > 0 && dropsVIP(s.vips, h.placed, h.slot) { // that one may have been the cause
		s.trial.forget()
	}
	s.at, s.vips = h.now, h.placed
	f := s.trial.rank(h, faults)
	s.fitness = f
	s.fitness.Reasons = slices.Clone(f.Reasons) // callers modify theirs
	return f
}

// dropsVIP reports whether an address that before has in a slot is missing or different in after.
func dropsVIP(before, after *ingress.Placement, id slot.ID) bool {
	if before == nil || after == nil {
		return false
	}
	kept := make(map[vip.Address]bool, len(after.Addresses))
	for _, a := range after.Addresses {
		kept[a] = true
	}
	return slices.ContainsFunc(before.Addresses, func(a vip.Address) bool { return a.Slot == id && !kept[a] })
}
