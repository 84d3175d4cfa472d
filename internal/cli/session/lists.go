package session

import (
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"
)

// The annotations of list flags whose type does not tell how they take their entries.
const (
	inOneValue = "entries in one value"
	mayBeYAML  = "entries may be YAML"
)

// MarkCommaList marks flags whose one value is a list with commas.
func MarkCommaList(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		mark(flags.Lookup(name), inOneValue)
	}
}

// MarkYAMLList marks a flag that may be repeated, and whose value may be YAML that spans lines.
func MarkYAMLList(flags *pflag.FlagSet, name string) { mark(flags.Lookup(name), mayBeYAML) }

func mark(f *pflag.Flag, annotation string) {
	if f.Annotations == nil {
		f.Annotations = map[string][]string{}
	}
	f.Annotations[annotation] = nil
}

// ListValue makes a list flag take one entry a line, as from "$(cat FILE)". A value without a line end passes unchanged.
type ListValue struct {
	pflag.Value
	// Accumulates means that a repeated flag keeps all its values.
	Accumulates bool
	yaml        bool
}

// TakeLines gives all list flags of c and its subcommands a ListValue.
func TakeLines(c *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags()} {
		flags.VisitAll(takeLines)
	}
	for _, sub := range c.Commands() {
		TakeLines(sub)
	}
}

func takeLines(f *pflag.Flag) {
	_, isOneValue := f.Annotations[inOneValue]
	_, isYAML := f.Annotations[mayBeYAML]
	switch f.Value.(type) {
	case pflag.SliceValue, *scopeValue, *FileList:
		f.Value = ListValue{Value: f.Value, Accumulates: true, yaml: isYAML}
		if f.DefValue == "[]" { // the help omits an empty default only for the types of pflag
			f.DefValue = ""
		}
	default:
		if isOneValue {
			f.Value = ListValue{Value: f.Value}
		}
	}
}

func (l ListValue) Set(text string) error {
	if !strings.ContainsAny(text, "\r\n") || l.yaml && isOneCollection(text) {
		return l.Value.Set(text)
	}

	var lines []string
	text = strings.TrimPrefix(text, "\ufeff") // a byte order mark
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\r' || r == '\n' }) {
		if line = strings.Trim(line, ", \t"); line != "" {
			lines = append(lines, line)
		}
	}

	switch {
	case len(lines) == 0: // not passed on as an empty value, with which some flags clear a setting
		return errors.New("has only blank lines")
	case !l.Accumulates:
		return l.Value.Set(strings.Join(lines, ","))
	}
	for _, line := range lines {
		if err := l.Value.Set(line); err != nil {
			return err
		}
	}
	return nil
}

// isOneCollection reports whether text is a mapping or a list in YAML, and nothing follows that.
func isOneCollection(text string) bool {
	var doc yaml.Node
	decoder := yaml.NewDecoder(strings.NewReader(text))
	if decoder.Decode(&doc) != nil || len(doc.Content) == 0 || doc.Content[0].Kind == yaml.ScalarNode {
		return false
	}
	return errors.Is(decoder.Decode(new(yaml.Node)), io.EOF)
}
