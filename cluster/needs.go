package cluster

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// A need says how much the cluster needs a director to have a vote. Whatever earns a director a vote must also protect
// that vote, or it would go round in a circle.
type need int

const (
	needNone      need = iota
	needSuccessor      // of the voters, it alone is first in line to become the active director
	needInLine         // it is first in line for a group
	needOwner          // it owns a group
	needPreferred      // it owns a group that prefers it
	needFittest        // without its vote, a group has a less fit owner or none, or a less fit director is active
)

// before is the order in which directors should get a group.
func (g helloGroup) before(o helloGroup) int {
	a, b := g.told(), o.told()
	a.Preference, b.Preference = 0, 0
	return cmp.Or(a.CompareTried(b), cmp.Compare(o.Rank, g.Rank), cmp.Compare(o.Fitness.Preference, g.Fitness.Preference))
}

// weigh sets the need of each seat.
func (all seats) weigh() {
	rivals := all.rivals()
	for i, s := range all {
		switch {
		case !s.rival() || slices.ContainsFunc(rivals, func(o seat) bool { return o.ID != s.ID && o.before(s) <= 0 }):
			all[i].need = needNone
		case all.outranksLeader(s):
			all[i].need = needFittest
		default:
			all[i].need = needSuccessor
		}
	}
	all.weighGroups()
}

// weighGroups raises the needs by what the directors say about their groups.
func (all seats) weighGroups() {
	type runner struct {
		*seat
		helloGroup
	}
	byGroup := map[string][]runner{}
	for i := range all {
		for _, g := range all[i].groups {
			if g.Owns || g.Usable && g.told().Class < lease.MaxClass {
				byGroup[g.Name] = append(byGroup[g.Name], runner{&all[i], g})
			}
		}
	}
	for name, runners := range byGroup {
		var owner *helloGroup
		for _, r := range runners {
			if !r.Owns {
				continue
			}
			need := needOwner
			if r.Pinned && r.Fitness.Class == 0 || !slices.ContainsFunc(runners, func(o runner) bool { return o.voter && !o.Owns && !r.Fitness.Fitter(o.told().Expected()) }) {
				need = needFittest
			} else if r.Rank > 0 {
				need = needPreferred
			}
			owner, r.seat.need = &r.helloGroup, max(r.seat.need, need)
		}
		runners = slices.DeleteFunc(runners, func(r runner) bool { return r.Owns })
		slices.SortFunc(runners, func(a, b runner) int {
			return cmp.Or(a.helloGroup.before(b.helloGroup), trueFirst(a.voter, b.voter), cmp.Compare(a.ID, b.ID))
		})
		if len(runners) == 0 {
			continue
		}
		first, need := runners[0], needInLine
		switch {
		case len(runners) > 1 && runners[1].voter && first.helloGroup.before(runners[1].helloGroup) == 0: // either will do
			continue
		case owner == nil || first.told().Helps(owner.Fitness):
			need = needFittest
		case first.drained && !first.voter: // relief would take the vote back
			continue
		}
		if need > first.need || need == first.need && name < first.needs {
			first.seat.need, first.seat.needs = need, name
		}
	}
}

// faultNeedsVote reports whether only a non-voter can take over from an owner whose fault costs clients. leaderWaits means
// that the leader is Fitness.Patient.
func (all seats) faultNeedsVote(leaderWaits bool) bool {
	rivals := all.rivals()
	return slices.ContainsFunc(all, func(s seat) bool {
		inLine := !s.Witness && (len(rivals) == 0 || s.before(rivals.first()) < 0)
		succeeds := inLine && all.outranksLeader(s) && !leaderWaits
		inherits := s.need == needFittest && slices.ContainsFunc(s.groups, all.rescues)
		return !s.voter && s.answers && (succeeds || inherits)
	})
}

// rescues reports whether heir would serve clients of its group that neither the owner nor a voter would.
func (all seats) rescues(heir helloGroup) bool {
	if !heir.Usable || heir.told().Class >= lease.MaxClass {
		return false
	}

	for _, s := range all {
		for _, g := range s.groups {
			switch {
			case g.Name != heir.Name:
			case g.Owns && (!heir.told().Helps(g.Fitness) || !heir.told().ServesBetter(g.Fitness)):
				return false
			case !g.Owns && s.voter && s.answers && g.Usable && !heir.told().ServesBetter(g.told()):
				return false
			}
		}
	}
	return true
}

// checkSpareVote refuses a planned move to a non-voter if the groups need each of the other voters at least as much as limit.
func (all seats) checkSpareVote(limit need) error {
	if len(all.voters()) < WantedVoters || all.yields("").need < limit {
		return nil
	}
	return fmt.Errorf("%w: only %d directors vote, and each of them leads or is needed for a group; first move the groups of one to another of them",
		ErrRefused, len(all.voters()))
}
