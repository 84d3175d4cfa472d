package api

import "testing"

func TestPosition(t *testing.T) {
	for _, text := range []string{"", "d1-5", "a-b-7,d1-5"} {
		if p, err := ParsePosition(text); err != nil || p.String() != text {
			t.Errorf("%q: %q, %v", text, p, err)
		}
	}
	for _, text := range []string{"d1", "-5", "d1-x", "d1-5,", "d1-0"} {
		if p, err := ParsePosition(text); err == nil {
			t.Errorf("%q is %v", text, p)
		}
	}
	p := Position{"d1": 5, "d2": 9}
	if p.Of("d2") != 9 || p.Of("d3") != 5 || (Position{}).Of("d1") != 0 {
		t.Errorf("%d %d", p.Of("d2"), p.Of("d3"))
	}
}
