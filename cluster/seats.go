package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// WantedVoters is the number of members that get a vote. Further members are non-voters. A cluster that
// already has more voters keeps as many as add to its tolerance of faults.
const WantedVoters = 5

// votingDirectors is the number of directors that keep their votes, however many witnesses wait for one.
const votingDirectors = 3

// How long a change must have been due, if it is not urgent.
const (
	swapDelay  = 3 * time.Second // directors notice a shared fault, and return from a restart, at different times
	drainDelay = time.Second     // the drain may have moved the VIPs just now, or be withdrawn at once
)

// A seat is a member as the leader sees it when it decides who votes.
type seat struct {
	entry
	voter, leads bool
	drained      bool
	answers      bool
	silent       time.Duration // since it stopped answering
	behind       bool          // it has just been asked, and has not caught up
	fitness      Fitness       // if it answers
	expect       int           // its Config.Expect, if it answers

	groups []helloGroup // if it answers
	need   need         // set by weigh
	needs  string       // the group for which it is first in line
}

// A reseating is the next change of the voters. The zero value changes nothing.
//
// A promotion while no seat is empty is a swap: another voter, which seats.yields chooses, is demoted right after it.
type reseating struct {
	promote, demote entry
	why             string        // "": the promotion fills an empty seat
	wait            time.Duration // the reason may pass by itself within this time
}

// seats are all members.
type seats []seat

func (all seats) where(f func(seat) bool) seats {
	return slices.DeleteFunc(slices.Clone(all), func(s seat) bool { return !f(s) })
}

func (all seats) voters() seats { return all.where(func(s seat) bool { return s.voter }) }

// rival reports whether s could succeed the leader.
func (s seat) rival() bool { return s.voter && !s.leads && s.answers && !s.Witness }

func (all seats) rivals() seats { return all.where(seat.rival) }

func (all seats) outranksLeader(s seat) bool {
	return slices.ContainsFunc(all, func(o seat) bool { return o.leads && s.fitness.Helps(o.fitness) })
}

// before is the order in which the directors s and o should become active. A drain shows late in a fitness, and
// not at all in that of a barred director.
func (s seat) before(o seat) int {
	return cmp.Or(trueFirst(s.fitness.Fitter(o.fitness), o.fitness.Fitter(s.fitness)), trueFirst(!s.drained, !o.drained), s.fitness.CompareTried(o.fitness))
}

// first returns the seat that deserves a vote most.
func (all seats) first() seat {
	return slices.MinFunc(all, func(a, b seat) int {
		return cmp.Or(trueFirst(a.answers, b.answers), a.before(b), cmp.Compare(a.ID, b.ID))
	})
}

// yields returns the voter that can best do without its vote: a silent one, else a drained one, else the least fit
// director of those that are needed least. It is never the leader, and no drain outweighs needFittest. It spares the member
// with the id in, which has just been promoted, if that answers.
func (all seats) yields(in string) seat {
	leaves := func(s seat) bool { return s.drained && s.need != needSuccessor } // the successor would get its vote back
	return slices.MaxFunc(all.where(func(s seat) bool { return s.voter && !s.leads }), func(a, b seat) int {
		return cmp.Or(trueFirst(a.answers, b.answers), cmp.Compare(a.silent, b.silent), trueFirst(a.ID == in, b.ID == in),
			trueFirst(a.need == needFittest, b.need == needFittest), trueFirst(!leaves(a), !leaves(b)), cmp.Compare(b.need, a.need),
			trueFirst(a.Witness, b.Witness), a.before(b), cmp.Compare(a.ID, b.ID))
	})
}

// surplus reports whether there is one voter too many, as after half a swap.
//
// It needs no record of the swap. A majority of 2n voters includes a majority of any 2n-1 of them, so the demotion
// harms no cluster, whatever has given it an even number. It is left out where the operator has asked for that many.
func (all seats) surplus() bool {
	voters := all.voters()
	if len(voters) <= WantedVoters || len(voters)%2 == 1 {
		return false
	}
	return !all.undecided() && !slices.ContainsFunc(all, func(s seat) bool { return s.answers && s.expect >= len(voters) })
}

