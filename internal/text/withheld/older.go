package withheld

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
)

// What the releases up to be7b6915 say about a tracked object. Their texts arrive from members that still run one, and
// from the events on disk. Any of them may have been cut short.
var older = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`(command "/[^" ]*) (?:[^"\\]|\\.?)*"?`), `$1 ..."`},
	{regexp.MustCompile(`(fork/exec /[^\s:]*) [^:]*`), `$1 ...`},
	{regexp.MustCompile(`(command "/[^"]*")(?:,` + quote + `)+(?:( fails: exit status \d+): ` + quote + `)?`), "$1$2"},
	{regexp.MustCompile(`(exec /\S+ fails: exit status \d+): ` + quote), "$1"},
	{regexp.MustCompile(`no command "\[(?:[^"\\]|\\.?)*"?`), "no such command"},
	{regexp.MustCompile(`(https?://(?:localhost(?::\d+)?|[\d.]+:\d+|\[\S+\]:\d+)/[^\s?]*)\?\S*(?:( fails: malformed HTTP \w+) ` + quote + `)?`), "$1$2"},
	{regexp.MustCompile(`(http \S+ fails: malformed HTTP \w+) ` + quote), "$1"},
	{regexp.MustCompile(`(: track\[\d+\]\.(?:exec|http)\S*: [^"]*)` + quote), `$1"..."`},
}

// Older returns text without the arguments and queries that an older release has written into it.
func Older(text string) string {
	if suspect([]byte(text)) {
		for _, o := range older {
			text = o.pattern.ReplaceAllString(text, o.with)
		}
	}
	return text
}

// OlderJSON applies Older to each string of a JSON text.
func OlderJSON(data []byte) []byte {
	if !suspect(data) {
		return data
	}
	return quoted.ReplaceAllFunc(data, func(literal []byte) []byte {
		var text string
		if suspect(literal) && json.Unmarshal(literal, &text) == nil {
			literal, _ = json.Marshal(Older(text)) // strings always have a JSON form
		}
		return literal
	})
}

var signs = [][]byte{[]byte(`command "`), []byte(`command \"`), []byte(" fails: "), []byte("?"), []byte("track["), []byte("fork/exec")}

// suspect spares nearly all texts the patterns.
func suspect(text []byte) bool {
	return slices.ContainsFunc(signs, func(sign []byte) bool { return bytes.Contains(text, sign) })
}
