package twin

import (
	"fmt"
	"slices"
	"testing"
)

func TestWhichIsTheCopy(t *testing.T) {
	home := Home{}.At("a", "host")
	early, late := Run{ID: 1, Began: 1}, Run{ID: 2, Began: 2}
	elsewhere := early
	elsewhere.NewHost = true
	for name, tc := range map[string]struct{ original, copied Run }{
		"another address, though it started first": {late.From(home), early.From(home.At("b", "host"))},
		"a copy of a node that has moved":          {late.From(home.At("b", "host")), early.From(home.At("b", "host").At("c", "host"))},
		"a mistaken address was corrected":         {late.From(home.At("x", "host").At("a", "host")), early.From(home.At("b", "host"))},
		"other hardware at the same address":       {late.From(home), elsewhere.From(home)},
		"the voters have accepted the move":        {late.From(home.At("b", "host").Accepted()), early.From(home.Accepted())},
		"nothing differs but the start":            {early, late},
		"not even that":                            {Run{ID: 1}, Run{ID: 2}},
	} {
		if !tc.original.Beats(tc.copied) || tc.copied.Beats(tc.original) {
			t.Errorf("%s: %+v does not beat %+v", name, tc.original, tc.copied)
		}
	}
}

func TestHomeIsLimited(t *testing.T) {
	var h Home
	for i := range 3 * maxAddresses {
		h = h.At(fmt.Sprint(i), fmt.Sprint("host", i))
	}
	if len(h.Addresses) != maxAddresses || h.Former()[0] != "0" || h.Host != "host0" {
		t.Errorf("%+v", h)
	}
	if h = h.Accepted(); !slices.Equal(h.Addresses, []string{fmt.Sprint(3*maxAddresses - 1)}) || h.Moves != 1 || !h.Equal(h.Accepted()) {
		t.Errorf("accepted: %+v", h)
	}
}
