package configs

import (
	"fmt"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// expand resolves the merge keys, and refuses a file whose aliases make it larger than the limits. Its work
// depends on the file and the limits, not on what the aliases stand for.
func (f *file) expand(sum *tally) {
	x := expansion{file: f, limit: size{maxSettingValues, maxFile}, anchors: map[*yaml.Node]size{}}
	if f.isTable {
		x.limit = size{maxTableValues, ipvs.MaxDocument}
	}
	x.walk(f.root)
	if f.isTable {
		if sum.add(f.root); sum.excess() != "" {
			reason := sum.excess()
			if len(x.anchors) > 0 {
				reason += "; an alias counts as what it stands for"
			}
			f.failf("services", "%s", reason)
			return
		}
	}
	if x.tooLarge != nil {
		f.failAt(x.tooLarge, "", fmt.Sprintf("too large with its aliases expanded, the limit is %d keys and values, and %d MiB", x.limit.values, x.limit.bytes>>20))
	}
}

// add counts the services and destinations of a table.
func (t *tally) add(root *yaml.Node) {
	_, services := pair(root, "services")
	if services == nil || resolve(services).Kind != yaml.SequenceNode {
		return
	}
	counts := map[*yaml.Node]int{}
	for _, s := range resolve(services).Content {
		s = resolve(s)
		if _, known := counts[s]; !known {
			counts[s] = 0
			if _, destinations := pair(s, "destinations"); destinations != nil {
				counts[s] = len(resolve(destinations).Content)
			}
		}
		t.services++
		t.destinations += counts[s]
	}
}

type size struct{ values, bytes int }

type expansion struct {
	file       *file
	sum, limit size
	anchors    map[*yaml.Node]size // zero while the walk is within the node
	tooLarge   *yaml.Node          // where sum passed limit
}

func (x *expansion) walk(n *yaml.Node) {
	own, known := x.anchors[n.Alias]
	switch {
	case n.Kind != yaml.AliasNode || !known:
		own = size{1, len(n.Value)}
	case own == size{}:
		x.file.failAt(n, "", "the alias *"+n.Value+" is within its own anchor")
	}
	before := x.sum
	if x.sum = (size{before.values + own.values, before.bytes + own.bytes}); x.sum.values > x.limit.values || x.sum.bytes > x.limit.bytes {
		x.tooLarge = n
		return
	}
	if n.Anchor != "" {
		x.anchors[n] = size{}
	}
	for _, child := range n.Content {
		if x.walk(child); x.tooLarge != nil {
			return
		}
	}
	if n.Anchor != "" {
		x.anchors[n] = size{x.sum.values - before.values, x.sum.bytes - before.bytes}
	}
	if n.Kind == yaml.MappingNode && len(x.file.errs) == 0 {
		x.file.merge(n)
	}
}

// merge replaces each merge key of the mapping n with the keys that n lacks. Of several mappings, the first wins.
func (f *file) merge(n *yaml.Node) {
	var sources []*yaml.Node
	own := n.Content[:0]
	for i := 0; i < len(n.Content); i += 2 {
		switch key, value := n.Content[i], resolve(n.Content[i+1]); {
		case key.Tag != mergeTag:
			own = append(own, key, n.Content[i+1])
		case len(sources) > 0:
			f.failAt(key, "", "a second merge key; write one with a list, such as <<: [*a, *b]")
		case value.Kind == yaml.SequenceNode:
			sources = value.Content
		default:
			sources = []*yaml.Node{n.Content[i+1]}
		}
	}
	if n.Content = own; len(sources) == 0 {
		return
	}
	has := map[string]int{} // by key: 1 for n, and 2 and more for the sources
	for i := 0; i < len(own); i += 2 {
		has[resolve(own[i]).Value] = 1
	}
	for j, at := range sources {
		from := resolve(at)
		if !plain(from, yaml.MappingNode) {
			f.failAt(at, "", "want a mapping to merge, such as <<: *defaults, not "+kind(from))
			continue
		}
		for i := 0; i < len(from.Content); i += 2 {
			if name := resolve(from.Content[i]).Value; has[name] == 0 || has[name] == j+2 { // a duplicate stays one
				has[name] = j + 2
				n.Content = append(n.Content, from.Content[i], from.Content[i+1])
			}
		}
	}
}
