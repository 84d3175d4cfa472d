package nodefiles

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// checksumMark begins the comment with the checksums.
const checksumMark = "# The next import tells its own values from yours by these checksums:"

var checksumLine = lazy.MustCompile(`(?m)^` + checksumMark + `.*\n?`)

// sharedLists are the lists to which both the import and the operator add entries. Any other list is one value.
var sharedLists = []string{"track", "vip.allow"}

// checksums stand for the values that an import has written. Without them, a script that keepalived.conf has lost could
// not be told from one that the operator has added.
type checksums []string

func checksumsIn(config string) checksums {
	return strings.Fields(strings.TrimPrefix(checksumLine().FindString(config), checksumMark))
}

// withChecksums returns an imported configuration, which must be valid, with the comment for its values.
func (n Node) withChecksums(config string) string {
	var sums checksums
	var add func(path string, value *yaml.Node)
	add = func(path string, value *yaml.Node) {
		switch {
		case n.decides(path):
		case value.Kind == yaml.MappingNode:
			for pair := range slices.Chunk(value.Content, 2) {
				add(strings.TrimPrefix(path+"."+strings.ToLower(pair[0].Value), "."), pair[1])
			}
		case slices.Contains(sharedLists, path):
			for _, entry := range value.Content {
				sums = append(sums, checksum(path, entry))
			}
		default:
			sums = append(sums, checksum(path, value))
		}
	}

	var doc yaml.Node
	if yaml.Unmarshal([]byte(withHooks(config)), &doc) == nil {
		add("", doc.Content[0])
	}
	return config + checksumMark + " " + strings.Join(sums, " ") + "\n"
}

// checksum does not depend on the layout of value.
func checksum(path string, value *yaml.Node) string {
	var decoded any
	_ = value.Decode(&decoded) // the agent's reader reports what cannot be decoded
	return fmt.Sprintf("%.4x", sha256.Sum256(fmt.Appendf(nil, "%s %#v", path, decoded)))
}

// choose returns the operator's value, unless the import has a new one. fresh and the result are nil for no value.
func (c checksums) choose(path string, old, fresh *yaml.Node) *yaml.Node {
	wasImported := func(value *yaml.Node) bool { return slices.Contains(c, checksum(path, value)) }
	if !wasImported(old) && (fresh == nil || wasImported(fresh)) {
		return old
	}
	return fresh
}

// entries is choose for each entry of a shared list.
func (c checksums) entries(path string, old, fresh []*yaml.Node) (merged []*yaml.Node) {
	changed := slices.DeleteFunc(slices.Clone(fresh), func(entry *yaml.Node) bool { return slices.ContainsFunc(old, equalTo(entry)) })
	for _, entry := range old {
		if slices.ContainsFunc(fresh, equalTo(entry)) {
			merged = append(merged, entry)
			continue
		}

		var successor *yaml.Node
		if i := slices.IndexFunc(changed, func(other *yaml.Node) bool { return sameObject(entry, other) }); i >= 0 {
			successor = changed[i]
			changed = slices.Delete(changed, i, i+1)
		}
		if chosen := c.choose(path, entry, successor); chosen != nil {
			merged = append(merged, chosen)
		}
	}
	return append(merged, changed...)
}

// sameObject reports whether an entry of track has the name or the object of an imported one, which begins with those.
func sameObject(entry, imported *yaml.Node) bool {
	if entry.Kind != yaml.MappingNode {
		return false
	}
	for pair := range slices.Chunk(imported.Content, 2) {
		if i := indexOf(entry, pair[0].Value); i >= 0 && sameValue(entry.Content[i+1], pair[1]) {
			return true
		}
		if pair[0].Value != "name" {
			break
		}
	}
	return false
}
