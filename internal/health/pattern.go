package health

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// pattern matches text and binary answers. Package regexp knows only characters, so for a pattern
// that names bytes, each byte of an answer becomes the character with the same number.
type pattern struct {
	text     *regexp.Regexp
	binary   bool   // the expression names bytes
	exact    []byte // of the form "hex:"
	needsEnd bool   // what follows a match may undo it
}

var (
	// namesBytes finds \xNN, \x{NN}, \NNN, and the control characters that YAML makes of such escapes.
	namesBytes = lazy.MustCompile(`(^|[^\\])(\\\\)*\\(x[[:xdigit:]]{2}|x\{[[:xdigit:]]{1,2}\}|[0-3][0-7]{2})|[\x00-\x08\x0e-\x1f\x7f-\x9f]`)
	// looksAhead finds the assertions that depend on the next byte.
	looksAhead = lazy.MustCompile(`\$|\\[zbB]`)
	// namesInvalid finds U+FFFD, with which an expression for text matches any byte that is not UTF-8.
	namesInvalid = lazy.MustCompile(`(?i)\\x\{0*fffd\}|\x{fffd}`)
)

// patternOf returns nil for an empty pattern, and for one that ipvs.Check.Validate refuses.
func patternOf(source string) *pattern {
	compiled, err := regexp.Compile(source)
	if source == "" || err != nil {
		return nil
	}
	p := &pattern{text: compiled, binary: namesBytes().MatchString(source) && !namesInvalid().MatchString(source)}
	p.needsEnd = looksAhead().MatchString(source)
	if strings.HasPrefix(source, "hex:") {
		p.exact = payloadOf(ipvs.Payload(source))
	}
	return p
}

// matches reports whether the answer matches, read as text or as bytes.
func (p *pattern) matches(answer []byte) bool {
	_, found := p.find(answer, true)
	return found
}

// forbids returns what the pattern finds in an answer that must not match. Text is not read as
// bytes, or [\x80-\x9f] would forbid parts of harmless characters.
func (p *pattern) forbids(answer []byte) (match []byte, found bool) {
	text := answer
	for cut := 1; cut < utf8.UTFMax && len(answer) == maxBody && !utf8.Valid(text); cut++ {
		text = answer[:maxBody-cut] // the limit may have split a character
	}
	return p.find(answer, !utf8.Valid(text))
}

func (p *pattern) find(answer []byte, asBytes bool) (match []byte, found bool) {
	if len(p.exact) > 0 && bytes.Contains(answer, p.exact) {
		return p.exact, true
	}
	readings := [][]byte{answer}
	if p.binary && asBytes {
		readings = [][]byte{widen(answer, true), widen(answer, false)}
	}
	for _, text := range readings {
		if at := p.text.FindIndex(text); at != nil {
			return text[at[0]:at[1]], true
		}
	}
	return nil, false
}

// widen turns bytes into characters. With keepText, it leaves valid UTF-8 as it is.
func widen(answer []byte, keepText bool) []byte {
	text := make([]byte, 0, 2*len(answer))
	for len(answer) > 0 {
		r, size := utf8.DecodeRune(answer)
		if size == 1 || !keepText {
			r, size = rune(answer[0]), 1
		}
		text, answer = utf8.AppendRune(text, r), answer[size:]
	}
	return text
}

// mismatch returns the failure for an answer that does not match.
func (p *pattern) mismatch(what string, answer []byte) error {
	if len(p.exact) > 0 {
		return fmt.Errorf("the %s does not match: hex:%x", what, answer[:min(len(answer), maxReason)])
	}
	if strings.HasPrefix(p.text.String(), "hex:") {
		return fmt.Errorf("the %s does not match (hex: needs pairs of hexadecimal digits): %s", what, quote(answer))
	}
	return fmt.Errorf("the %s does not match: %s", what, quote(answer))
}
