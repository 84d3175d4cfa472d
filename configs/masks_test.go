package configs

import (
	"strings"
	"testing"
)

func TestEachMistakeOfALineIsMasked(t *testing.T) {
	_, err := Parse([]byte(minimal+`notify: ["ftp://h.test/a", "ftp://h.test/aHidden", "ftp://h.test/aHidden2"]`), "c.yaml")
	if err == nil || !strings.Contains(err.Error(), "notify[2]") || strings.Contains(err.Error(), "Hidden") {
		t.Error(err)
	}
}

func BenchmarkMistakesInOneLine(b *testing.B) {
	text := []byte(minimal + "vip: {initial: [" + strings.Repeat("10.9.0.100, ", 19_999) + "]}")
	for b.Loop() {
		if _, err := Parse(text, "c.yaml"); err == nil {
			b.Fatal("no mistake")
		}
	}
}
