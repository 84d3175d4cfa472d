package bundle

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	withheld  = "(withheld)"
	minSecret = 4 // bytes; a shorter value is withheld in its place, but not searched for in texts
)

// The paths whose values a report shows. A path has keys and list indexes, each after a dot. A key that is added
// later is withheld until it is listed here.
var (
	configKeys = paths(
		`node|role|data_dir|ownership|reconcile\.(interval|sysctls)|sync\.(interface|reader)`,
		`cluster\.(name|address|port|gossip_port|join\.\d+|expect|pair|changes_alone|ask_neighbors|profile|on_quorum_loss|allow_two_voters|succession|failback|secret_file|timing\.\w+)`,
		`vip\.(interface|networks\..+|(allow|initial)\.\d+(\.address)?|fence|attach\.(timeout|(run|verify)\.0))`,
		`track\.\d+\.(interface|gateway|process|unit|file|absent|tcp|status(\.\d+)?|match|min|max|primary|optional|owner_only|at_once|on_crash|fault_hook|invert|`+timing+`|exec\.0)`,
		`checks\.(socket|ca\..+|certificates\..+\.(certificate|key)|sources\..+|commands\.[^.]+\.0)`,
		`hooks\.(timeout|standby_first|wait_for_standby|(groups\.[^.]+\.)?(active|standby|fault|stop)(\.0|\.\d+\.0))`,
		`hooks\.(servers|services)\.\d+\.(service|server|assume|(up|down)\.0)|hooks\.fifos\.\d+\.(path|reader\.0|instances\.\d+\.follows)`,
		`notify\.\d+\.(url_file|format)|mail\.(server|events(\.\d+)?|tls|ca|password_file|timeout)`,
		`api\.(socket|listen|certificate|key|metrics)`,
	)
	tableKeys = paths(
		`(sync|timeouts|persistent_clients|vips|groups)(\..+)?`,
		`services\.\d+\.(service|name|vip|scheduler|(persistence|flags|snat|checks|health)(\..+)?)`,
		`services\.\d+\.destinations\.\d+\.(address|name|forward|weight|upper|lower|backup|(tunnel|checks)(\..+)?)`,
		`checks\..+\.(`+timing+`|address|port|network|mark|through|source)|checks\.\d+\.name`,
		`checks\..+\.(http\.(method|status\.\d+)|tls\.(verify|ca|cert|alpn\.\d+)|dns\.(type|over|expect)|exec\.run)`,
	)
	historyKeys = paths(`\d+\.(revision|time|by|node|confirm|(difference|vips)\..+)`)

	// named are the paths under which the user chooses the keys, and so could match any pattern.
	named = regexp.MustCompile(`\.headers(\.|$)`)
)

const timing = `interval|timeout|retry_interval|rise|fall`

func paths(patterns ...string) *regexp.Regexp {
	return regexp.MustCompile(`^\.(` + strings.Join(patterns, "|") + `)$`)
}

// secrets holds the values that a report withholds.
type secrets struct {
	values   map[string]bool
	replacer *strings.Replacer // nil: not built for all values
}

// add withholds a value, and the parts of it that a message may quote.
func (s *secrets) add(value string) {
	parts := append([]string{value}, strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(" \t\r\n=&?", r) })...)
	if u, err := url.Parse(value); err == nil && u.Host != "" {
		password, _ := u.User.Password()
		parts = []string{value, u.Path, u.EscapedPath(), u.RawQuery, u.User.Username(), password}
	}
	for i, part := range parts {
		// A plain word among several is no secret by itself, and texts need it.
		if i == 0 || strings.Trim(part, "-abcdefghijklmnopqrstuvwxyz") != "" || len(part) > 3*minSecret {
			s.addWhole(part)
		}
	}
}

// allow returns a tree with only the values at the allowed paths.
func (s *secrets) allow(v any, path string, allowed *regexp.Regexp) any {
	switch v := v.(type) {
	case nil:
		return nil
	case map[any]any:
		plain := map[string]any{}
		for key, value := range v {
			plain[fmt.Sprint(key)] = value
		}
		return s.allow(plain, path, allowed)
	case map[string]any:
		out := map[string]any{}
		for key, value := range v {
			out[key] = s.allow(value, path+"."+key, allowed)
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, value := range v {
			out[i] = s.allow(value, fmt.Sprint(path, ".", i), allowed)
		}
		return out
	}
	text, isText := v.(string)
	_, isFlag := v.(bool)
	switch {
	case isFlag:
		return v
	case !allowed.MatchString(path) || named.MatchString(path):
		s.add(fmt.Sprint(v))
		return withheld
	case isText && strings.Contains(text, " "): // such as a program with its arguments in one item
		first, rest, _ := strings.Cut(text, " ")
		if strings.Trim(rest, "0123456789./:- ") != "" && allowed == configKeys {
			s.add(rest)
			return first + " " + withheld
		}
	}
	return v
}

// The secrets that the journal may hold from older releases, and the reasons that operators have given.
var shapes = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`iha1_[\w-]+`), withheld},                                                       // a token
	{regexp.MustCompile(`(https?://)(?:[^\s/"]*@)?([^\s/?"\\]+)(?:[/?][^\s"\\]*[^\s"\\:,;])?`), "$1$2"}, // all of a URL but its host
	{regexp.MustCompile(`(\[\\*"/[^"\\]*\\*"),\\*".*`), "$1," + withheld + "]"},                         // the arguments in configs.CommandName
	{regexp.MustCompile(`(command \\*"/[^"\\]*\\*"),\\*".*`), "$1," + withheld},                         // of a tracked command
	{regexp.MustCompile(`(:\d+: (?:track|hooks|checks|vip|notify|mail)\b[^"\n]*)".*`), "$1" + withheld}, // a wrong value in the configuration
	{regexp.MustCompile(`(?m)((?:^|\]: |\\n) {4}).*`), "$1" + withheld},                                 // its line
	{regexp.MustCompile(`(asked for it|drained it|asked to transfer leadership to [^\s:]+|in revision \d+(?: by [^:\n]+)?): .*`), "$1: " + withheld},
	{regexp.MustCompile(`(drained real servers?: .*?) \(.*`), "$1 " + withheld},
	{regexp.MustCompile(`(\bevent"?[=:]"?(?:` + operations + `)\b.*?): .*`), "$1: " + withheld},
	{regexp.MustCompile(`(\b(?:args|output|stderr|headers)"?[=:])(?:"(?:[^"\\]|\\.)*"|\S+)`), "$1" + withheld}, // of a log line
}

// operations matches the kinds of the events whose cause ends with the operator's reason.
const operations = `(?:server-)?(?:un)?drained|preferred|transferred|member-\w+|declared-dead|token-\w+|confirmed|reconciled|restored|vips-\w+`

// addWhole withholds a text, but not its words.
func (s *secrets) addWhole(text string) {
	if s.values == nil {
		s.values = map[string]bool{}
	}
	if quoted := strconv.Quote(text); len(text) >= minSecret {
		s.values[text], s.values[quoted[1:len(quoted)-1]], s.replacer = true, true, nil
	}
}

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
		text = shape.pattern.ReplaceAllString(text, shape.with)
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
