package secret

import (
	"strings"
	"testing"
)

func TestDamagedCopiesAreRefused(t *testing.T) {
	text := New()
	// Older releases derive their keys from the whole line.
	if got := string(parse(t, text).secrets[0]); got != text || text == New() {
		t.Fatalf("%q is read as %q, or is not random", text, got)
	}
	for i := 1; i < len(text); i++ {
		for _, damaged := range []string{text[:i], text[i:], text[:i] + text[i+1:], text[:i] + "#" + text[i+1:]} {
			if _, err := Parse([]byte(damaged)); err == nil || len(damaged) >= MinLength && !strings.Contains(err.Error(), "checksum") {
				t.Errorf("%q: %v", damaged, err)
			}
		}
	}
}

// TestChecksumStays checks that later releases accept the secrets and tokens of this one.
func TestChecksumStays(t *testing.T) {
	if got := Checksum("text"); got != "2eabd562" {
		t.Errorf("checksum %s", got)
	}
}
