package configs

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// jsonNodes returns the nodes of text, which must be valid JSON in UTF-8. The YAML parser refuses some
// JSON, such as \/ and surrogate pairs, and encoding/json gives no positions.
func jsonNodes(text []byte) *yaml.Node {
	top := &yaml.Node{}
	open := []*yaml.Node{top}
	line, column := 1, 1
	for len(text) > 0 {
		size, parent := 1, open[len(open)-1]
		var n *yaml.Node
		switch text[0] {
		case '\n':
			line, column = line+1, 0
		case ' ', '\t', '\r', ',', ':':
		case '}', ']':
			open = open[:len(open)-1]
		case '{':
			n = &yaml.Node{Kind: yaml.MappingNode}
			open = append(open, n)
		case '[':
			n = &yaml.Node{Kind: yaml.SequenceNode}
			open = append(open, n)
		case '"':
			size = quotedLength(text)
			n = &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Tag: "!!str", Value: string(text[1 : size-1])}
			if bytes.IndexByte(text[:size], '\\') >= 0 {
				_ = json.Unmarshal(text[:size], &n.Value) // it is valid
			}
		default:
			if size = bytes.IndexAny(text, ",]} \t\r\n"); size < 0 {
				size = len(text)
			}
			if n = (&yaml.Node{Kind: yaml.ScalarNode, Value: string(text[:size])}); n.Value == "null" {
				n.Tag = nullTag
			}
		}
		if n != nil {
			n.Line, n.Column = line, column
			parent.Content = append(parent.Content, n)
		}
		column, text = column+utf8.RuneCount(text[:size]), text[size:]
	}
	return top.Content[0]
}

// quotedLength returns the length of the quoted string with which text begins, or of the line if the
// string does not end there.
func quotedLength(text []byte) int {
	for i := 1; i < len(text); i++ {
		switch {
		case text[i] == '\n':
			return i
		case text[i] == text[0]:
			return i + 1
		case text[i] == '\\' && text[0] == '"':
			i++
		}
	}
	return len(text)
}
