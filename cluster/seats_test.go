package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// parseSeats reads members such as "A B! c". Capitals vote, and the first one leads. Marks: ! lost, ? silent
// for a moment, < behind, - unfit, + preferred, * witness, ^ newer release.
func parseSeats(text string) (all seats) {
	for i, word := range strings.Fields(text) {
		name := strings.ToLower(word[:1])
		has := func(marks string) bool { return strings.ContainsAny(word, marks) }
		s := seat{entry: entry{ID: name, Name: name, Witness: has("*")}, voter: name != word[:1], leads: i == 0, answers: !has("!?"), behind: has("<")}
		switch {
		case has("!"):
			s.silent = lostAfter
		case has("?"):
			s.silent = lostAfter - 1
		case has("*"):
			s.fitness.Class = lease.WitnessClass
		case has("-"):
			s.fitness.Class = 1
		case has("+"):
			s.fitness.Preference = 1
		case has("^"):
			s.Level = 1
		}
		all = append(all, s)
	}
	return all
}

func TestNextSeat(t *testing.T) {
	for _, tt := range []struct {
		name, members string
		last          swap
		want          string
	}{
		{"alone", "A", swap{}, ""},
		{"a second", "A b", swap{}, "promote b"},
		{"one that has just joined", "A B C d?", swap{}, "promote d"},
		{"a witness as the third", "A B c*", swap{}, "promote c"},
		{"the fittest fills a seat", "A B C D e- f g?", swap{}, "promote f"},
		{"nobody is ready", "A B C d< e!", swap{}, ""},
		{"five are enough", "A B C D E f g", swap{}, ""},
		{"a short silence", "A B C D E? f", swap{}, ""},
		{"a lost voter", "A B C D E! f< g? h", swap{}, "promote h: e has not answered for 10s"},
		{"a newer release first", "A B C D E! f g^", swap{}, "promote g: e has not answered for 10s"},
		{"no replacement", "A B C D E! f< g?", swap{}, ""},
		{"second half", "A B C D? E! F", swap{In: "f", Seats: 5}, "demote e"},
		{"the new voter is lost", "A B C D E F?", swap{In: "f", Seats: 5}, "demote f"},
		{"the least fit director yields", "A- B- C D* E F-", swap{In: "f", Seats: 5}, "demote b"},
		{"the promotion has failed", "A B C D E f", swap{In: "f", Seats: 5}, ""},
		{"six stay", "A B C D E F!", swap{}, ""},
		{"seven stay", "A B C D E F! G! h?", swap{}, ""},
		{"one of seven is replaced", "A B C D E F G! h", swap{}, "promote h: g has not answered for 10s"},
		{"an older leader has promoted all", "A B C D E F G H", swap{In: "f", Seats: 5}, ""},
		{"all voters are unfit", "A- B- C- D- E- f- g", swap{}, "promote g: g is first in line to become the active director"},
		{"all others are unfit", "A B- C- D- E- f", swap{}, "promote f: f is first in line to become the active director, later"},
		{"a voter is as fit", "A- B- C- D- E f", swap{}, ""},
		{"a preference", "A B C D E f g+", swap{}, "promote g: g is first in line to become the active director, later"},
		{"a witness", "A B C D E f*", swap{}, "promote f: f is a witness"},
		{"three directors keep their votes", "A B C D* E* f*", swap{}, ""},
	} {
		next, got := parseSeats(tt.members).next(tt.last, lostAfter), ""
		if next.demote.ID != "" {
			got = "demote " + next.demote.ID
		}
		if next.promote.ID != "" {
			got += strings.TrimSuffix("promote "+next.promote.ID+": "+next.why, ": ")
		}
		if next.canWait {
			got += ", later"
		}
		if got != tt.want {
			t.Errorf("%s: %s: %q, want %q", tt.name, tt.members, got, tt.want)
		}
	}
}

// TestSeatsSettle follows the decisions in random clusters until they end.
func TestSeatsSettle(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	marks := []string{"", "", "", "!", "?", "<", "-", "+", "*", "*!", "^"}
	live := func(all seats) int { return len(all.voters().where(func(s seat) bool { return s.answers })) }
	for range 5000 {
		text, voters := "A"+[]string{"", "-", "*"}[random.IntN(3)], 1+random.IntN(8)
		for i := 1; i < voters+random.IntN(12); i++ {
			letter := 'a'
			if i < voters {
				letter = 'A'
			}
			text += fmt.Sprintf(" %c%s", letter+rune(i), marks[random.IntN(len(marks))])
		}
		all := parseSeats(text)
		want, least, last := max(voters, WantedVoters), live(all), swap{}
		for step := 0; ; step++ {
			next := all.next(last, lostAfter)
			i := slices.IndexFunc(all, func(s seat) bool { return s.ID == next.promote.ID+next.demote.ID })
			if i < 0 {
				break
			}
			if n := len(all.voters()); next.demote.ID != "" {
				last = swap{}
			} else if n >= WantedVoters {
				last = swap{In: all[i].ID, Seats: n}
			}
			s := &all[i]
			if s.leads || s.voter != (next.demote.ID != "") || !s.voter && (s.behind || s.silent >= lostAfter) || step > 40 {
				t.Fatalf("%s: step %d: %+v", text, step, next)
			}
			s.voter = !s.voter
			if n := len(all.voters()); live(all) < least || n < voters || n > want+1 {
				t.Fatalf("%s: step %d leaves %d voters, of which %d answer", text, step, n, live(all))
			}
			if last.In == "" {
				least = live(all)
			}
		}
		spare := slices.ContainsFunc(all, func(s seat) bool { return !s.voter && s.answers && !s.behind })
		lost := slices.ContainsFunc(all, func(s seat) bool { return s.voter && s.silent >= lostAfter })
		if n := len(all.voters()); n > want || spare && (lost || n < want) {
			t.Fatalf("%s ends as %+v", text, all)
		}
	}
}
