package fsm

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/rangetable"
)

// knownToAll has the characters that count as printable whichever Go has built a member. Release 0.8.0 uses the same set.
var knownToAll = rangetable.Assigned("15.0.0")

func printable(text string) bool {
	for _, r := range text {
		if !unicode.IsPrint(r) {
			return false
		}
	}
	return true
}

// portable replaces the characters that are only printable for a member built with a newer Go.
// The others would reject the entry, and the members would then serve different tables.
func portable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.Is(knownToAll, r) {
			return r
		}
		return unicode.ReplacementChar
	}, text)
}
