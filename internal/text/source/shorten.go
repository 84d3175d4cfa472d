package source

import (
	"fmt"
	"strings"
)

// Limits of a message that quotes input, in bytes.
const (
	MaxPath   = 400
	MaxReason = 2000
)

// Shorten leaves out the middle of a text that is longer than limit: a message says what is wrong before or after the
// input that it quotes.
func Shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	keep := limit / 4
	return fmt.Sprintf("%s[%d bytes left out]%s", strings.ToValidUTF8(text[:keep], ""), len(text)-2*keep, strings.ToValidUTF8(text[len(text)-keep:], ""))
}
