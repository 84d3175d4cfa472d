package configs

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// IsConfig reports whether data is meant as the configuration of an agent rather than as a table: more of
// its top-level keys belong to a configuration. It need not be valid.
func IsConfig(data []byte) bool {
	config, table := names(new(Config).keys()), names(tableKeys(new(ipvs.Document)))
	lead := 0
	for _, name := range topKeys(data) {
		name = strings.ToLower(name)
		if slices.Contains(config, name) {
			lead++
		}
		if slices.Contains(table, name) {
			lead--
		}
	}
	return lead > 0
}

// likelyKey matches a key at the start of a line, or the one that every configuration has, also in braces.
var likelyKey = lazy.MustCompile(`(?mi)^["']?(\w+)["']?[ \t]*:|[{,\s]["']?(cluster)["']?\s*:`)

// topKeys returns the top-level keys of a file. If the file is large or its syntax is wrong, it guesses them.
func topKeys(data []byte) (keys []string) {
	const parsed = 1 << 20           // bytes; parsing a large table twice would take seconds
	text, _ := textfile.Decode(data) // parse reports the error
	f := &file{text: text}
	if f.survey(nil); len(f.text) <= parsed && len(f.errs) == 0 {
		f.readSyntax()
	}
	if len(f.errs) == 0 && f.root != nil {
		f.expand(nil)
	}
	if len(f.errs) == 0 && f.root != nil && f.root.Kind == yaml.MappingNode {
		for i := 0; i < len(f.root.Content); i += 2 {
			keys = append(keys, resolve(f.root.Content[i]).Value)
		}
		return keys
	}
	for _, match := range likelyKey().FindAllSubmatch(f.text[:min(len(f.text), parsed)], maxElements) {
		keys = append(keys, string(match[1])+string(match[2]))
	}
	return keys
}
