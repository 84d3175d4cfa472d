package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// directorsWidth is the width at which a list of directors continues in the next row.
const directorsWidth = 56

// vipsWidth fits any one address. A row that would be wider only counts its VIPs.
const vipsWidth = 39

// printGroups prints a table for each kind of group that s has.
func printGroups(out io.Writer, s api.Status) error {
	owned := slices.DeleteFunc(groupsOf(s), func(g api.GroupSummary) bool { return !g.OneOwner })
	anycast := slices.DeleteFunc(slices.Clone(s.Groups), func(g api.GroupSummary) bool { return g.OneOwner })
	w := session.NewColumns(out)
	if len(owned) > 0 {
		printOwned(w, s, owned)
	}
	if len(owned) > 0 && len(anycast) > 0 {
		fmt.Fprintln(w)
	}
	if len(anycast) > 0 {
		printAnycast(w, s, anycast)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	printUnserved(out, s)
	return nil
}

// printUnserved says why the clients of groups are not served, unless their rows and the lines above do.
func printUnserved(out io.Writer, s api.Status) {
	told := strings.Join(headlines(s), "\n")
	var lines []string
	groups := map[string][]string{}
	for _, g := range groupsOf(s) {
		nobody := len(g.Serving)+len(g.Reserve) == 0
		if g.Why == "" || nobody || g.OneOwner && strings.Contains(told, g.Why) {
			continue
		}
		line := g.Clients + ": " + g.Why
		if groups[line] == nil {
			lines = append(lines, line)
		}
		groups[line] = append(groups[line], g.Name)
	}
	for i, line := range lines {
		if i == 0 {
			fmt.Fprintln(out)
		}
		fmt.Fprintf(out, "%s: %s\n", api.GroupsText(groups[line]), line)
	}
}

// printOwned prints for each group with one owner who serves it and for how long, and who could take over.
func printOwned(w io.Writer, s api.Status, groups []api.GroupSummary) {
	fmt.Fprintln(w, "GROUP\tVIPS\tSTATE\tOWNER\tFOR\tSTANDBY")
	for _, g := range groups {
		owner, age, standbys := strings.Join(g.Serving, ", "), "-", slices.Clone(g.Standby)
		if owner == "" && len(g.Unknown) > 0 {
			owner = "unknown"
		}
		for _, n := range s.Nodes {
			if n = n.For(g.Name); n.Name == owner && n.Serving != nil {
				age = api.Age(n.Serving.Seconds)
			} else if !n.Eligible && n.Fit() {
				standbys = append(standbys, n.Name+" (replica)")
			} else if i := slices.Index(standbys, n.Name); i >= 0 && n.Unready(g.Name) != nil {
				standbys[i] += " (" + notReady + ")"
			}
		}
		vips := shorten.AndMore(strings.Join(shorten.Names(g.VIPs, 1, shorten.Of), ""), g.VIPCount)
		if len(g.VIPs) == 0 || len(vips) > vipsWidth {
			vips = fmt.Sprint(g.VIPCount)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", g.Name, vips, g.Clients, cmp.Or(owner, "nobody"), age, session.OrDash(shorten.SomeOf(standbys)))
	}
}

// printChoice prints why a group with one owner is on its owner, and why other directors could not take over.
func printChoice(out io.Writer, s api.Status, g api.GroupSummary) {
	if move := s.LastMove(g.Owner); move != "" {
		fmt.Fprintf(out, "  %s serves; %s\n", g.Owner.Node, move)
	} else if g.Owner != nil && g.Owner.Cause != "" && !g.Owner.First {
		fmt.Fprintf(out, "  %s serves: %s\n", g.Owner.Node, g.Owner.Cause)
	}
	for _, n := range s.Nodes {
		if n = n.For(g.Name); g.OneOwner && n.Role == api.RoleDirector && !n.Eligible {
			fmt.Fprintf(out, "  %s is not eligible: %s\n", n.Name, strings.Join(n.Obstacles, "; "))
		}
	}
}

// printAnycast prints the directors of each anycast group by their state and its reason, with their packet rates.
func printAnycast(w io.Writer, s api.Status, groups []api.GroupSummary) {
	fmt.Fprintln(w, "GROUP\tSTATE\tDIRECTORS (PACKETS/S)")
	for _, g := range groups {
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
