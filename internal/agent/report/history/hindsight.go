package history

import (
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// This file takes back service that a later finding has disproved. A check or a port needs seconds for its verdict, and
// meanwhile something else may have ended the span in which the failure began.

const (
	// hindsight is the greatest age of a failure for which closed spans are corrected. maxServed limits those spans.
	hindsight = time.Minute
	maxServed = int(hindsight / settleTime)
	// verdictWait is how long a former owner waits for its successor's verdict on the clients.
	verdictWait = 30 * time.Second
	// sameMoment is how far two readings of one moment may differ.
	sameMoment = 100 * time.Millisecond
)

// close ends the tenure's span, and remembers it if it is one of service.
func (t *tenure) close(b *book, at time.Time, how spans.Ending) {
	b.end(t.span, at, how)
	if t.span.Kind == spans.Serving {
		t.served = append(t.served[max(len(t.served)-maxServed+1, 0):], t.span)
	}
}

// takeBack shortens the closed spans of service that end between two times, and returns what it has taken.
func (t *tenure) takeBack(b *book, from, to time.Time) (taken []spans.Span) {
	if b.present.Sub(from) > hindsight {
		return nil
	}

	for _, s := range t.served {
		start := spans.Later(s.Start, from)
		if s.Unsure || s.End.Sub(start) < sameMoment || s.End.Sub(to) > sameMoment {
			continue
		}
		taken = append(taken, spans.Span{Kind: spans.Unable, Group: s.Group, Start: start, End: s.End, Ending: spans.Closed})
		b.cut(s, start)
	}
	return taken
}

// cut ends a closed span of service sooner. Readers leave out an empty span only if it is Closed.
func (b *book) cut(s *entry, at time.Time) {
	if at.Sub(s.Start) < sameMoment {
		b.end(s, s.Start, spans.Closed)
		return
	}
	b.end(s, at, s.Ending)
}

// endBefore takes back the service since the time to which the tenure's end is dated back. A lapse of the fence, or a look
// after a stall, may have closed spans in between.
func (t *tenure) endBefore(b *book, lost time.Time) {
	for _, s := range t.served {
		if s.End.After(lost) {
			s.Ending, s.EndCause = spans.Failed, t.span.EndCause
			s.Add(t.span.Doubt)
			b.cut(s, lost)
		}
	}
}

// backdate lets an outage begin with its oldest cause, even if a newer one was found first.
func (t *tenure) backdate(b *book, p Proof) {
	if p.Witnessed.IsZero() {
		return
	}

	for _, s := range t.takeBack(b, b.at(p.Witnessed), b.present) {
		s.Add(p.Doubt)
		e := b.add(s)
		for _, cause := range p.Lacks {
			b.revise(e, cause, p.Topics[cause], true)
		}
		b.prove(e, e.End)
	}
}

// lapse takes out the time in which the fence was shut. The lapses of the fence and of its lease overlap or touch, and
// may be reported in either order.
func (t *tenure) lapse(b *book, p Proof, now time.Time) {
	lapsed, renewed := b.at(p.Lapsed), b.at(p.Renewed)
	if lapsed.IsZero() || renewed.After(now) {
		return
	}

	t.takeBack(b, lapsed, renewed)
	if t.well != nil {
		t.well = new(max(*t.well, renewed.Sub(t.span.Start)))
	}
	if t.span.Kind != spans.Serving || !renewed.After(t.span.Start) {
		return
	}

	// This is no Unable span, because another director may have served meanwhile.
	t.span.EndCause = p.LapseCause
	t.close(b, t.lastProof(b, lapsed), spans.Failed)
	b.cut(t.span, t.span.End)
	t.span = b.add(spans.Span{Kind: spans.Serving, Group: t.span.Group, Start: renewed, Causes: []string{"served again"}})
}

// A parting is the end of a tenure that came too soon after its last client to show whether the next one failed.
type parting struct {
	span *entry
	// unproven is the time from that client to the end of span.
	unproven time.Duration
}

// part notes a tenure that has just ended with the span s.
func (w *writer) part(b *book, s *entry, p Proof) {
	unproven := s.End.Sub(b.at(spans.Later(p.Served, p.Failing)))
	inDoubt := unproven > sameMoment && (unproven <= spans.Accuracy || p.Failing.After(p.Served))
	if s.Kind == spans.Serving && !s.Unsure && inDoubt {
		w.partings[s.Group] = parting{s, unproven}
	}
}

// reconsider ends a former tenure with its last client, if the successor finds that none has got through since. It
// reports whether it still waits for such a verdict.
func (w *writer) reconsider(b *book, look Look) (waits bool) {
	maps.DeleteFunc(w.partings, func(group string, p parting) bool {
		// An older verdict is one that this director has seen end, and whose copy has come back.
		delay := b.at(look.Unserved[group]).Sub(p.span.End)
		if delay < -p.unproven-spans.Accuracy || delay > proofInterval/2 || !b.failsAt(group, p.span.End.Add(spans.MaxMove)) {
			return b.present.Sub(p.span.End) > verdictWait
		}

		p.span.Add(spans.Doubt{Estimate: p.unproven > spans.Accuracy*3/4})
		b.cut(p.span, p.span.End.Add(-p.unproven))
		return true
	})
	return len(w.partings) > 0
}

// failsAt reports whether an owner has found that a whole group, and not only one of its ports, got nothing at that time.
func (b *book) failsAt(group string, at time.Time) bool {
	for _, e := range b.entries {
		if e.Kind == spans.Unable && e.Group == group && e.Start.Before(at) && e.End.After(at) {
			return true
		}
	}
	return false
}

// resumed returns the part of an outage that follows the event of its end, if the node that recorded that event has since
// found that it did not serve. That part needs events of its own.
func resumed(p spans.Period) spans.Period {
	outlasts := func(s *spans.Span, end time.Time) bool { return s.End.Sub(end) > sameMoment }
	precedes := func(s *spans.Span, end time.Time) bool { return end.Sub(s.Start) > sameMoment }

	var end time.Time
	for _, mark := range p.Told {
		disproves := func(s *spans.Span) bool {
			return s.Kind == spans.Unable && s.Node == mark.Node && !precedes(s, mark.End) && outlasts(s, mark.End)
		}
		if mark.Kind == spans.ToldEnd && slices.ContainsFunc(p.Owners, disproves) {
			end = spans.Later(end, mark.End)
		}
	}
	if end.IsZero() {
		return p
	}

	p.Start = end
	p.Told = slices.DeleteFunc(slices.Clone(p.Told), func(s *spans.Span) bool { return precedes(s, end) || s.Kind == spans.ToldEnd && !outlasts(s, end) })
	p.Owners = slices.DeleteFunc(slices.Clone(p.Owners), func(s *spans.Span) bool { return !outlasts(s, end) })
	return p
}
