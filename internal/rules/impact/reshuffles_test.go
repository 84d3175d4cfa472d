package impact

import (
	"strings"
	"testing"
)

func TestOrderOfServers(t *testing.T) {
	const two = ", destinations: [10.1.0.21, 10.1.0.22]"
	for keys, want := range map[string]int{
		"sh" + two:                             1,
		"mh" + two:                             0,
		"sh, destinations: [10.1.0.21]":        0,
		"sh, flags: [sh-port]" + two:           0,
		"sh, persistence: {timeout: 5m}" + two: 0,
	} {
		text := "services: [{service: tcp://10.9.0.100:80, scheduler: " + keys + "}]"
		next := state{table(t, text)}
		got := Of(state{}, next).Warnings
		if len(got) != want {
			t.Errorf("%s: %v", keys, got)
		}
		for _, w := range got {
			if w.Code != Reshuffles || w.Blocks || !strings.Contains(w.Message, "use mh") {
				t.Errorf("%s: %+v", keys, w)
			}
		}
		if got := Of(state{table(t, strings.Replace(text, ".21", ".20", 1))}, next).Warnings; len(got) > 0 {
			t.Errorf("%s, with another server: %v", keys, got)
		}
	}
}
