package configs

import (
	"bytes"
	"encoding/json/jsontext"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// jsonNodes returns the nodes of text, which must be valid JSON in UTF-8. The YAML parser refuses some
// JSON, such as \/ and surrogate pairs.
func jsonNodes(text []byte) *yaml.Node {
	// The options accept what json.Valid does. A repeated key is reported later, with its path.
	decoder := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	top := &yaml.Node{}
	open := []*yaml.Node{top}
	at := cursor{line: 1, column: 1}

	for {
		// The decoder knows only where the previous token ends.
		rest := bytes.TrimLeft(text[decoder.InputOffset():], " \t\r\n,:")
		token, err := decoder.ReadToken()
		if err != nil { // the end, because text is valid
			return top.Content[0]
		}

		parent := open[len(open)-1]
		var n *yaml.Node
		switch token.Kind() {
		case jsontext.KindEndObject, jsontext.KindEndArray:
			open = open[:len(open)-1]
			continue
		case jsontext.KindBeginObject:
			n = &yaml.Node{Kind: yaml.MappingNode}
			open = append(open, n)
		case jsontext.KindBeginArray:
			n = &yaml.Node{Kind: yaml.SequenceNode}
			open = append(open, n)
		case jsontext.KindString:
			n = &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Tag: "!!str", Value: token.String()}
		case jsontext.KindNull:
			n = &yaml.Node{Kind: yaml.ScalarNode, Tag: nullTag, Value: token.String()}
		default:
			n = &yaml.Node{Kind: yaml.ScalarNode, Value: token.String()}
		}

		at.advance(text, len(text)-len(rest))
		n.Line, n.Column = at.line, at.column
		parent.Content = append(parent.Content, n)
	}
}

// A cursor turns growing offsets in a text into lines and columns, and reads each byte only on its way past it.
type cursor struct{ offset, line, column int }

func (c *cursor) advance(text []byte, offset int) {
	passed := text[c.offset:offset]
	if last := bytes.LastIndexByte(passed, '\n'); last >= 0 {
		c.line += bytes.Count(passed, []byte("\n"))
		c.column = 1
		passed = passed[last+1:]
	}
	c.column += utf8.RuneCount(passed)
	c.offset = offset
}
