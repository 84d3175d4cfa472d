package history

import (
	"cmp"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// A Failure says why the clients of a service get nothing. Each has a span of its own.
type Failure struct {
	spans.Service
	Cause string
	// Untried means that the service lacks servers by an operator's choice, and that this owner has never seen it work.
	Untried bool
	// Traffic means that the next owner must continue it until a client gets through.
	Traffic bool
}

// Evidence dates a Failure. Until is zero while that goes on. Diagnosis may be empty.
type Evidence struct {
	Since, Until time.Time
	Diagnosis    string
	spans.Doubt
}

// followServices carries the spans of the tenure's services forward.
func (t *tenure) followServices(b *book, down map[Failure]Evidence) {
	for f, e := range t.down {
		if known, listed := down[f]; !listed || !known.Until.IsZero() {
			e.Add(known.Doubt)
			b.end(e, cmp.Or(b.at(known.Until), b.present), spans.Closed)
			delete(t.down, f)
		}
	}

	for f, known := range down {
		if !known.Until.IsZero() {
			continue
		}

		e := t.down[f]
		if e == nil {
			s := spans.Span{Kind: spans.Down, Group: t.span.Group, Other: f.Service.String(), Unsure: f.Untried, Doubt: known.Doubt}
			s.Start = b.at(known.Since)
			e = b.add(s)
			b.revise(e, f.Cause, spans.Topic{Traffic: f.Traffic}, true)
			t.down[f] = e
		}
		if known.Diagnosis != "" {
			b.revise(e, known.Diagnosis, spans.Topic{Subject: "diagnosis"}, false)
		}
		b.prove(e, b.present)
	}
}
