package nodefiles

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/nodeaddr"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

var shortEntry = lazy.MustCompile(`^([a-z]+)[=:](\S+)$`)

// SetTrack sets the entries of "track". Each text is KEY=VALUE, or YAML for an entry or a list of entries.
//
// The same texts are given to all nodes, so the address of any node in a tcp or http check stands for
// this node. Otherwise all directors would check the first one.
func (n *Node) SetTrack(texts []string) error {
	for i, text := range texts {
		source := text
		if m := shortEntry().FindStringSubmatch(text); m != nil && m[1] == "exec" {
			source = fmt.Sprintf("exec: [%q]", m[2])
		} else if m != nil {
			source = fmt.Sprintf("%s: %q", m[1], m[2])
		}
		var doc yaml.Node
		decoder := yaml.NewDecoder(strings.NewReader(source))
		isWhole := decoder.Decode(&doc) == nil && errors.Is(decoder.Decode(new(yaml.Node)), io.EOF)
		// The error does not quote the text, which may have a password.
		wrong := fmt.Errorf("value %d is not an entry of track; write it like process=haproxy or '{process: haproxy, fall: 3}'", i+1)
		if !isWhole || len(doc.Content) == 0 {
			return wrong
		}
		entries := doc.Content
		if entries[0].Kind == yaml.SequenceNode {
			entries = entries[0].Content
		}
		for _, entry := range entries {
			if entry.Kind != yaml.MappingNode {
				return wrong
			}
			n.localize(entry)
			completeUnit(entry)
			entry.Style = yaml.FlowStyle
			line, err := yaml.Marshal(entry)
			if err != nil {
				return wrong
			}
			n.Track = append(n.Track, strings.TrimSpace(string(line)))
		}
	}
	return nil
}

// completeUnit writes the full name of a unit. The reader of the configuration reports a wrong one.
func completeUnit(entry *yaml.Node) {
	for i := 0; i < len(entry.Content); i += 2 {
		key, value := entry.Content[i].Value, entry.Content[i+1]
		if key != "unit" || value.Tag != "!!str" {
			continue
		}
		if unit, err := typed.Unit(value.Value); err == nil {
			value.Value = unit
		}
	}
}

func (n *Node) localize(entry *yaml.Node) {
	for i := 0; i < len(entry.Content); i += 2 {
		key, value := entry.Content[i].Value, entry.Content[i+1]
		if key != "tcp" && key != "http" {
			continue
		}
		for _, node := range n.Join {
			own := n.Address.String()
			if n.Address.Is6() && nodeaddr.IsName(node) {
				own = "[" + own + "]"
			}
			host := regexp.MustCompile(`^((?:https?://)?\[?)` + regexp.QuoteMeta(node) + `(\]|:\d+(?:$|[/?])|[/?]|$)`)
			value.Value = host.ReplaceAllString(value.Value, "${1}"+own+"${2}")
		}
	}
}
