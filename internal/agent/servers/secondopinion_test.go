package servers

import "testing"

func TestCompare(t *testing.T) {
	type answers = map[string][]bool
	for _, tt := range []struct {
		name   string
		mine   []bool
		others answers
		node   string
		missed int
		known  bool
	}{
		{"the servers are dead", []bool{false, true}, answers{"d2": {false, true}}, "", 0, true},
		{"cut off", []bool{false, false}, answers{"d2": {false, true}, "d3": {true, true}, "d4": {true, true}}, "d3", 2, true},
		{"nobody answers", []bool{false, true}, answers{}, "", 0, false},
		{"nobody answers, and the servers are back", []bool{true, true}, answers{}, "", 0, true},
	} {
		if node, missed, known := compare(tt.mine, tt.others); node != tt.node || missed != tt.missed || known != tt.known {
			t.Errorf("%s: %q, %d, %t; want %q, %d, %t", tt.name, node, missed, known, tt.node, tt.missed, tt.known)
		}
	}
}
