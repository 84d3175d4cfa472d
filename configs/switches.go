package configs

import (
	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// switchAt returns the value of n if that is a word for true or false.
func switchAt(n *yaml.Node) (on, ok bool) {
	on, ok = typed.Bool(trimmed(n))
	return on, ok && plain(n, yaml.ScalarNode)
}

// switched makes read take the words for false and true too. They stand for the YAML in off and on, where "" is the same as
// omitting the key.
func switched(read reader, off, on string) reader {
	return taking(booleans, func(f *file, path string, n *yaml.Node) {
		value, ok := switchAt(n)
		if !ok {
			read(f, path, n)
			return
		}
		var doc yaml.Node
		if text := map[bool]string{false: off, true: on}[value]; text != "" && yaml.Unmarshal([]byte(text), &doc) == nil {
			read(f, path, doc.Content[0])
		}
	})
}

// orOff makes read take the words for false as omitting the key. True is not enough, because the key has no default.
func orOff(read reader, example string) reader {
	return taking(among("off"), func(f *file, path string, n *yaml.Node) {
		if on, ok := switchAt(n); !ok {
			read(f, path, n)
		} else if on {
			f.failAt(n, path, "has no default to switch on; write a value such as "+example+", or off")
		}
	})
}
