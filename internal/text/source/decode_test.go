package source

import "testing"

func TestDecode(t *testing.T) {
	for in, want := range map[string]string{
		"":                              "",
		"ab\r\ncd":                      "ab\r\ncd",
		"ab\rcd\r":                      "ab\ncd\n",
		"\ufeffab":                      "ab",
		"caf\xe9":                       "caf\xe9",
		"\xff\xfea\x00\xe4\x00":         "aä",
		"\xfe\xff\xd8\x3d\xde\x80\x00a": "🚀a",
		"\xfe\xff\xd8\x3d\x00a\xd8\x3d": "\ufffda\ufffd",
		"a\x00b\x00\r\x00":              "ab\n",
		"\x00a\x00b":                    "ab",
		"\xff\xfea":                     "\xff\xfea",
	} {
		if got := string(Decode([]byte(in))); got != want {
			t.Errorf("Decode(%q) = %q, want %q", in, got, want)
		}
	}
}
