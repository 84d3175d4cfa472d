package nodefiles

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

// decided returns the keys that follow from the flags of setup, with their values in c.
func decided(c configs.Config) map[string]any {
	return map[string]any{
		"node": c.Node, "role": c.Role, "track": c.Track, "cluster.name": c.Cluster.Name, "cluster.address": c.Cluster.Address,
		"cluster.join": c.Cluster.Join, "cluster.expect": c.Cluster.Expect, "cluster.pair": c.Cluster.Pair, "cluster.changes_alone": c.Cluster.ChangesAlone,
		"cluster.secret_file": c.Cluster.SecretFile, "sync.interface": c.Sync.Interface, "vip.interface": c.VIP.Interface,
		"vip.initial": slices.SortedFunc(slices.Values(c.VIP.Initial), netip.Prefix.Compare),
	}
}

// sections are the mappings that have some of those keys.
var sections = []string{"cluster", "sync", "vip"}

func isDecided(key string) bool {
	_, found := decided(configs.Config{})[key]
	return found
}

// keeping returns f, which holds the configuration want, with the other keys and the comments of the existing file.
func (f File) keeping(want configs.Config) (File, error) {
	var info unix.Stat_t
	if err := unix.Stat(f.Path, &info); errors.Is(err, fs.ErrNotExist) || err == nil && info.Mode&unix.S_IFMT != unix.S_IFREG {
		return f, nil // Compare refuses what is no regular file
	}
	old, err := os.ReadFile(f.Path)
	if err != nil {
		return f, asRoot(err)
	}
	has, mistake := configs.Parse(old, f.Path)
	if mistake == nil && reflect.DeepEqual(decided(has), decided(want)) {
		return File{Path: f.Path, text: string(old), mode: f.mode}, nil
	}
	before, after, err := mergeText([]byte(textOf(string(old))), f.text)
	if err == nil {
		has, err = configs.Parse([]byte(after), "the merged file")
	}
	if err == nil && !reflect.DeepEqual(decided(has), decided(want)) {
		err = errors.New("a key that setup must change comes from an alias or a merge key")
	}
	if err != nil {
		return f, fmt.Errorf("nothing was written, because the keys of %s cannot be kept; edit it, or leave out --keep:\n%w", f.Path, cmp.Or(mistake, err))
	}
	return File{Path: f.Path, text: after, mode: f.mode, kept: &original{before, info}}, nil
}

// original is a file whose keys are kept. They may be secret, so no difference shows them for their layout, and the
// file's permissions stay.
type original struct {
	text string // in the layout of the new text
	info unix.Stat_t
}

// mergeText returns old without and with the keys of fresh, in the same layout.
func mergeText(old []byte, fresh string) (before, after string, err error) {
	var doc, from yaml.Node
	dec := yaml.NewDecoder(bytes.NewReader(old))
	switch err := dec.Decode(&doc); {
	case errors.Is(err, io.EOF):
		return string(old), fresh, nil
	case err != nil:
		return "", "", err
	case len(doc.Content) != 1 || doc.Content[0].Kind != yaml.MappingNode || !errors.Is(dec.Decode(new(yaml.Node)), io.EOF):
		return "", "", errors.New("the file is not one mapping of keys")
	}
	if err := yaml.Unmarshal([]byte(fresh), &from); err != nil {
		return "", "", err
	}
	doc.Content[0].Style = 0 // JSON would be one line
	if before, err = encode(&doc); err != nil {
		return "", "", err
	}
	merge(doc.Content[0], from.Content[0], "")
	after, err = encode(&doc)
	return before, after, err
}

// merge moves the keys of the mapping from into the mapping to, and removes the other decided keys there.
func merge(to, from *yaml.Node, prefix string) {
	var content []*yaml.Node
	for pair := range slices.Chunk(to.Content, 2) {
		key := strings.ToLower(pair[0].Value)
		path, value, fresh := prefix+key, pair[1], take(from, key)
		switch isSection := slices.Contains(sections, path); {
		case isSection && value.Kind == yaml.AliasNode: // replacing it would lose its other keys
		case isSection && value.Kind == yaml.MappingNode:
			if merge(value, cmp.Or(fresh, new(yaml.Node)), path+"."); len(value.Content) == 0 {
				continue
			}
		case fresh == nil && isDecided(path):
			continue
		case fresh != nil && !sameValue(value, fresh):
			fresh.LineComment, value = value.LineComment, fresh
		}
		content = append(content, pair[0], value)
	}
	for _, n := range from.Content {
		n.HeadComment = ""
	}
	to.Content = append(content, from.Content...)
}

// take removes a key from a mapping, and returns its value or nil.
func take(mapping *yaml.Node, key string) *yaml.Node {
	for i := 0; i < len(mapping.Content); i += 2 {
		if value := mapping.Content[i+1]; mapping.Content[i].Value == key {
			mapping.Content = slices.Delete(mapping.Content, i, i+2)
			return value
		}
	}
	return nil
}

func sameValue(a, b *yaml.Node) bool {
	var x, y any
	return a.Decode(&x) == nil && b.Decode(&y) == nil && reflect.DeepEqual(x, y)
}

func encode(doc *yaml.Node) (string, error) {
	untagMerges(doc)
	var b strings.Builder
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	err := errors.Join(enc.Encode(doc), enc.Close())
	return b.String(), err
}

// untagMerges keeps the encoder from writing "!!merge <<": the agent refuses tags.
func untagMerges(n *yaml.Node) {
	if n.Tag == "!!merge" {
		n.Tag = ""
	}
	for _, child := range n.Content {
		untagMerges(child)
	}
}
