package impact

import "testing"

func TestPreferDoesNotGuess(t *testing.T) {
	prefer := func(list string) string {
		return "groups: {web: {vips: [10.9.0.101], prefer: [" + list + "]}}\n" + noServices
	}
	for name, tt := range map[string]struct {
		before, after, want string
		second              Member
	}{
		"a new entry":       {"d3", "d1", "!no-group group web: prefer names d1, which is the name of 2 directors", Member{Name: "d1", Answer: Answer{}}},
		"the other is down": {"d3", "d1", "!the name of 2 directors", Member{Name: "d1", Silent: "cannot be reached"}},
		"known before":      {"d1", "d1, d3", "", Member{Name: "d1", Answer: Answer{}}},
		"one waits to join": {"d3", "d1", "", Member{Name: "d1"}},
	} {
		q := Ask(table(t, prefer(tt.before)), table(t, prefer(tt.after)), false)
		expect(t, name, q.Owned.judge([]Member{{Name: "d1", Answer: Answer{}}, tt.second, {Name: "d3", Answer: Answer{}}}), tt.want)
	}
}
