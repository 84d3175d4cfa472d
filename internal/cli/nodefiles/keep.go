package nodefiles

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

// keeping returns f, which holds n's configuration want, with the other keys and the comments of the existing file.
func (n Node) keeping(f File, want configs.Config) (File, error) {
	old := existingText(f.Path)
	if old == "" {
		return f, nil
	}
	has, mistake := configs.Parse([]byte(withHooks(old)), f.Path)

	m := merger{Node: n, imported: checksumsIn(old)}
	before, after, err := m.text(old, f.text)
	var merged configs.Config
	if err == nil {
		merged, err = configs.Parse([]byte(withHooks(after)), "the merged file")
	}
	if err == nil && !reflect.DeepEqual(m.decided(merged), m.decided(want)) {
		err = errors.New("a key that must change comes from an alias or a merge key")
	}
	if err != nil {
		return f, fmt.Errorf("nothing was written, because the keys of %s cannot be kept; correct the file, or move it away to start afresh:\n%w", f.Path, cmp.Or(mistake, err))
	}

	f.text, f.before = after, before
	f.means = func(string) bool { return mistake == nil && sameConfig(has, merged) }
	f.private = f.private && (n.Imported != nil || !reflect.DeepEqual(has.Track, merged.Track))
	return f, nil
}

// sameConfig reports whether two configurations mean the same.
func sameConfig(a, b configs.Config) bool {
	a.VIP.Initial = slices.SortedFunc(slices.Values(a.VIP.Initial), netip.Prefix.Compare)
	b.VIP.Initial = slices.SortedFunc(slices.Values(b.VIP.Initial), netip.Prefix.Compare)
	return reflect.DeepEqual(a, b)
}

// text returns old without and with the keys of fresh, in the same layout.
func (m merger) text(old, fresh string) (before, after string, err error) {
	var doc, from yaml.Node
	dec := yaml.NewDecoder(strings.NewReader(withHooks(checksumLine().ReplaceAllString(old, ""))))
	switch err := dec.Decode(&doc); {
	case errors.Is(err, io.EOF): // it has only comments
		return old, strings.TrimSuffix(old, "\n") + "\n" + fresh, nil
	case err != nil:
		return "", "", err
	case len(doc.Content) != 1 || doc.Content[0].Kind != yaml.MappingNode || !errors.Is(dec.Decode(new(yaml.Node)), io.EOF):
		return "", "", errors.New("the file is not one mapping of keys")
	}
	if err := yaml.Unmarshal([]byte(withHooks(checksumLine().ReplaceAllString(fresh, ""))), &from); err != nil {
		return "", "", err
	}

	hooksWait := !hooksKey().MatchString(old)
	doc.Content[0].Style = 0 // JSON would be one line
	if before, err = encodeConfig(&doc, hooksWait); err != nil {
		return "", "", err
	}
	m.mapping(doc.Content[0], from.Content[0], "")
	after, err = encodeConfig(&doc, hooksWait)
	return before, after + cmp.Or(checksumLine().FindString(fresh), checksumLine().FindString(old)), err
}

// encodeConfig returns the text of doc. Hooks that wait come last, as comments.
func encodeConfig(doc *yaml.Node, hooksWait bool) (string, error) {
	root := *doc.Content[0]
	at := indexOf(&root, "hooks")
	if at < 0 || !hooksWait {
		return encode(doc)
	}

	hooks, hooksErr := encode(&yaml.Node{Kind: yaml.MappingNode, Content: root.Content[at : at+2]})
	root.Content = slices.Concat(root.Content[:at], root.Content[at+2:])
	rest := *doc
	rest.Content = []*yaml.Node{&root}
	text, err := encode(&rest)
	return text + waiting(hooks), cmp.Or(hooksErr, err)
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
