package withheld

import (
	"bytes"
	"regexp"
	"slices"
)

// What the releases up to 0.3.0 said about a tracked object. Their texts remain in the events on disk.
// Any of them may have been cut short.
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

var signs = [][]byte{[]byte(`command "`), []byte(" fails: "), []byte("?"), []byte("track["), []byte("fork/exec")}

// suspect spares nearly all texts the patterns.
func suspect(text []byte) bool {
	return slices.ContainsFunc(signs, func(sign []byte) bool { return bytes.Contains(text, sign) })
}
