package shorten

import "testing"

func TestLists(t *testing.T) {
	numbers := []int{1, 2, 3, 4, 5, 6, 7}
	for _, c := range [][2]string{
		{Sentence(numbers[:0], 2, Of), ""},
		{Sentence(numbers[:2], 2, Of), "1, 2"},
		{Sentence(numbers[:3], 2, Of), "1, 2 and 1 more"},
		{List(Names(numbers, 2, Of), 2, ", "), "1, 2"},
		{List(Names(numbers, 2, Of), 7, "; "), "1; 2; and 5 more"},
		{List(nil, 3, ", "), "and 3 more"},
		{AndMore("a", 1), "a"},
		{AndMore("a", 2), "a (and 1 more)"},
		{SomeOf(numbers[:5]), "1, 2, 3, 4, 5"},
		{SomeOf(numbers), "1, 2, 3, 4, 5 (and 2 more)"},
	} {
		if c[0] != c[1] {
			t.Errorf("%q, want %q", c[0], c[1])
		}
	}
}
