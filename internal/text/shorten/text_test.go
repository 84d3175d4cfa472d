package shorten

import "testing"

func TestTexts(t *testing.T) {
	for _, c := range [][2]string{
		{Text("abcd", 4, "..."), "abcd"},
		{Text("abcde", 4, "..."), "abcd..."},
		{Text("abcäe", 4, "..."), "abc..."},
		{Text("a\xffcde", 4, ""), "acd"},
		{Text("a\xffc", 4, ""), "a\xffc"},
		{ValidText("a\xffc", 4), "ac"},
		{ValidText("abcäe", 4), "abc"},
		{Middle("abcdefgh", 8), "abcdefgh"},
		{Middle("aäcdefgäh", 8), "a[7 bytes left out]h"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}
