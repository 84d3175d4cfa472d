package api

import "testing"

func TestPastCauseStandsApart(t *testing.T) {
	const fault, doubt = "took over from d2: no process haproxy runs", "no status report in time, so this is not certain"
	for name, tt := range map[string]struct {
		owner      Serving
		state      string // of d1
		who, moved string
	}{
		"a move":                   {Serving{Seconds: 250, CauseSeconds: 250, Cause: fault}, StateActive, "d1 has been serving for 4 min", "last move, as logged 4 min ago: " + fault},
		"a move before the VIPs":   {Serving{Seconds: 5, CauseSeconds: 7300, Cause: fault}, StateActive, "d1 has been serving for 5 s", "last move, as logged 2 h ago: " + fault},
		"a move just now":          {Serving{Cause: fault}, StateActive, "d1 serves", "last move, as logged 0 s ago: " + fault},
		"a first start":            {Serving{Seconds: 15, Cause: "no other director was serving", First: true}, StateActive, "d1 has been serving for 15 s", ""},
		"no cause yet":             {Serving{}, StateActive, "d1 serves", ""},
		"alone, which holds now":   {Serving{Seconds: 15, Cause: "d2 is not heard", Alone: true}, StateActive, "d1 serves alone: d2 is not heard", ""},
		"a doubt, which holds now": {Serving{Cause: doubt}, StateUnreachable, "d1 serves: " + doubt, ""},
	} {
		tt.owner.Node = "d1"
		s := Status{VIPCount: 1, Serving: &tt.owner, Nodes: []NodeStatus{{Name: "d1", State: tt.state}}}
		if who, moved := s.WhoServes(), s.LastMove(s.Serving); who != tt.who || moved != tt.moved {
			t.Errorf("%s: %q and %q, want %q and %q", name, who, moved, tt.who, tt.moved)
		}
	}
}
