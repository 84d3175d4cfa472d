package shorten

import (
	"fmt"
	"strings"
)

// Text returns a text of at most limit bytes as it is. Of a longer one, it returns the whole characters in the first
// limit bytes, and then ending. Some results are stored and replicated, so they must not change between releases.
func Text(text string, limit int, ending string) string {
	if len(text) <= limit {
		return text
	}
	return whole(text[:limit]) + ending
}

// ValidText is Text without an ending, but also drops the bytes of a short text that are not UTF-8.
func ValidText(text string, limit int) string { return whole(Text(text, limit, "")) }

// Middle leaves out the middle of a text that is longer than limit: a message says what is wrong before or after the
// input that it quotes.
func Middle(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	keep := limit / 4
	return fmt.Sprintf("%s[%d bytes left out]%s", whole(text[:keep]), len(text)-2*keep, whole(text[len(text)-keep:]))
}

// whole drops what is not UTF-8, such as the part of a character that a cut has left.
func whole(text string) string { return strings.ToValidUTF8(text, "") }
