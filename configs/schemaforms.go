package configs

import (
	"encoding"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// forms returns the schemas of some single values. It is a function, because reading a file must not pay for them.
type forms func() []schema

// taking returns read, and tells the schemas which single values it takes. A reader that calls others takes
// their values too.
func taking(values forms, read reader) reader {
	return func(f *file, path string, n *yaml.Node) {
		if f.probes(n) {
			f.probe.forms = append(f.probe.forms, values()...)
		}
		read(f, path, n)
	}
}

// among is words in any letter case. Editors offer those in the enum.
func among[T ~string](words ...T) forms {
	return func() []schema {
		all := []schema{{"enum": words}, {"type": "string", "pattern": "^" + either(words...) + "$"}}
		if slices.Contains(words, "off") { // programs that write YAML 1.1 turn off into false
			all = append(all, schema{"const": false}, schema{"type": "string", "pattern": "^" + either("no", "false") + "$"})
		}
		return all
	}
}

// matching is the strings that match pattern. Editors show want instead of the pattern.
func matching(pattern, want string) forms {
	return func() []schema {
		return []schema{{"type": "string", "pattern": "^(" + pattern + ")$", "patternErrorMessage": "Want " + want + "."}}
	}
}

// between is a whole number, with or without quotes.
func between(low, high int64) forms {
	return func() []schema {
		all := matching(`-?[0-9]+(\.0)?`, "a whole number")()
		maps.Copy(all[0], schema{"type": []string{"integer", "string"}, "minimum": low, "maximum": high})
		return all
	}
}

func booleans() []schema {
	all := matching(either("true", "yes", "on", "false", "no", "off"), "true or false")()
	all[0]["type"] = []string{"boolean", "string"}
	return all
}

// durations is what typed.Duration reads. Without a unit, that is only 0.
func durations() []schema {
	return append(matching(`[+-]?(0|([0-9.]+ *`+either(typed.Units()...)+` *)+)`, "a duration such as 10s or 5m")(), schema{"const": 0})
}

// sources is what typed.SNAT reads.
func sources() []schema {
	return slices.Concat(among("auto", "off", "none")(), booleans(), matching(`[0-9A-Fa-f "\[]*[.:][0-9A-Fa-f.:, "\[\]/–-]+`, "auto, off or a list of VIPs")())
}

// formsOf is what typed.Unmarshal reads into to. For a type that it does not know, that is any value.
func formsOf(to encoding.TextUnmarshaler) forms {
	return func() []schema {
		switch to.(type) {
		case *ipvs.Duration:
			return durations()
		case *ipvs.Seconds:
			return slices.Concat(durations(), between(0, 1<<32-1)())
		case *ipvs.FailOpen:
			return slices.Concat(among("never")(), matching(`[0-9]+%`, "never, or a percentage")())
		case *ipvs.ServiceKey:
			return matching(`[A-Za-z0-9+-]+://.+`, "a service such as tcp://10.9.0.100:80")()
		case *ipvs.Checksum:
			return append(among(typed.Words(to)...)(), booleans()...)
		}
		if words := typed.Words(to); words != nil {
			return among(words...)()
		}
		return nil
	}
}

func schedulers() []schema { return among(ipvs.Schedulers()...)() }
func flagNames() []schema  { return among(typed.Flags()...)() }

// either returns a pattern for one of the words, in any letter case.
func either[T ~string](words ...T) string {
	return "(" + shorten.Join(words, "|", func(w T) string { return anyCase(string(w)) }) + ")"
}

// anyCase returns a pattern for word in any letter case. The patterns of JSON Schema have no flag for that.
func anyCase(word string) string {
	var b strings.Builder
	for _, r := range word {
		if r < unicode.MaxASCII && unicode.IsLetter(r) {
			b.WriteString("[" + string(unicode.ToUpper(r)) + string(unicode.ToLower(r)) + "]")
		} else {
			b.WriteString(regexp.QuoteMeta(string(r)))
		}
	}
	return b.String()
}
