package spans

import (
	"slices"
	"strings"
)

// A Topic says what a cause is about.
type Topic struct {
	// Subject is the same for all causes that tell one story, so that a later one replaces the earlier. It may be empty.
	Subject string `json:"subject,omitempty"`
	// Step marks a normal step of a move that has not taken long. It explains an outage only if nothing else does.
	Step bool `json:"step,omitempty"`
	// Traffic marks a cause that only the clients' connections show, so that the next owner does not know it.
	Traffic bool `json:"traffic,omitempty"`
	// Partial marks the failure of a program on the director beside which the group's services work.
	Partial bool `json:"partial,omitempty"`
}

// Topic returns that of Causes[i]. It is zero in the spans that an older release has written or passed on.
func (s *Span) Topic(i int) Topic {
	if i < len(s.Topics) {
		return s.Topics[i]
	}
	return Topic{}
}

// Faults returns the causes that are no steps.
func (s *Span) Faults() (list []string) {
	for i, cause := range s.Causes {
		if !s.Topic(i).Step {
			list = append(list, cause)
		}
	}
	return list
}

// On returns a cause as the owner of that name records it.
func On(node, cause string) string { return "on " + node + ", " + cause }

// An account gathers the causes of one gap, in one line for each host.
type account struct {
	lines []line
	// step has the last normal step of a move. explained means that more than such a step, or a planned move, is known.
	step      *line
	explained bool
}

// A line has what one host contributes. Its lead names the host, unless the first part does.
type line struct {
	node, lead string
	parts      []part
}

type part struct{ subject, text string }

// add adds a cause to the line of a node. A line has the lead of its first cause.
func (a *account) add(node, lead string, p part) {
	i := slices.IndexFunc(a.lines, func(l line) bool { return l.node == node })
	if i < 0 {
		a.lines = append(a.lines, line{node, lead, []part{p}})
		return
	}
	l := &a.lines[i]
	if l.lead == "" && !slices.ContainsFunc(l.parts, func(o part) bool { return o.text == p.text }) {
		p.text = lead + p.text
	}
	switch j := slices.IndexFunc(l.parts, func(o part) bool { return o.text == p.text || p.subject != "" && o.subject == p.subject }); {
	case j >= 0:
		l.parts[j] = p
	case len(l.parts) < maxCauses:
		l.parts = append(l.parts, p)
	}
}

// note adds a cause that names its node itself.
func (a *account) note(node, text string) {
	a.explained = true
	a.add(node, "", part{text: text})
}

// addCauses adds the causes of a span.
func (a *account) addCauses(s *Span, lead string) {
	for i, cause := range s.Causes {
		text, named := strings.CutPrefix(cause, On(s.Node, ""))
		l := line{s.Node, lead, []part{{s.Topic(i).Subject, text}}}
		if named && lead == "" {
			l.lead = On(s.Node, "")
		}
		if s.Topic(i).Step {
			a.step = &l
			continue
		}
		a.explained = true
		a.add(l.node, l.lead, l.parts[0])
	}
}

func (a *account) list() (list []string) {
	if !a.explained && a.step != nil {
		a.add(a.step.node, a.step.lead, a.step.parts[0])
	}
	for _, l := range a.lines[:min(len(a.lines), maxCauses)] {
		texts := make([]string, len(l.parts))
		for i, p := range l.parts {
			texts[i] = p.text
		}
		list = append(list, l.lead+strings.Join(texts, "; "))
	}
	return slices.Compact(list)
}
