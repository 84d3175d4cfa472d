package fsm

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/rangetable"
)

// knownToAll has the characters of Go 1.26, with which the releases up to 0.7.0 were built.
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
