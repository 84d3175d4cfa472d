package history

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// EndedUnanswered reports whether the last owner of a group had an outage that only the clients' connections show.
func (k *Keeper) EndedUnanswered(group string) (unanswered bool) {
	k.store.edit(func(b *book) {
		var last spans.Span
		var ofServices time.Time
		for _, e := range b.entries {
			if e.Kind == spans.Down && e.Group == group && e.Ending != spans.Closed && e.Topic(0).Traffic {
				ofServices = spans.Later(ofServices, e.End)
			}
			served := (e.Kind == spans.Serving || e.Kind == spans.Idle || e.Kind == spans.Reported) && e.End.After(e.Start)
			counts := e.Group == group && (served || e.Kind == spans.Unable || e.Kind == spans.Removal)
			// Of the two owners of a split pair, the one that has stayed is the last.
			if counts && cmp.Or(e.End.Compare(last.End), e.Start.Compare(last.Start)) > 0 {
				last = e.Span
			}
		}
		unanswered = last.Kind == spans.Unable && slices.ContainsFunc(last.Topics, func(t spans.Topic) bool { return t.Traffic })
		unanswered = unanswered || last.Kind == spans.Serving && last.End.Sub(ofServices) < spans.Accuracy
	})
	return unanswered
}

// explain adds causes to a span of this node. A call of prove must follow.
func (b *book) explain(e *entry, causes []string) {
	for _, cause := range causes {
		b.revise(e, cause, spans.Topic{}, true)
	}
}

// revise adds a cause to a span of this node. With replaces, it takes the place of an earlier one with the same subject;
// otherwise that one stays.
func (b *book) revise(e *entry, cause string, topic spans.Topic, replaces bool) {
	cause = shortened(cause)
	i := slices.Index(e.Causes, cause)
	known := i >= 0
	if !known && topic.Subject != "" {
		i = indexOfSubject(e, topic.Subject)
	}
	switch {
	case known && (topic.Step || !e.Topic(i).Step), !known && i >= 0 && !replaces, i < 0 && len(e.Causes) >= maxCauses:
		return
	case i < 0:
		i = len(e.Causes)
	}
	// Readers have copies of the span, which share these lists.
	causes, topics := make([]string, max(i+1, len(e.Causes))), make([]spans.Topic, max(i+1, len(e.Causes)))
	copy(causes, e.Causes)
	copy(topics, e.Topics)
	causes[i], topics[i] = cause, topic
	e.Causes, b.ownNews = causes, true
	if len(e.Topics) > 0 || topic != (spans.Topic{}) {
		e.Topics = topics
	}
}

func indexOfSubject(e *entry, subject string) int {
	return slices.IndexFunc(e.Topics, func(t spans.Topic) bool { return t.Subject == subject })
}

func shortened(cause string) string {
	return shorten.ValidText(cause, maxCause)
}

// explain adds what an owner lacks to its span. A step that takes longer than a move may is a cause like any other, but
// it never replaces one.
func (t *tenure) explain(b *book, p Proof) {
	steps := map[string]time.Time{}
	for _, cause := range p.Lacks {
		topic := p.Topics[cause]
		isStep := topic.Step
		if isStep {
			began, goesOn := t.steps[cause]
			if !goesOn {
				began = time.Now()
			}
			steps[cause] = began
			topic.Step = time.Since(began) < spans.MaxMove
		}
		b.revise(t.span, cause, topic, !isStep)
	}
	t.steps = steps
}

// complete continues the stories in the spans of former tenures. An owner hands over as soon as its program has ended,
// and learns only afterwards whether systemd has restarted it.
func (w *writer) complete(b *book, look Look) {
	maps.DeleteFunc(w.untold, func(group string, e *entry) bool {
		goesOn := false
		for _, cause := range slices.Concat(look.Obstacles[""], look.Obstacles[group]) {
			topic := look.Topics[cause]
			if topic.Subject == "" || indexOfSubject(e, topic.Subject) < 0 {
				continue
			}
			goesOn = true
			if cause = spans.On(b.node, cause); !slices.Contains(e.Causes, shortened(cause)) {
				b.revise(e, cause, topic, true)
				b.prove(e, e.End)
			}
		}
		return !goesOn || b.present.Sub(e.End) > spans.CopyInterval
	})
}
