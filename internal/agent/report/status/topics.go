package status

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
)

// textOf returns a cause as the record has it.
func textOf(c clients.Cause) string {
	if c.Node == "" {
		return c.Text
	}
	return spans.On(c.Node, c.Text)
}

// topicOf returns what a cause is about. A program's port is closed for a moment in each start and stop.
func (g *groupProof) topicOf(c clients.Cause) spans.Topic {
	partial := isOfProgram(c) && c.Reach != clients.Everyone
	if c.Kind != clients.Program {
		return spans.Topic{Step: c.Kind == clients.Starting, Traffic: isFoundByTraffic(c), Partial: partial}
	}
	p := g.checks[c.Check]
	if p.PortClosed {
		return spans.Topic{Step: true, Partial: partial}
	}
	return spans.Topic{Subject: p.Program, Step: p.Starting, Partial: partial}
}

func isOfProgram(c clients.Cause) bool {
	return c.Kind == clients.Program || c.Kind == clients.Starting
}

// sortOut sets the topics of the Lacks. A program does not start while its hook waits, so only the latter stays.
func (g *groupProof) sortOut(causes []clients.Cause) {
	hookWaits := slices.ContainsFunc(causes, func(c clients.Cause) bool { return c.Fault.Code == string(fault.HookWaits) })
	g.Topics = map[string]spans.Topic{}
	for _, c := range causes {
		text := textOf(c)
		g.Topics[text] = g.topicOf(c)
		if hookWaits && c.Kind == clients.Program && g.checks[c.Check].Starting {
			g.Lacks = slices.DeleteFunc(g.Lacks, func(lack string) bool { return lack == text })
		}
	}
}
