package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestVotesFollowTheGroups(t *testing.T) {
	owns, first, other := helloGroup{Usable: true, Owns: true}, helloGroup{Usable: true, Rank: 1}, helloGroup{Usable: true}
	all := parseSeats("A B C D E f")
	weigh := func(groups ...helloGroup) {
		for i := range all {
			all[i].groups = groups[i : i+1]
		}
		all.weigh()
	}
	weigh(other, other, other, other, owns, other)
	if next, out := all.next(lostAfter), all.yields(""); next != (reseating{}) || out.ID != "d" {
		t.Errorf("the next change is %+v, and %s would lose its vote", next, out.ID)
	}
	weigh(other, other, other, other, owns, first)
	if next := all.next(lostAfter); next.promote.ID != "f" {
		t.Errorf("the preferred director gets no vote: %+v", next)
	}
}

// withGroups returns these members with one group for each word. A word has a letter for each member: o owns the group, P owns it
// and is preferred, p is preferred, r is ready, u is unfit, f has failed as its owner, and - is barred.
func withGroups(members, groups string) seats {
	all := parseSeats(members)
	for n, word := range strings.Fields(groups) {
		for i, c := range word {
			g := helloGroup{Name: fmt.Sprint(n), Usable: true, Owns: c == 'o' || c == 'P', Fitness: all[i].fitness}
			switch c {
			case 'p', 'P':
				g.Rank = 1
			case 'u':
				g.Fitness.Class = 64
			case 'f':
				g.Fitness.Failed = &recentFailure
			case '-':
				g.Fitness = Fitness{Barred: true}.Bounded()
			}
			all[i].groups = append(all[i].groups, g)
		}
	}
	all.weigh()
	return all
}

func TestVotesWhenAllVotersOwnGroups(t *testing.T) {
	const owners, preferred = "rorrrr rrorrr rrrorr rrrror ", "rPrrrr rrPrrr rrrPrr rrrrPr "
	for _, tt := range []struct {
		name, members, groups string
		promoted, yields      string
		failback, transfer    bool // to a non-voter
	}{
		{"the only primary has no vote", "A B C D E f", preferred + "-----r", "f", "e", false, true},
		{"the only fit director has no vote", "A B C D E f", preferred + "ouuuur u-uuur", "f", "e", false, true},
		{"a preference takes no vote from an owner", "A B C D E f", owners + "orrrrp", "", "e", true, true},
		{"failbacks would pass the vote round", "A B C D E f", preferred + "orrrrp", "", "e", false, true},
		{"an owner that is not preferred yields first", "A B C D E f", "rorrrr rrPrrr rrrPrr rrrrPr orrrrp", "", "b", true, true},
		{"the only primary is drained", "A B~ C D E f", "-o----", "", "e", true, true},
		{"each voter is the only fit one", "A B C D E f", "uouuuu uuouuu uuuouu uuuuou", "", "e", false, false},
	} {
		all := withGroups(tt.members, tt.groups)
		promoted, yields := all.next(lostAfter).promote.ID, all.yields("").ID
		failback, transfer := all.checkSpareVote(needPreferred) == nil, all.checkSpareVote(needFittest) == nil
		if promoted != tt.promoted || yields != tt.yields || failback != tt.failback || transfer != tt.transfer {
			t.Errorf("%s: %q gets a vote, %q would yield, failback %t, transfer %t", tt.name, promoted, yields, failback, transfer)
		}
	}
}

func TestNoVoteIsTakenBack(t *testing.T) {
	for _, tt := range []struct{ name, members, groups, promoted string }{
		{"a witness replaces a director that nothing needs", "A B C D E* f*", "rorr-- rror--", "f"},
		{"but no other witness", "A B C D E* f*", "rorr-- rror-- rrro--", ""},
		{"unless that is silent", "A B C D E*? f*", "rorr-- rror-- rrro--", "f"},
		{"and not the next active director", "A B C D E+ f*", "rorr-- rror-- rrro--", ""},
		{"a better successor replaces the present one", "A B# C# D# E- f", "-o---- --o--- ---o--", "f"},
		{"a drained director waits while its group has an owner", "A B C D E f~", "-o---r", ""},
		{"and votes when it has none", "A B C D E f~", "-----r", "f"},
		{"a group's only standby is drained, and yields to no witness", "A B C D E~ f*", "-o--r-", ""},
		{"a drained owner keeps its vote if its standby has failed", "A B C D E~ f", "-f--o-", ""},
		{"a successor that has failed is not protected", "A- B% C- D- E- f-", "--o--- ---o-- ----o- -----r", "f"},
	} {
		if got := withGroups(tt.members, tt.groups).next(lostAfter).promote.ID; got != tt.promoted {
			t.Errorf("%s: %q gets a vote, want %q", tt.name, got, tt.promoted)
		}
	}
}

// randomGroups returns arguments for withGroups. Five members vote, and only they own groups.
func randomGroups(random *rand.Rand) (members, groups string) {
	marks := []string{"", "", "", "", "", "*", "*", "+", "-", "~", "#", "=", "%", "?", "*?"}
	members = "A" + []string{"", "-", "*", "~"}[random.IntN(4)]
	for _, name := range "BCDEfghi"[:WantedVoters+random.IntN(4)] {
		members += fmt.Sprintf(" %c%s", name, marks[random.IntN(len(marks))])
	}
	for range 1 + random.IntN(5) {
		owner := random.IntN(WantedVoters)
		for i, s := range parseSeats(members) {
			letters := "rrrrpuf-"
			if s.Witness || !s.answers {
				letters = "-"
			} else if i == owner {
				letters = "oP"
			}
			groups += string(letters[random.IntN(len(letters))])
		}
		groups += " "
	}
	return members, groups
}

// moveGroups gives each group without a voting owner to the voter that is first in line. With failback, all groups go there.
func moveGroups(all seats, failback bool) {
	for g := range all[0].groups {
		for i := range all {
			all[i].groups[g].Owns = all[i].groups[g].Owns && all[i].voter && !failback
		}
		able := all.voters().where(func(s seat) bool { return !s.groups[g].Fitness.Barred })
		if len(able) > 0 && !slices.ContainsFunc(all, func(s seat) bool { return s.groups[g].Owns }) {
			slices.MinFunc(able, func(a, b seat) int { return a.groups[g].before(b.groups[g]) }).groups[g].Owns = true
		}
	}
}

// TestSeatsSettleWithGroups checks that no vote goes round in a circle while the members stay as they are.
func TestSeatsSettleWithGroups(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for n := range 3000 {
		members, groups := randomGroups(random)
		all := withGroups(members, groups)
		vote := func(id string, votes bool) {
			all[slices.IndexFunc(all, func(s seat) bool { return s.ID == id })].voter = votes
			moveGroups(all, n%2 == 0)
			all.weigh()
		}
		var swaps []string
		for next := all.next(lostAfter); next != (reseating{}); next = all.next(lostAfter) {
			vote(next.promote.ID, true)
			out := all.yields(next.promote.ID).ID
			vote(out, false)
			if swaps = append(swaps, next.promote.ID+" for "+out+": "+next.why); len(swaps) > 20 {
				t.Errorf("%s with the groups %s: the swaps go on: %q", members, groups, swaps[len(swaps)-4:])
				break
			}
		}
	}
}
