package release

import "testing"

func TestOfMember(t *testing.T) {
	for _, tt := range []struct {
		reported string
		level    int
		answers  bool
		want     string
	}{
		{"", 0, true, "0.1.0"},
		{"", 0, false, ""},
		{"", 3, false, "0.2.0"},
		{"", 4, true, ""},
		{"be7b691", 4, true, "0.3.0"},
		{"be7b6915", 4, false, "0.3.0"},
		{"v0.0.0-20261226101543-be7b69151b45", 4, true, "0.3.0"},
		{"be7b6915-dirty", 4, true, "be7b6915-dirty"},
		{"be7b6916", 4, true, "be7b6916"},
		{"b", 4, true, "b"},
		{"0.4.0", 0, true, "0.4.0"},
	} {
		if have := OfMember(tt.reported, tt.level, tt.answers); have != tt.want {
			t.Errorf("%+v: %q", tt, have)
		}
	}
}
