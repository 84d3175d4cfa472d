package source

import "testing"

func TestEscape(t *testing.T) {
	for in, want := range map[string]string{
		"plain, größer, 日本 👩‍💻": "plain, größer, 日本 👩‍💻",
		`a\x1b`:                 `a\x1b`,
		"\x1b[2J\a":             `\x1b[2J\a`,
		"a\nb\tc\r":             `a\nb\tc\r`,
		"\u009b1m\x7f":          `\u009b1m\x7f`,
		"a\u202eb\u2066\u2028":  `a\u202eb\u2066\u2028`,
		"caf\xe9 \ufffd":        `caf\xe9 ` + "\ufffd",
	} {
		if got := Escape(in); got != want {
			t.Errorf("Escape(%q) = %q, want %q", in, got, want)
		}
	}
	if got, want := EscapeLines("a\n\tb\r\x1b"), "a\n\tb"+`\r\x1b`; got != want {
		t.Errorf("EscapeLines = %q, want %q", got, want)
	}
}

func TestErrorIsEscapedAndPointsAtItsColumn(t *testing.T) {
	e := &Error{File: "a\x1b", Line: 2, Column: 4, Path: "p\u202e", Reason: "bad\nb:1: forged", Text: "\x1b\tab"}
	want := `a\x1b:2: p\u202e: bad\nb:1: forged
    \x1b ab
          ^`
	if got := e.Error(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
