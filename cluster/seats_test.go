package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

var recentFailure = lease.Failure{Fitness: Fitness{Class: 64}, Recent: true}

// parseSeats reads members such as "A B! c". Capitals vote, and the first one leads. Marks: ! lost, ? silent
// for a moment, < behind, - unfit, + preferred, * witness, ~ drained, # broken, = barred, $ stopping,
// % failed as the active director, 6 and 7 created with that many.
func parseSeats(text string) (all seats) {
	for i, word := range strings.Fields(text) {
		name := strings.ToLower(word[:1])
		has := func(marks string) bool { return strings.ContainsAny(word, marks) }
		s := seat{entry: entry{ID: name, Name: name, Witness: has("*")}, voter: name != word[:1], leads: i == 0, answers: !has("!?"), behind: has("<")}
		s.drained = has("~")
		if has("67") {
			s.expect = 6 + strings.Count(word, "7")
		}
		switch {
		case has("!"):
			s.silent = lostAfter
		case has("?"):
			s.silent = lostAfter - 1
		case has("*$="):
			s.fitness = Fitness{Class: lease.WitnessClass, Barred: has("="), Preference: strings.Count(word, "+")}
		case has("#"):
			s.fitness.Class = 64
		case has("~"):
			s.fitness.Class = 2
		case has("-"):
			s.fitness.Class = 1
		case has("+"):
			s.fitness.Preference = 1
		case has("%"):
			s.fitness.Failed = &recentFailure
		}
		all = append(all, s)
	}
	all.weigh()
	return all
}

func TestNextSeat(t *testing.T) {
	for _, tt := range []struct {
		name, members string
		want          string
	}{
		{"alone", "A", ""},
		{"a second", "A b", "promote b"},
		{"one that has just joined", "A B C d?", "promote d"},
		{"a witness as the third", "A B c*", "promote c"},
		{"the fittest fills a seat", "A B C D e- f g?", "promote f"},
		{"nobody is ready", "A B C d< e!", ""},
		{"five are enough", "A B C D E f g", ""},
		{"a short silence", "A B C D E? f", ""},
		{"a lost voter", "A B C D E! f< g? h", "promote h: e has not answered for 10s"},
		{"no replacement", "A B C D E! f< g?", ""},
		{"seven stay", "A B C D E F! G! h?", ""},
		{"one of seven is replaced", "A B C D E F G! h", "promote h: g has not answered for 10s"},
		{"all voters are unfit", "A- B- C- D- E- f- g", "promote g: g is first in line to become the active director"},
		{"all others are unfit", "A B- C- D- E- f", "promote f: f is first in line to become the active director, later"},
		{"a voter is as fit", "A- B- C- D- E f", ""},
		{"a preference", "A B C D E f g+", "promote g: g is first in line to become the active director, later"},
		{"a witness", "A B C D E f*", "promote f: f is a witness"},
		{"three directors keep their votes", "A B C D* E* f*", ""},

		{"half a swap", "A B C D- E F g", "demote d, later"},
		{"half a swap of a lost voter", "A B C! D E F", "demote c, later"},
		{"half a swap among seven", "A B C D E F G H~", "demote h, later"},
		{"six were asked for", "A B6 C D E F!", ""},
		{"seven were asked for, and one is removed", "A7 B C D E F", ""},
		{"too few have said what they expect", "A B C D? E? F?", ""},
		{"and no second swap begins meanwhile", "A B C D? E? F! g", ""},
		{"two and four stay", "A B C D", ""},

		{"a drained voter", "A B~ C D E f", "promote f: b is drained, soon"},
		{"it has been stopped already", "A B~? C D E f", "promote f: b is drained, soon"},
		{"all standbys are drained", "A B~ C~ D~ E~ f", "promote f: e is drained, soon"},
		{"a drained leader cannot wait", "A~ B~ C~ D~ E~ f", "promote f: f is first in line to become the active director"},
		{"a drained leader hands over first", "A~ B C D E f", ""},
		{"a drained replica", "A B=~+ C= D= E= f=", "promote f: b is drained, soon"},
		{"a broken director can vote", "A B~ C D E f#", "promote f: b is drained, soon"},
		{"the only successor keeps its vote", "A B~ C# D# E# f#", ""},
		{"and keeps no witness waiting", "A B* C~ D# E# f*", "promote f: f is a witness"},
		{"nobody can relieve it", "A B~ C D* E* f~ g? h< i$ j*", ""},
	} {
		next, got := parseSeats(tt.members).next(lostAfter), ""
		if next.demote.ID != "" {
			got = "demote " + next.demote.ID
		}
		if next.promote.ID != "" {
			got += strings.TrimSuffix("promote "+next.promote.ID+": "+next.why, ": ")
		}
		got += map[time.Duration]string{swapDelay: ", later", drainDelay: ", soon"}[next.wait]
		if got != tt.want {
			t.Errorf("%s: %s: %q, want %q", tt.name, tt.members, got, tt.want)
		}
	}
}

