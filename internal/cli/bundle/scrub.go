package bundle

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// The secrets that the journal may hold from older releases, and the reasons that operators have given.
var shapes = []struct {
	pattern lazy.Regexp
	with    string
}{
	{lazy.MustCompile(`iha1_[\w-]+`), withheld},                                                       // a token
	{lazy.MustCompile(`(https?://)(?:[^\s/"]*@)?([^\s/?"\\]+)(?:[/?][^\s"\\]*[^\s"\\:,;])?`), "$1$2"}, // all of a URL but its host
	{lazy.MustCompile(`(\[\\*"/[^"\\]*\\*"),\\*".*`), "$1," + withheld + "]"},                         // the arguments in configs.CommandName
	{lazy.MustCompile(`(command \\*"/[^"\\]*\\*"),\\*".*`), "$1," + withheld},                         // of a tracked command
	{lazy.MustCompile(`(:\d+: (?:track|hooks|checks|vip|notify|mail)\b[^"\n]*)".*`), "$1" + withheld}, // a wrong value in the configuration
	{lazy.MustCompile(`(?m)((?:^|\]: |\\n) {4}).*`), "$1" + withheld},                                 // its line
	{lazy.MustCompile(`(asked for it|drained it|asked to transfer leadership to [^\s:]+|in revision \d+(?: by [^:\n]+)?): .*`), "$1: " + withheld},
	{lazy.MustCompile(`(drained real servers?: .*?) \(.*`), "$1 " + withheld},
	{lazy.MustCompile(`(\bevent"?[=:]"?(?:` + operations + `)\b.*?): .*`), "$1: " + withheld},
	{lazy.MustCompile(`(\b(?:args|output|stderr|headers)"?[=:])(?:"(?:[^"\\]|\\.)*"|\S+)`), "$1" + withheld}, // of a log line
}

// operations matches the kinds of the events whose cause ends with the operator's reason.
const operations = `(?:server-)?(?:un)?drained|preferred|transferred|member-\w+|declared-dead|token-\w+|confirmed|reconciled|restored|vips-\w+`

// scrub removes the secrets from free text.
func (s *secrets) scrub(text string) string {
	if s.replacer == nil {
		var pairs []string
		for _, value := range slices.SortedFunc(maps.Keys(s.values), func(a, b string) int { return cmp.Compare(len(b), len(a)) }) {
			pairs = append(pairs, value, withheld)
		}
		s.replacer = strings.NewReplacer(pairs...)
	}
	for _, shape := range shapes {
		text = shape.pattern().ReplaceAllString(text, shape.with)
	}
	return s.replacer.Replace(text)
}

// words are the keys whose values the agent chooses from a fixed list, or takes from values that a report shows.
var words = []string{"code", "severity", "state", "role", "raft", "kind", "fence", "fence_kind", "node", "nodes", "leader", "cluster", "address", "vips", "time", "id", "version"}

// scrubTree scrubs the free texts of a tree, in place.
func (s *secrets) scrubTree(v any, key string) any {
	switch v := v.(type) {
	case map[string]any:
		for key, value := range v {
			v[key] = s.scrubTree(value, key)
		}
	case []any:
		for i, value := range v {
			v[i] = s.scrubTree(value, key)
		}
	case string:
		if !slices.Contains(words, key) {
			return s.scrub(v)
		}
	}
	return v
}
