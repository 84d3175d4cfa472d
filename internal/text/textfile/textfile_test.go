package textfile

import (
	"errors"
	"strings"
	"testing"
)

func TestDecode(t *testing.T) {
	for data, want := range map[string]string{
		"":                              "",
		"a":                             "a",
		"ab\r\ncd":                      "ab\r\ncd",
		"ab\r":                          "ab\r",
		"tr -d '\r'\nab":                "tr -d '\r'\nab",
		"\ufeff":                        "",
		"\ufeffab":                      "ab",
		"\ufeffab\n\ufeff\ufeffcd":      "ab\ncd",
		"a\ufeffb":                      "a\ufeffb",
		"caf\xe9 \ufffd":                "caf\xe9 \ufffd",
		"\ufeffcaf\xe9\n\ufeff\xe9":     "caf\xe9\n\xe9",
		"\xff\xfea\x00\xe4\x00":         "aä",
		"\xfe\xff\xd8\x3d\xde\x80\x00a": "🚀a",

		"\xff\xfe" + strings.Repeat("\xac\x20", 5000): strings.Repeat("€", 5000), // it grows
	} {
		if got, err := Decode([]byte(data)); err != nil || string(got) != want {
			t.Errorf("%.40q: got %.40q and %v, want %.40q", data, got, err, want)
		}
	}
}

func TestDecodeRefuses(t *testing.T) {
	for _, c := range []struct {
		name, data string
		want       error
	}{
		{"UTF-16LE without a mark", "a\x00b\x00", ErrBinary},
		{"UTF-16BE without a mark", "\x00a\x00b", ErrBinary},
		{"UTF-32", "\xff\xfe\x00\x00a\x00\x00\x00", ErrBinary},
		{"gzip", "\x1f\x8b\x08\x00", ErrBinary},
		{"half a character", "\xff\xfea\x00b", errDamaged},
		{"half a surrogate pair", "\xfe\xff\xd8\x3d\x00a", errDamaged},
		{"both byte orders", "\xff\xfea\x00\xfe\xff\x00b", errDamaged},
		{"CR alone", "# ours\rab\r", errLineEnds},
		{"CR alone, and a last LF", "# ours\rab\n", errLineEnds},
		{"CR alone in UTF-16", "\xff\xfea\x00\r\x00b\x00", errLineEnds},
	} {
		if _, err := Decode([]byte(c.data)); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}