// undecided reports whether there may be one voter too many, but too few answer to tell. No swap must begin then: if it
// stopped halfway too, it would leave an odd number of voters, which stays.
func (all seats) undecided() bool {
	voters := all.voters()
	even := len(voters) > WantedVoters && len(voters)%2 == 0
	return even && len(voters.where(func(s seat) bool { return s.answers })) <= len(voters)/2
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// next returns the next change of the voters. A voter is lost once it has been silent for patience.
func (all seats) next(patience time.Duration) reseating {
	voters := all.voters()
	if all.surplus() {
		return reseating{demote: all.yields("").entry, why: "an even number of votes survives no more faults than one vote fewer", wait: swapDelay}
	}
	if all.undecided() {
		return reseating{}
	}
	spare := all.where(func(s seat) bool { return !s.voter && !s.behind && s.silent < patience })
	if len(voters) < WantedVoters && len(spare) > 0 { // a node that has just joined has not been asked yet
		return reseating{promote: spare.first().entry}
	}
	if spare = spare.where(func(s seat) bool { return s.answers }); len(spare) == 0 {
		return reseating{}
	}
	best, least := spare.first(), all.yields("")
	if least.silent >= patience {
		return reseating{promote: best.entry, why: cmp.Or(least.Name, least.ID) + " has not answered for " + patience.String()}
	}
	// Only a voter can succeed the leader, so the director that is first in line needs a vote.
	rivals := all.rivals()
	inLine := !best.Witness && (len(rivals) == 0 || best.before(rivals.first()) < 0)
	succession := reseating{promote: best.entry, why: best.Name + " is first in line to become the active director"}
	if inLine && all.outranksLeader(best) {
		return succession
	}
	if in, out, ok := all.relief(spare, rivals); ok {
		return reseating{promote: in.entry, why: out.Name + " is drained", wait: drainDelay}
	}
	// Only a voter can own a group. The vote must come from a member that is needed less, or it would go round in a circle.
	if in := slices.MaxFunc(spare, func(a, b seat) int { return cmp.Or(cmp.Compare(a.need, b.need), cmp.Compare(b.ID, a.ID)) }); in.need > least.need {
		return reseating{promote: in.entry, why: in.Name + " is first in line to own the group " + in.needs, wait: swapDelay}
	}
	if inLine && least.need <= needSuccessor {
		succession.wait = swapDelay
		return succession
	}
	if least.need != needNone || least.Witness && least.answers {
		return reseating{}
	}
	witnesses := spare.where(func(s seat) bool { return s.Witness })
	if len(witnesses) > 0 && len(voters.where(func(s seat) bool { return !s.Witness })) > votingDirectors {
		witness := witnesses.first()
		return reseating{promote: witness.entry, why: witness.Name + " is a witness"}
	}
	return reseating{}
}

// relief returns a drained voter, and the director among spare that should vote instead. The drained voter keeps its
// vote if it would still be first in line, ahead of that director and of all other rivals, or if a group depends on it.
func (all seats) relief(spare, rivals seats) (in, out seat, ok bool) {
	spare = spare.where(func(s seat) bool {
		stops := s.fitness.Class == lease.WitnessClass && !s.fitness.Barred
		return !s.drained && !s.Witness && !stops
	})
	drained := all.where(func(s seat) bool { return s.voter && s.drained && !s.leads && s.need != needFittest })
	if len(spare) == 0 || len(drained) == 0 {
		return seat{}, seat{}, false
	}
	in, out = spare.first(), drained.yields("")
	return in, out, !out.answers || in.before(out) <= 0 || slices.ContainsFunc(rivals, func(s seat) bool { return s.ID != out.ID && s.before(out) <= 0 })
}
