package nodefiles

import (
	"net/netip"
	"os"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Former has the values of an existing configuration that are the defaults of the flags.
type Former struct {
	Node    string
	Role    string
	Cluster struct {
		Name         string
		Address      netip.Addr
		Join         []string
		Expect       int
		Pair         bool
		ChangesAlone string `yaml:"changes_alone"`
		SecretFile   string `yaml:"secret_file"`
	}
	Sync struct{ Interface, Reader string }
	VIP  struct {
		Interface string
		Initial   []string
	}
	Track []yaml.Node
}

// Entries returns the entries of track, as in Node.Track.
func (f Former) Entries() (entries []string) {
	for _, entry := range f.Track {
		entry.Style = yaml.FlowStyle
		entry.HeadComment, entry.LineComment, entry.FootComment = "", "", ""
		line, _ := yaml.Marshal(&entry) // it has been YAML
		entries = append(entries, strings.TrimSpace(string(line)))
	}
	return entries
}

// ReadFormer returns what it can read of a file, which may be missing or incomplete, or have a mistake that the
// flags correct. Node.Files reports any other mistake.
func ReadFormer(file string) (f Former) {
	var doc yaml.Node
	if yaml.Unmarshal([]byte(existingText(file)), &doc) == nil {
		lowerKeys(&doc)
		_ = doc.Decode(&f)
	}
	return f
}

// existingText returns the text of a regular file, or "". Compare reports why there is none.
func existingText(file string) string {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	data, _ := os.ReadFile(file)
	return textOf(string(data))
}

// lowerKeys is needed because the agent accepts keys in any case.
func lowerKeys(n *yaml.Node) {
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 {
			child.Value = strings.ToLower(child.Value)
		}
		lowerKeys(child)
	}
}
