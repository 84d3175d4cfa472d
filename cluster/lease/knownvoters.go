package lease

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
)

// A voter is what the leader knows about one voter.
type voter struct {
	granted     time.Duration // when the newest granted request was sent; 0: none
	until       time.Duration // the latest end of a lease that its grants allow; 0: none
	probed      time.Duration // when the newest answered probe was sent; 0: none
	requests    int           // in flight
	report      Report        // the answer to the newest request
	knowsTarget bool          // it has granted a request that names the transfer target
}

// learn records that the voter has granted a request that names target. It returns false when the
// voter does not know the target of t, the current transfer; nil: none.
func (v *voter) learn(target string, t *Transfer) bool {
	if t == nil {
		return true
	}
	v.knowsTarget = v.knowsTarget || target == t.Target
	return v.knowsTarget
}

// knownVoters is what the leader of one term knows about the voters. The methods take the voters of
// the newest configuration as members, and times since boot.
type knownVoters struct {
	self string // id of the leader, which is a voter too
	byID map[string]*voter
}

func newKnownVoters(self string) knownVoters {
	return knownVoters{self: self, byID: map[string]*voter{}}
}

// get returns the entry of a voter, and adds it if there is none.
func (k knownVoters) get(id string) *voter {
	v := k.byID[id]
	if v == nil {
		v = &voter{}
		k.byID[id] = v
	}
	return v
}

// granted returns the send time of the newest request that the voter has granted; 0: none.
func (k knownVoters) granted(id string) time.Duration {
	if v := k.byID[id]; v != nil {
		return v.granted
	}
	return 0
}

// grants returns when the newest granted request was sent, for each voter that has granted one.
func (k knownVoters) grants() map[string]time.Duration {
	grants := map[string]time.Duration{}
	for id, v := range k.byID {
		if v.granted != 0 {
			grants[id] = v.granted
		}
	}
	return grants
}

// allGranted reports whether every member has granted a request sent no earlier than since.
func (k knownVoters) allGranted(members []Voter, since time.Duration) bool {
	return !slices.ContainsFunc(members, func(v Voter) bool { return k.granted(v.ID) < since })
}

// ofMajority returns the latest time that a majority of members has reached, or 0.
func (k knownVoters) ofMajority(members []Voter, of func(*voter) time.Duration) time.Duration {
	return leasing.OfMajority(members, func(m Voter) time.Duration {
		if v := k.byID[m.ID]; v != nil {
			return of(v)
		}
		return 0
	})
}

// backedUntil returns the end of the lease that a majority of members has granted, or 0.
func (k knownVoters) backedUntil(members []Voter) time.Duration {
	return k.ofMajority(members, func(v *voter) time.Duration { return v.until })
}

// backedSince returns the send time of the newest request that a majority of members has granted, or 0.
func (k knownVoters) backedSince(members []Voter) time.Duration {
	return k.ofMajority(members, func(v *voter) time.Duration { return v.granted })
}

// probedSince returns the send time of the newest probe that a majority of members has answered, or 0.
func (k knownVoters) probedSince(members []Voter) time.Duration {
	return k.ofMajority(members, func(v *voter) time.Duration { return v.probed })
}

// forgetGrants makes the grants so far count for no lease.
func (k knownVoters) forgetGrants() {
	for _, v := range k.byID {
		v.until = 0
	}
}

// report returns another voter's latest answer. It returns false if the answer is to a request
// sent before since.
func (k knownVoters) report(id string, since time.Duration) (Report, bool) {
	if id == k.self || k.granted(id) == 0 {
		return Report{}, false
	}
	v := k.byID[id]
	return v.report, v.granted >= since
}

// fitness returns the fitness of the other voters that have granted a request sent no earlier than
// since.
func (k knownVoters) fitness(since time.Duration) map[string]Fitness {
	fitness := map[string]Fitness{}
	for id := range k.byID {
		if r, ok := k.report(id, since); ok {
			fitness[id] = Fitness{Class: r.Class, Preference: r.Preference, Weights: r.Weights}
		}
	}
	return fitness
}

// hasFitter reports whether another member is fitter than own, the leader's fitness.
// For members that have not answered, it uses the fitness in earlier.
func (k knownVoters) hasFitter(members []Voter, own Fitness, earlier map[string]Fitness) bool {
	return own.Class > 0 && slices.ContainsFunc(members, func(v Voter) bool {
		f, known := earlier[v.ID]
		if k.granted(v.ID) != 0 {
			f, known = k.byID[v.ID].report.Fitness, true
		}
		return v.ID != k.self && known && f.Fitter(own)
	})
}

// unheard returns a Tenure that lists the members that have granted no request sent at or after since, or
// records that the leader has sent none. name returns the name of a voter.
func (k knownVoters) unheard(members []Voter, since time.Duration, name func(id string) string) Tenure {
	silent, last, stalled := leasing.Silent(members, k.self, since, func(v Voter) (string, time.Duration) { return v.ID, k.granted(v.ID) })
	if stalled {
		return Tenure{Fall: Stalled, Since: last}
	}
	for i, id := range silent {
		silent[i] = name(id)
	}
	return Tenure{Fall: Unheard, Silent: silent, Since: last}
}

// forgetTarget begins a transfer, whose target no voter knows yet.
func (k knownVoters) forgetTarget() {
	for _, v := range k.byID {
		v.knowsTarget = false
	}
}

// knowTarget reports whether the transfer target, the leader and every member that has granted a
// request sent no earlier than since know of the transfer.
func (k knownVoters) knowTarget(members []Voter, target string, since time.Duration) bool {
	return k.get(target).knowsTarget && !slices.ContainsFunc(members, func(m Voter) bool {
		v := k.get(m.ID)
		return !v.knowsTarget && (m.ID == k.self || v.granted != 0 && v.granted >= since)
	})
}
