package configs

import (
	"encoding/json"
	"maps"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// TableSchema returns a JSON Schema (draft 7) of a table file, or of one of several that are merged. It
// accepts all that ParseTables does. It knows keys and the forms of values, but no rules between them.
func TableSchema() []byte {
	w := schemaWriter{isTable: true}
	return w.write("ipvs-ha table")
}

// ConfigSchema is like TableSchema for the configuration of an agent.
func ConfigSchema() []byte {
	w := schemaWriter{}
	return w.write("ipvs-ha agent configuration")
}

// schema is a JSON Schema, or a part of one.
type schema map[string]any

type schemaWriter struct {
	isTable     bool
	definitions schema // of all keys, by path
}

func (w *schemaWriter) write(title string) []byte {
	w.definitions = schema{}
	s := w.mapping(topPlace(w.isTable))
	s["patternProperties"].(schema)["^[Xx]-"] = schema{"description": "Not read: a place for anchors."}
	maps.Copy(s, schema{"$schema": "http://json-schema.org/draft-07/schema#", "title": title, "definitions": w.definitions})
	text, _ := json.MarshalIndent(s, "", "  ") // it has only maps, lists, strings and numbers
	return append(text, '\n')
}

// value returns the schema of what p takes.
func (w *schemaWriter) value(p *place) schema {
	// One schema for lists, mappings and single values: with anyOf, editors report a mistake as the wrong type.
	s, types := schema{}, []string{}
	switch {
	case p.isMapping:
		s, types = w.mapping(p), append(types, "object")
	case p.entry != nil:
		s["additionalProperties"], types = w.value(p.entry), append(types, "object")
	}
	if p.item != nil {
		s["items"], types = w.value(p.item), append(types, "array")
	}
	single := []string{"string", "number", "boolean"}
	if len(p.forms) > 0 {
		values := schema{"anyOf": p.forms}
		if len(p.forms) == 1 {
			values = maps.Clone(p.forms[0])
		}
		if len(types) == 0 {
			return values
		}
		s["if"], s["then"] = schema{"type": single}, values
	}
	if p.single {
		types = append(types, single...)
	}
	s["type"] = types
	return s
}

// mapping returns the schema of a mapping with the keys of p, in any letter case.
func (w *schemaWriter) mapping(p *place) schema {
	properties, spellings := schema{}, schema{}
	var needs []schema
	for _, k := range p.keys {
		full := strings.ReplaceAll(k.path, "[]", "")
		var s schema
		if k.read == nil {
			s = w.mapping(k)
		} else {
			s = w.value(k)
		}
		if w.isTable && takesNone(full) {
			s = schema{"if": schema{"anyOf": among(noneWords(k.name)...)()}, "else": s}
		}
		s["description"] = k.describe()
		w.definitions[full] = s
		ref, pattern := schema{"$ref": "#/definitions/" + full}, "^"+anyCase(k.name)+"$"
		properties[k.name], spellings[pattern] = ref, ref
		if k.needed { // "required" alone knows only one spelling
			needs = append(needs, schema{
				"if":   schema{"propertyNames": schema{"not": schema{"pattern": pattern}}},
				"then": schema{"required": []string{k.name}},
			})
		}
	}
	s := schema{"type": "object", "properties": properties, "patternProperties": spellings, "additionalProperties": false}
	if needs != nil {
		s["allOf"] = needs
	}
	return s
}

var markdownLink = lazy.MustCompile(`\[([^\[\]]+)\]\([^()]+\)`)

// describe returns the meaning and the default of k as plain text.
func (k key) describe() string {
	text := markdownLink().ReplaceAllString(k.meaning, "$1")
	if k.standard != "" && k.standard != mandatory {
		text += " Default: " + k.standard + "."
	}
	return text
}
