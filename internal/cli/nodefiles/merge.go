package nodefiles

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

// A merger puts the keys of a Node into an existing configuration.
type merger struct {
	Node
	imported checksums // of what the last import wrote there
}

// decided returns the keys that follow from n's fields alone, with their values in c.
func (n Node) decided(c configs.Config) map[string]any {
	keys := map[string]any{
		"node": c.Node, "role": c.Role, "cluster.name": c.Cluster.Name, "cluster.address": c.Cluster.Address, "cluster.join": c.Cluster.Join,
		"cluster.expect": c.Cluster.Expect, "cluster.pair": c.Cluster.Pair, "cluster.secret_file": c.Cluster.SecretFile,
	}
	if n.Imported == nil {
		keys["cluster.changes_alone"] = c.Cluster.ChangesAlone
		keys["sync.interface"] = c.Sync.Interface
		keys["vip.interface"] = c.VIP.Interface
		keys["vip.initial"] = slices.SortedFunc(slices.Values(c.VIP.Initial), netip.Prefix.Compare)
	}
	return keys
}

func (n Node) decides(key string) bool {
	_, found := n.decided(configs.Config{})[key]
	return found
}

// sections are the mappings that have some of those keys.
var sections = []string{"cluster", "sync", "vip"}

// mapping moves the keys of the mapping from into the mapping to.
func (m merger) mapping(to, from *yaml.Node, prefix string) {
	var content []*yaml.Node
	for pair := range slices.Chunk(to.Content, 2) {
		path := prefix + strings.ToLower(pair[0].Value)
		old, fresh := pair[1], take(from, pair[0].Value)
		value := m.value(path, old, fresh)
		if value == nil {
			continue
		}
		if value != old {
			value.LineComment = cmp.Or(old.LineComment, value.LineComment)
		}
		content = append(content, pair[0], value)
	}

	for _, n := range from.Content {
		n.HeadComment = ""
	}
	to.Content = append(content, from.Content...)
}

// value returns the value of an existing key, or nil to remove the key. fresh is nil if the node does not have it.
func (m merger) value(path string, old, fresh *yaml.Node) *yaml.Node {
	isSection, isImport := slices.Contains(sections, path), m.Imported != nil
	bothAre := func(kind yaml.Kind) bool {
		return old.Kind == kind && len(old.Content) > 0 && (fresh == nil || fresh.Kind == kind)
	}

	switch {
	case isSection && old.Kind == yaml.AliasNode: // replacing it would lose its other keys
		return old
	case bothAre(yaml.MappingNode) && (isSection || isImport):
		m.mapping(old, cmp.Or(fresh, new(yaml.Node)), path+".")
		return unlessEmpty(old)
	case fresh != nil && sameValue(old, fresh):
		return old
	case m.decides(path), path == "track" && m.NoTrack:
		return fresh
	case isImport && bothAre(yaml.SequenceNode) && slices.Contains(sharedLists, path):
		old.Content = m.imported.entries(path, old.Content, cmp.Or(fresh, new(yaml.Node)).Content)
		return unlessEmpty(old)
	case isImport:
		return m.imported.choose(path, old, fresh)
	case path == "track" && fresh != nil && bothAre(yaml.SequenceNode):
		old.Content = trackEntries(old.Content, fresh.Content)
		return old
	}
	return cmp.Or(fresh, old)
}

// trackEntries returns the entries of track after flags have named some. Whoever repeats the flags to correct another
// one, or names other programs, does not mean the entries that were added by hand.
func trackEntries(old, named []*yaml.Node) []*yaml.Node {
	isProgram := func(entry *yaml.Node) bool {
		text, err := yaml.Marshal(entry)
		return err == nil && programOf(string(text)) != ""
	}
	lacks := func(list []*yaml.Node) func(*yaml.Node) bool {
		return func(entry *yaml.Node) bool { return !slices.ContainsFunc(list, equalTo(entry)) }
	}
	added := slices.DeleteFunc(slices.Clone(named), func(entry *yaml.Node) bool { return !lacks(old)(entry) })
	namesPrograms := slices.ContainsFunc(named, isProgram) && slices.ContainsFunc(old, isProgram)
	addsOthers := slices.ContainsFunc(added, func(entry *yaml.Node) bool { return !isProgram(entry) })

	switch {
	case namesPrograms && !addsOthers:
		isDropped := func(entry *yaml.Node) bool { return isProgram(entry) && lacks(named)(entry) }
		return append(slices.DeleteFunc(old, isDropped), added...)
	case len(added) == 0:
		return old
	}
	return named
}

func unlessEmpty(n *yaml.Node) *yaml.Node {
	if len(n.Content) == 0 {
		return nil
	}
	return n
}

// indexOf returns the index of a key in the content of a mapping, or -1.
func indexOf(mapping *yaml.Node, key string) int {
	for i := 0; i < len(mapping.Content); i += 2 {
		if strings.EqualFold(mapping.Content[i].Value, key) {
			return i
		}
	}
	return -1
}

// take removes a key from a mapping, and returns its value or nil.
func take(mapping *yaml.Node, key string) *yaml.Node {
	i := indexOf(mapping, key)
	if i < 0 {
		return nil
	}
	value := mapping.Content[i+1]
	mapping.Content = slices.Delete(mapping.Content, i, i+2)
	return value
}

func sameValue(a, b *yaml.Node) bool {
	var x, y any
	return a.Decode(&x) == nil && b.Decode(&y) == nil && reflect.DeepEqual(x, y)
}

func equalTo(a *yaml.Node) func(*yaml.Node) bool {
	return func(b *yaml.Node) bool { return sameValue(a, b) }
}
