// Package tablediff shows how two tables differ, as lines of a table file.
package tablediff

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Print prints the lines in which the YAML forms of the two tables differ, and returns
// the number of differences.
func Print(out io.Writer, have, want ipvs.Table) ipvs.Difference {
	printDifference(out, lines(have.Settings()), lines(want.Settings()))
	edited := want.EditedLists(have)
	heirs := slices.Collect(maps.Values(edited))
	for h, w := range ipvs.Unshared(have, want) {
		switch {
		case h == nil && slices.Contains(heirs, w.Key): // it is shown with its former key
			continue
		case w == nil:
			if heir, found := edited[h.Key]; found {
				w = want.Service(heir)
			}
		case h != nil:
			if h.Equal(w) {
				continue
			}
			fmt.Fprintf(out, "   - service: %s\n", w.Key)
		}
		printDifference(out, ServiceLines(h), ServiceLines(w))
	}
	return have.Difference(want)
}

// printDifference prints the lines that are only in have with -, and those only in want
// with +.
func printDifference(out io.Writer, have, want []string) {
	for _, side := range []struct {
		sign        string
		these, lack []string
	}{{"-", have, want}, {"+", want, have}} {
		others := map[string]bool{}
		for _, line := range side.lack {
			others[line] = true
		}
		for _, line := range side.these {
			if !others[line] {
				fmt.Fprintf(out, "%s%s\n", side.sign, line)
			}
		}
	}
}

// ServiceLines returns the lines of s in a table file; none if s is nil.
func ServiceLines(s *ipvs.Service) []string {
	if s == nil {
		return nil
	}
	return slices.Delete(lines(ipvs.Document{Services: []ipvs.Service{*s}}), 0, 1) // "services:"
}

func lines(doc ipvs.Document) []string {
	text, _ := configs.FormatTable(doc, "yaml") // fails only for unknown formats
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}
