package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/api"
)

// directorsWidth is the width at which a list of directors continues in the next row.
const directorsWidth = 56

// printGroups prints the directors of each group by their state and its reason, with their packet rates.
func printGroups(out io.Writer, s api.Status) error {
	w := newColumns(out)
	fmt.Fprintln(w, "GROUP\tSTATE\tDIRECTORS (PACKETS/S)")
	for _, g := range s.Groups {
		name := g.Name
		for _, in := range []struct {
			state string
			nodes []string
		}{{api.GroupServing, g.Serving}, {api.GroupReserve, g.Reserve}, {api.GroupWithdrawn, g.Withdrawn}, {"unknown", g.Unknown}} {
			for _, row := range directorRows(s, g.Name, in.nodes) {
				fmt.Fprintf(w, "%s\t%s\t%s\n", name, in.state, row)
				name, in.state = "", ""
			}
		}
	}
	return w.Flush()
}

// directorRows lists the named directors. Those with the same reason not to serve a group come together, before it.
func directorRows(s api.Status, group string, names []string) (rows []string) {
	var reasons []string
	alike := map[string][]string{}
	for _, n := range s.Nodes {
		if !slices.Contains(names, n.Name) {
			continue
		}
		g, text := n.Group(group), n.Name
		if g.Traffic != nil {
			text += fmt.Sprintf(" (%d)", g.Traffic.PacketsPerSecond)
		}
		if alike[g.Reason] == nil {
			reasons = append(reasons, g.Reason)
		}
		alike[g.Reason] = append(alike[g.Reason], text)
	}
	slices.SortStableFunc(reasons, func(a, b string) int { return cmp.Compare(min(len(a), 1), min(len(b), 1)) })
	for _, reason := range reasons {
		rows = append(rows, wrapList(alike[reason], directorsWidth)...)
		rows[len(rows)-1] = strings.TrimSuffix(rows[len(rows)-1]+": "+reason, ": ")
	}
	return rows
}
