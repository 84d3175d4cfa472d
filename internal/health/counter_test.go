package health

import (
	"strings"
	"testing"
	"time"
)

// TestCounter feeds outcomes, + and -, one a second, and compares the states after each.
func TestCounter(t *testing.T) {
	rules := thresholds{2, 3, time.Second}
	for _, test := range []struct{ name, outcomes, states string }{
		{"the first success decides", "+", "+"},
		{"a first failure does not decide", "--+-", "  ++"},
		{"fall first failures decide", "---+", "  --"},
		{"fall failures in a row", "+--+---", "++++++-"},
		{"rise successes in a row", "---+-++", "  ----+"},
		{"the second fall doubles the successes", "+---++---+++++", "+++--+++----++"},
	} {
		var c counter
		var states strings.Builder
		for i, outcome := range test.outcomes {
			c.next(outcome == '+', rules, time.Duration(i)*time.Second)
			switch {
			case !c.decided:
				states.WriteByte(' ')
			case c.passing:
				states.WriteByte('+')
			default:
				states.WriteByte('-')
			}
		}
		if states.String() != test.states {
			t.Errorf("%s: after %s the states are %s, want %s", test.name, test.outcomes, states.String(), test.states)
		}
	}
}

func TestDamping(t *testing.T) {
	const second = time.Second
	for _, test := range []struct {
		name  string
		rules thresholds
		falls []time.Duration
		at    time.Duration
		want  int
	}{
		{"no fall", thresholds{2, 3, second}, nil, 0, 2},
		{"three falls", thresholds{2, 3, second}, []time.Duration{1, 2, 3}, time.Minute, 8},
		{"an old fall does not count", thresholds{2, 3, second}, []time.Duration{0, time.Minute, 2 * time.Minute}, 10*time.Minute + 1, 4},
		{"at most a minute", thresholds{2, 3, 5 * second}, []time.Duration{1, 2, 3, 4, 5, 6, 7}, time.Minute, 12},
		{"never less than rise", thresholds{3, 3, 60 * second}, []time.Duration{1, 2, 3}, time.Minute, 3},
	} {
		c := counter{decided: true, falls: test.falls}
		if have := c.successes(test.rules, test.at); have != test.want {
			t.Errorf("%s: %d successes are necessary, want %d", test.name, have, test.want)
		}
		if have := c.flapping(test.rules, test.at); have != (test.want > test.rules.rise) {
			t.Errorf("%s: flapping is %v", test.name, have)
		}
	}
}
