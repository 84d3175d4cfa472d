package source

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escape returns s as one line that a terminal shows and does not obey. Control characters, line
// breaks, marks that change the direction of text, and bytes that are not UTF-8 become escapes such as
// \x1b and \u202e. Backslashes stay, so text that is already escaped does not change.
func Escape(s string) string { return escape(s, "") }

// EscapeLines is like Escape, but keeps newlines and tabs.
func EscapeLines(s string) string { return escape(s, "\n\t") }

func escape(s, keep string) string {
	var b strings.Builder
	done := 0
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		if (r == utf8.RuneError && size == 1 || Unsafe(r)) && !strings.ContainsRune(keep, r) {
			quoted := strconv.QuoteToASCII(s[i : i+size])
			b.WriteString(s[done:i])
			b.WriteString(quoted[1 : len(quoted)-1])
			done = i + size
		}
		i += size
	}
	if done == 0 {
		return s
	}
	return b.String() + s[done:]
}

// EscapeQuoted escapes what encoders of JSON and YAML leave raw in double-quoted strings, although terminals obey it or
// YAML parsers refuse it. The meaning of the document stays the same.
func EscapeQuoted(document []byte) []byte {
	raw := func(r rune) bool { return r > '~' && (Unsafe(r) || r == 0xfffe || r == 0xffff) }
	if !bytes.ContainsFunc(document, raw) {
		return document
	}
	var b []byte
	for _, r := range string(document) {
		if raw(r) {
			b = fmt.Appendf(b, `\u%04x`, r)
		} else {
			b = utf8.AppendRune(b, r)
		}
	}
	return b
}

// Unsafe reports whether Escape replaces r.
func Unsafe(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}