func TestWhoYields(t *testing.T) {
	for members, want := range map[string]string{
		"A B C D? E! F":    "e",
		"A B C D E F?":     "f",
		"A- B- C D* E F-":  "b",
		"A B~ C# D E F":    "b",
		"A B~ C? D E F":    "c",
		"A~ B- C D E F~":   "b",
		"A B=~+ C= D E F=": "b",
	} {
		if got := parseSeats(members).yields("f").ID; got != want {
			t.Errorf("%s: %s yields to f, want %s", members, got, want)
		}
	}
}

// TestSeatsSettle follows the decisions in random clusters until they end. Some swaps stop halfway.
func TestSeatsSettle(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	marks := []string{"", "", "", "!", "?", "<", "-", "+", "*", "*!", "", "~", "~", "~?", "~#", "#", "=", "=~+", "$"}
	tolerance := func(all seats) int { // how many more voters may fail
		return len(all.voters().where(func(s seat) bool { return s.answers })) - len(all.voters())/2 - 1
	}
	for range 5000 {
		text, voters := "A"+[]string{"", "-", "*", "~"}[random.IntN(4)], 1+random.IntN(8)
		for i := 1; i < voters+random.IntN(12); i++ {
			letter := 'a'
			if i < voters {
				letter = 'A'
			}
			text += fmt.Sprintf(" %c%s", letter+rune(i), marks[random.IntN(len(marks))])
		}
		all := parseSeats(text)
		if tolerance(all) < 0 {
			continue // nobody leads
		}
		vote := func(e entry, votes bool) {
			s := &all[slices.IndexFunc(all, func(s seat) bool { return s.ID == e.ID })]
			if s.leads || s.voter == votes || votes && (s.behind || s.silent >= lostAfter) {
				t.Fatalf("%s: %+v is to vote: %t", text, *s, votes)
			}
			s.voter = votes
			all.weigh()
		}
		want := max(voters-1+voters%2, WantedVoters)
		for step, next := 0, all.next(lostAfter); next != (reseating{}); step, next = step+1, all.next(lostAfter) {
			before, full := tolerance(all), len(all.voters()) >= WantedVoters
			if next.demote.ID != "" {
				vote(next.demote, false)
			} else if vote(next.promote, true); full && (step > 0 || random.IntN(2) == 0) {
				vote(all.yields(next.promote.ID).entry, false)
			}
			if n := len(all.voters()); full && (tolerance(all) < before || n < want) || n > want+1 || step > 40 {
				t.Fatalf("%s: step %d, %+v, leaves %d voters, of which %d may fail", text, step, next, n, tolerance(all))
			}
		}
		spare := all.where(func(s seat) bool { return !s.voter && s.answers && !s.behind })
		lost := slices.ContainsFunc(all, func(s seat) bool { return s.voter && s.silent >= lostAfter })
		fit := slices.ContainsFunc(spare, func(s seat) bool { return s.fitness.Class == 0 })
		drained := slices.ContainsFunc(all, func(s seat) bool { return s.voter && s.drained && !s.leads })
		if n := len(all.voters()); n > want && tolerance(all) >= 0 || len(spare) > 0 && (lost || n < want) || fit && drained {
			t.Fatalf("%s ends as %+v", text, all)
		}
	}
}
