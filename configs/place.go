package configs

import (
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A place is where a value can stand in a file: at a key, in a list, or under a name that the operator chooses.
// The schemas, the bug report and the errors all learn the keys from these.
type place struct {
	// The items and entries of a key have its secrecy, but no name.
	key
	// path is like checks.NAME.http.status[].
	path string
	// needed means that the mapping around the place must have this key.
	needed bool

	// A place may take several of these: a single value, a mapping with fixed or chosen keys, and a list.
	single    bool
	forms     []schema
	isMapping bool
	keys      []*place
	entry     *place
	item      *place
}

// A probe is a value that a reader gets in order to show what it takes. The basic readers note that here when
// the value reaches them. So the places come from the readers themselves, however these are combined.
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

// explored is filled at its first use, because a valid file does not need it.
var explored struct {
	sync.Once
	config, table *place
}

// topPlace returns the place of a whole table, or of a whole configuration. The caller must not modify it.
func topPlace(isTable bool) *place {
	explored.Do(func() {
		explored.config = &place{isMapping: true, keys: placesOf("", new(Config).keys(), "")}
		explored.table = &place{isMapping: true, keys: placesOf("", tableKeys(new(ipvs.Document)), "")}
	})

	if isTable {
		return explored.table
	}
	return explored.config
}

// placesOf returns the places of the keys of the mapping at path, in the order of their rows.
func placesOf(path string, keys []key, required string) (places []*place) {
	for _, name := range names(keys) {
		row := key{name: name}
		if i := slices.IndexFunc(keys, func(k key) bool { return k.name == name }); i >= 0 {
			row = keys[i]
		}

		p := &place{key: row, path: joinPath(path, name)}
		inner := below(name, keys)
		if len(inner) > 0 {
			p.isMapping = true
			p.keys = placesOf(p.path, inner, "")
		} else {
			p.explore()
		}

		p.needed = name == required || isMandatory(row) || slices.ContainsFunc(inner, isMandatory)
		places = append(places, p)
	}
	return places
}

func isMandatory(k key) bool { return k.standard == mandatory }

// explore finds out what the reader of p takes.
func (p *place) explore() {
	try := func(kind yaml.Kind, content ...*yaml.Node) *probe {
		tried := &probe{node: &yaml.Node{Kind: kind, Content: content}}
		p.read(&file{probe: tried}, p.path, tried.node)
		return tried
	}
	inside := func(path string, read reader) *place {
		inner := &place{key: key{read: read, secrecy: p.secrecy}, path: path}
		inner.explore()
		return inner
	}

	value := try(yaml.ScalarNode)
	p.single = value.single || len(value.forms) > 0
	p.forms = value.forms

	switch mapping := try(yaml.MappingNode); {
	case mapping.isMapping:
		p.isMapping = true
		p.keys = placesOf(p.path, mapping.keys, mapping.required)
	case mapping.entry != nil:
		p.entry = inside(p.path+".NAME", mapping.entry("name"))
	}

	if try(yaml.SequenceNode, &yaml.Node{Kind: yaml.ScalarNode}).list {
		p.item = inside(p.path+"[]", func(f *file, path string, n *yaml.Node) {
			p.read(f, path, &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{n}})
		})
	}
}

// at returns the place of the key with that name in the mapping at p, or nil.
func (p *place) at(name string) *place {
	for _, inner := range p.keys {
		if strings.EqualFold(inner.name, name) {
			return inner
		}
	}

	// A file may have cluster.port in place of a mapping with that key.
	if section, rest, isDotted := strings.Cut(name, "."); isDotted && p.entry == nil {
		if inner := p.at(section); inner != nil && inner.read == nil {
			return inner.at(rest)
		}
	}
	return p.entry
}

// allKeys returns the places of all keys inside p, at any depth, in the order of their rows.
func (p *place) allKeys() (all []*place) {
	if p == nil {
		return nil
	}

	for _, inner := range p.keys {
		all = append(all, inner)
		all = append(all, inner.allKeys()...)
	}
	return slices.Concat(all, p.entry.allKeys(), p.item.allKeys())
}

// keysOfBothFiles returns the places of all keys.
func keysOfBothFiles() []*place {
	return append(topPlace(false).allKeys(), topPlace(true).allKeys()...)
}
