package cluster

import (
	"cmp"
	"slices"
	"time"
)

// WantedVoters is the number of members that get a vote. Further members are non-voters. A cluster that
// already has more voters keeps their number.
const WantedVoters = 5

// votingDirectors is the number of directors that keep their votes, however many witnesses wait for one.
const votingDirectors = 3

// A seat is a member as the leader sees it when it decides who votes.
type seat struct {
	entry
	voter, leads bool
	answers      bool
	silent       time.Duration // since it stopped answering
	behind       bool          // it has just been asked, and has not caught up
	fitness      Fitness       // if it answers
}

// A swap moves a vote in two changes: In is promoted, and then another voter is demoted.
type swap struct {
	In    string `json:"in"`    // id
	Seats int    `json:"seats"` // voters before and after
	Why   string `json:"why"`
}

// A reseating is the next change of the voters. The zero value changes nothing.
type reseating struct {
	promote, demote entry
	why             string // of a promotion that begins a swap; "": it fills an empty seat
	canWait         bool   // the reason may pass by itself
}

// seats are all members.
type seats []seat

func (all seats) where(f func(seat) bool) seats {
	return slices.DeleteFunc(slices.Clone(all), func(s seat) bool { return !f(s) })
}

func (all seats) voters() seats { return all.where(func(s seat) bool { return s.voter }) }

// first returns the seat that deserves a vote most. An older release comes last among equals, because as
// the leader it would promote everybody.
func (all seats) first() seat {
	return slices.MinFunc(all, func(a, b seat) int {
		return cmp.Or(trueFirst(a.answers, b.answers), a.fitness.Compare(b.fitness), cmp.Compare(b.Level, a.Level), cmp.Compare(a.ID, b.ID))
	})
}

// last returns the seat that can best do without its vote: a silent one, else the least fit director.
// It spares the member with the id in, which has just been promoted, if that answers.
func (all seats) last(in string) seat {
	return slices.MaxFunc(all, func(a, b seat) int {
		return cmp.Or(trueFirst(a.answers, b.answers), cmp.Compare(a.silent, b.silent), trueFirst(a.ID == in, b.ID == in),
			trueFirst(a.Witness, b.Witness), a.fitness.Compare(b.fitness), cmp.Compare(a.ID, b.ID))
	})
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

// next returns the next change of the voters. last is the newest swap, finished or not. A voter is lost
// once it has been silent for patience.
//
// Only the second half of a swap demotes. So the number of voters never shrinks, and nothing undoes the
// promotions of an older release.
func (all seats) next(last swap, patience time.Duration) reseating {
	voters := all.voters()
	others := voters.where(func(s seat) bool { return !s.leads })
	if len(voters) == last.Seats+1 && slices.ContainsFunc(voters, func(s seat) bool { return s.ID == last.In }) {
		return reseating{demote: others.last(last.In).entry}
	}
	spare := all.where(func(s seat) bool { return !s.voter && !s.behind && s.silent < patience })
	if len(voters) < WantedVoters && len(spare) > 0 { // a node that has just joined has not been asked yet
		return reseating{promote: spare.first().entry}
	}
	if spare = spare.where(func(s seat) bool { return s.answers }); len(spare) == 0 {
		return reseating{}
	}
	best := spare.first()
	if lost := others.last(""); lost.silent >= patience {
		return reseating{promote: best.entry, why: cmp.Or(lost.Name, lost.ID) + " has not answered for " + patience.String()}
	}
	// Only a voter can succeed the leader, so the director that is first in line needs a vote.
	rivals := others.where(func(s seat) bool { return s.answers && !s.Witness })
	if !best.Witness && (len(rivals) == 0 || best.fitness.Compare(rivals.first().fitness) < 0) {
		due := slices.ContainsFunc(voters, func(s seat) bool { return s.leads && best.fitness.Fitter(s.fitness) })
		return reseating{promote: best.entry, why: best.Name + " is first in line to become the active director", canWait: !due}
	}
	witnesses := spare.where(func(s seat) bool { return s.Witness })
	if len(witnesses) > 0 && len(voters.where(func(s seat) bool { return !s.Witness })) > votingDirectors {
		witness := witnesses.first()
		return reseating{promote: witness.entry, why: witness.Name + " is a witness"}
	}
	return reseating{}
}
