package withheld

import (
	"bytes"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// What the releases up to 0.3.0 said about a tracked object. Their texts remain in the events on disk.
// Any of them may have been cut short.
var older = []struct {
	pattern lazy.Regexp
	with    string
}{
	{lazy.MustCompile(`(command "/[^" ]*) (?:[^"\\]|\\.?)*"?`), `$1 ..."`},
	{lazy.MustCompile(`(fork/exec /[^\s:]*) [^:]*`), `$1 ...`},
	{lazy.MustCompile(`(command "/[^"]*")(?:,` + quote + `)+(?:( fails: exit status \d+): ` + quote + `)?`), "$1$2"},
	{lazy.MustCompile(`(exec /\S+ fails: exit status \d+): ` + quote), "$1"},
	{lazy.MustCompile(`no command "\[(?:[^"\\]|\\.?)*"?`), "no such command"},
	{lazy.MustCompile(`(https?://(?:localhost(?::\d+)?|[\d.]+:\d+|\[\S+\]:\d+)/[^\s?]*)\?\S*(?:( fails: malformed HTTP \w+) ` + quote + `)?`), "$1$2"},
	{lazy.MustCompile(`(http \S+ fails: malformed HTTP \w+) ` + quote), "$1"},
	{lazy.MustCompile(`(: track\[\d+\]\.(?:exec|http)\S*: [^"]*)` + quote), `$1"..."`},
}

// Older returns text without the arguments and queries that an older release has written into it.
func Older(text string) string {
	if suspect([]byte(text)) {
		for _, o := range older {
			text = o.pattern().ReplaceAllString(text, o.with)
		}
	}
	return text
}

var signs = [][]byte{[]byte(`command "`), []byte(" fails: "), []byte("?"), []byte("track["), []byte("fork/exec")}

// suspect spares nearly all texts the patterns.
func suspect(text []byte) bool {
	return slices.ContainsFunc(signs, func(sign []byte) bool { return bytes.Contains(text, sign) })
}
