package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// headlines returns a short line that says whether all is well, and then who serves and the last move, or a line for
// each outage.
func headlines(s api.Status) []string {
	s.Faults = slices.Clone(s.Faults)
	for i, f := range s.Faults {
		s.Faults[i] = asKnown(f)
	}
	news := worstNews(s)
	first, notes := cmp.Or(news, "all is well"), len(s.Faults)-len(s.NeedsAttention())
	if notes > 0 && news == "" {
		first = "OK apart from " + counted(notes, "note")
	} else if notes > 0 {
		first += "; " + counted(notes, "note")
	}
	lines := []string{s.Cluster + ": " + first}
	for _, line := range s.Outages() {
		lines = append(lines, strings.TrimPrefix(strings.TrimPrefix(line, s.Cluster+": "), news+": "))
	}
	if s.Outage() != nil {
		return slices.Compact(lines)
	}
	if len(s.Groups) > 0 {
		s.Groups, s.VIPCount = groupsOf(s), 0
	}
	lines = append(lines, s.WhoServes())
	if move := s.LastMove(s.Serving); move != "" && len(s.Groups) == 0 && s.Services+s.VIPCount > 0 {
		lines = append(lines, move)
	}
	return lines
}

// worstNews returns what is wrong in a few words, or "".
func worstNews(s api.Status) string {
	j, urgent := cmp.Or(s.Judgement, &api.Judgement{}), len(s.NeedsAttention())
	var impacts []string
	for _, f := range s.Faults {
		if impact := cmp.Or(f.Impact, "OUTAGE"); f.Severity == api.Outage && !slices.Contains(impacts, impact) {
			impacts = append(impacts, impact)
		}
	}
	switch {
	case len(impacts) > 1:
		return impacts[0] + ", and " + counted(len(impacts)-1, "more outage")
	case len(impacts) == 1:
		return impacts[0]
	case j.Title != "":
		return j.Title
	case urgent == 1:
		return "1 fault needs attention"
	case urgent > 1:
		return fmt.Sprintf("%d faults need attention", urgent)
	case slices.ContainsFunc(groupsOf(s), func(g api.GroupSummary) bool { return g.Clients != api.ClientsServed }):
		return "some clients may get nothing"
	}
	return ""
}

func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// asKnown returns f with an impact that claims no more than is known.
func asKnown(f api.Fault) api.Fault {
	if f.Everywhere != "" {
		f.Impact = "a check fails on " + f.Everywhere + ", so clients may get nothing"
	}
	return f
}
