package configs

import (
	"encoding/json"
	"maps"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TableSchema returns a JSON Schema (draft 7) of a table file, or of one of several that are merged. It
// accepts all that ParseTables does. It knows keys and the forms of values, but no rules between them.
func TableSchema() []byte {
	w := schemaWriter{isTable: true, meanings: tableMeanings}
	return w.write("ipvs-ha table", tableKeys(new(ipvs.Document)))
}

// ConfigSchema is like TableSchema for the configuration of an agent.
func ConfigSchema() []byte {
	w := schemaWriter{meanings: configMeanings}
	return w.write("ipvs-ha agent configuration", new(Config).keys())
}

// schema is a JSON Schema, or a part of one.
type schema map[string]any

// A probe is a value that a reader gets in order to show what it takes. The basic readers note that here when
// the value reaches them. So the schemas come from the readers themselves, however these are combined.
type probe struct {
	node *yaml.Node

	single    bool                     // a single value
	forms     []schema                 // of that value; empty: any
	list      bool                     // a list
	isMapping bool                     // a mapping with fixed keys
	keys      []key                    // those keys
	required  string                   // one of them
	entry     func(name string) reader // a mapping with any keys
}

// probes reports whether n is a probe.
func (f *file) probes(n *yaml.Node) bool { return f.probe != nil && f.probe.node == n }

type schemaWriter struct {
	isTable     bool
	meanings    map[string]string
	definitions schema // of all keys, by path
}

func (w *schemaWriter) write(title string, keys []key) []byte {
	w.definitions = schema{}
	s := w.mapping("", keys, "")
	s["patternProperties"].(schema)["^[Xx]-"] = schema{"description": "Not read: a place for anchors."}
	maps.Copy(s, schema{"$schema": "http://json-schema.org/draft-07/schema#", "title": title, "definitions": w.definitions})
	text, _ := json.MarshalIndent(s, "", "  ") // it has only maps, lists, strings and numbers
	return append(text, '\n')
}

// value returns the schema of what read takes at path.
func (w *schemaWriter) value(path string, read reader) schema {
	try := func(kind yaml.Kind, content ...*yaml.Node) *probe {
		p := &probe{node: &yaml.Node{Kind: kind, Content: content}}
		read(&file{isTable: w.isTable, probe: p}, path, p.node)
		return p
	}
	// One schema for lists, mappings and single values: with anyOf, editors report a mistake as the wrong type.
	s, types := schema{}, []string{}
	switch p := try(yaml.MappingNode); {
	case p.isMapping:
		s, types = w.mapping(path, p.keys, p.required), append(types, "object")
	case p.entry != nil:
		s["additionalProperties"], types = w.value(joinPath(path, "NAME"), p.entry("name")), append(types, "object")
	}
	if try(yaml.SequenceNode, &yaml.Node{Kind: yaml.ScalarNode}).list {
		element := func(f *file, path string, n *yaml.Node) {
			read(f, path, &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{n}})
		}
		s["items"], types = w.value(path, element), append(types, "array")
	}
	p, single := try(yaml.ScalarNode), []string{"string", "number", "boolean"}
	if len(p.forms) > 0 {
		values := schema{"anyOf": p.forms}
		if len(p.forms) == 1 {
			values = p.forms[0]
		}
		if len(types) == 0 {
			return values
		}
		s["if"], s["then"] = schema{"type": single}, values
	}
	if p.single || len(p.forms) > 0 {
		types = append(types, single...)
	}
	s["type"] = types
	return s
}

// mapping returns the schema of a mapping with the given keys, in any letter case.
func (w *schemaWriter) mapping(path string, keys []key, required string) schema {
	properties, spellings := schema{}, schema{}
	var needs []schema
	for _, name := range names(keys) {
		full, inner := joinPath(path, name), below(name, keys)
		own, needed := key{name: name}, name == required
		for _, k := range keys {
			if k.name == name {
				own = k
			}
			if k.meaning != "" && k.standard == "" && strings.HasPrefix(k.name+".", name+".") {
				needed = true
			}
		}
		var s schema
		if len(inner) > 0 {
			s = w.mapping(full, inner, "")
		} else {
			s = w.value(full, own.read)
		}
		if w.isTable && takesNone(full) {
			s = schema{"if": schema{"anyOf": among(noneWords(name)...)()}, "else": s}
		}
		s["description"] = w.describe(full, own)
		w.definitions[full] = s
		ref, pattern := schema{"$ref": "#/definitions/" + full}, "^"+anyCase(name)+"$"
		properties[name], spellings[pattern] = ref, ref
		if needed { // "required" alone knows only one spelling
			needs = append(needs, schema{
				"if":   schema{"propertyNames": schema{"not": schema{"pattern": pattern}}},
				"then": schema{"required": []string{name}},
			})
		}
	}
	s := schema{"type": "object", "properties": properties, "patternProperties": spellings, "additionalProperties": false}
	if needs != nil {
		s["allOf"] = needs
	}
	return s
}

var markdownLink = regexp.MustCompile(`\[([^\[\]]+)\]\([^()]+\)`)

// describe returns the meaning of k, or else the entry of w.meanings for the longest end of path.
func (w *schemaWriter) describe(path string, k key) string {
	if k.meaning != "" {
		text := markdownLink.ReplaceAllString(k.meaning, "$1")
		if k.standard != "" {
			text += " Default: " + k.standard + "."
		}
		return text
	}
	for path != "" && w.meanings[path] == "" {
		_, path, _ = strings.Cut(path, ".")
	}
	return w.meanings[path]
}
