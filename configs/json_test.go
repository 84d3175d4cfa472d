package configs

import (
	"fmt"
	"slices"
	"testing"

	"go.yaml.in/yaml/v4"
)

func TestJSONPositions(t *testing.T) {
	var got []string
	var walk func(*yaml.Node)
	walk = func(n *yaml.Node) {
		got = append(got, fmt.Sprintf("%d:%d %s", n.Line, n.Column, n.Value))
		for _, child := range n.Content {
			walk(child)
		}
	}
	walk(jsonNodes([]byte(" {\"ä\" : [1.50, null],\r\n\n\t\"ä\":\"\\/\\ud83e\"}")))

	want := []string{"1:2 ", "1:3 ä", "1:9 ", "1:10 1.50", "1:16 null", "3:2 ä", "3:6 /\ufffd"}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
