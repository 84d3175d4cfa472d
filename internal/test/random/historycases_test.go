package random

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// TestHistoryRules draws the client and the timeline with one letter for each 0.3 s. The client is served (s), or the
// host is off (o), its program fails (f), it is cut off (c), its cable is pulled (p), or the machine stalls (~). It is also
// served after a fault that was too brief to see (b). The timeline says serving (s), nobody (n), nobody as an estimate (e),
// nobody for at least so long (a), moving (m), or unknown (u).
func TestHistoryRules(t *testing.T) {
	at := func(i int) time.Time { return time.Unix(1e9, 0).Add(time.Duration(i) * sampleInterval) }
	states := map[rune]string{'s': api.PeriodServing, 'n': api.PeriodNobody, 'e': api.PeriodNobody, 'a': api.PeriodNobody, 'm': api.PeriodMoving, 'u': api.PeriodUnknown}
	times := strings.Repeat
	for _, c := range []struct{ client, timeline, want string }{
		{"ssssoooossss", "ssnnnnnnnnss", ""},
		{"ssssoooossss", "nnnnnnnnnnnn", "too long"},
		{"ssssoooossss", "eeeeeeeeeeee", ""},
		{"ssssoooossss", "uuuuuuuuuuuu", ""},
		{"~~~~oooossss", "nnnnnnnnnnnn", ""},
		{"ssssoooossss", "sssssseessss", "without power"},
		{"ssssosssssss", "ssssssssssss", "missing"},
		{"ssssosssssss", "sssssnssssss", ""},
		{"fsssfsssfsssf", "nnnnnnnnnnnnn", ""},
		{"fssssfssssf", "nnnnnnnnnnn", "too long"},
		{"sffffffffffs", "ssssssssssss", "missing"},
		{"sffffffffffs", "sssnnnnnnnns", "too short"},
		{"sffffffffffs", "snnnnnnnnsss", "too short"},
		{"sffffffffffs", "smmmmmmmmmms", "missing"},
		{"ssssffffssss", "ssssssssssss", ""},
		{"sccccccccccs", "ssssssssssss", ""},
		{"sccccccccccs", "sssssnnnnnns", "too short"},
		{"sccpppppppps", "sssnnnnnnnns", ""},
		{"sccpppppppps", "sssssnnnnnns", "too short"},
		{"sccccccpppps", "sssnnnnnnnns", "too short"},
		{"spppppppppps", "sssnnnnnnnns", "too short"},
		{"sffffffffffs", "ssssuuuuuuuu", ""},
		{"sffffffffffs", "sssssssssuuu", "too short"},
		{"s" + times("f", 200) + "s", times("s", 200) + "es", "too short"},
		{"s" + times("f", 200) + "s", times("s", 200) + "as", ""},
		{"s" + times("p", 47) + "s", times("s", 49), "missing"},
		{"s" + times("c", 47) + "s", times("s", 49), "missing"},
		{"s" + times("c", 18) + "s", times("s", 20), "missing"},
		{"spppppppppps", "ssssssssssss", "missing"},
		{"ssssppppssss", "ssssssssssss", ""},
		{"ssssssssssss", "sssnnnnnssss", "invented"},
		{"ssssssssssss", "ssseeeeessss", "invented"},
		{"ssssssssssss", "sssssnnsssss", "invented"},
		{"ssssssssssss", "sssssnssssss", ""},
		{"sssssbssssss", "sssnnnnnssss", ""},
		{"sbssssssssss", "sssssnnnnnss", "invented"},
	} {
		var samples []sample
		for i := range 3 * len(c.client) {
			letter, got := c.client[i/3], gotNothing
			switch letter {
			case 's', 'b':
				got = gotAnswer
			case '~':
				got = gotStall
			}
			h := hostScene{off: letter == 'o', awake: letter != 'o', failing: letter == 'f', silenced: letter == 'c', unplugged: letter == 'p'}
			samples = append(samples, sample{scene: &scene{hosts: map[string]hostScene{"d1": h}}, at: at(i), result: got, upset: letter == 'b'})
		}
		var rec record
		for i, letter := range c.timeline {
			if i == 0 || c.timeline[i-1] != c.timeline[i] {
				rec.Periods = append(rec.Periods, period{State: states[letter], Node: "d1", Start: at(3 * i), Estimate: letter == 'e' || letter == 'a', AtLeast: letter == 'a'})
			}
			rec.Periods[len(rec.Periods)-1].End = at(3*i + 3)
		}
		if m := cmp.Or(rec.compare(samples, maxExcess), rec.missesFailover(samples)); (m == nil) != (c.want == "") || m != nil && !strings.Contains(m.text, c.want) {
			t.Errorf("client %s, timeline %s: got %v, want %q", c.client, c.timeline, m, c.want)
		}
	}
}
