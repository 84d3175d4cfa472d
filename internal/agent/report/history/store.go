package history

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// maxSpans limits the record. Beyond it, the tenth that has ended first is dropped.
	maxSpans = 5000
	// maxCauses and maxCause limit the texts of a span.
	maxCauses = 4
	maxCause  = 400 // bytes
)

// A store holds the spans of all nodes. It is safe for concurrent use.
type store struct {
	// changed signals news, and written this node's own. That an open span has grown longer is no news.
	changed, written notify.Change
	opened           time.Time

	mu sync.Mutex
	book
}

// A book is a store while it is locked.
type book struct {
	frame
	node string
	// run is a random name for this run of the agent, within which edition counts all changes.
	run     string
	edition int
	entries map[string]*entry
	// running is the Run of this run, once that has begun.
	running *entry
	// current names the members whose last copy has succeeded. horizon is the end of the last span that was dropped.
	current []string
	horizon time.Time
	// alive is the last sign of life of the previous run, or zero. ended says how that run has ended, unless it was stopped.
	alive time.Time
	ended string

	present       time.Time
	news, ownNews bool
}

type entry struct {
	spans.Span
	edition int
	// oldStart and oldEnd mean that an earlier run has dated it, perhaps by another clock.
	oldStart, oldEnd bool
}

func newStore(node string, clock Clock) *store {
	return &store{opened: time.Now(), book: book{frame: frame{Clock: clock, offsets: map[string]time.Duration{}}, node: node, run: rand.Text()[:10], edition: 1, entries: map[string]*entry{}}}
}

// edit calls change with the lock, after all times have followed any step of the clock.
func (s *store) edit(change func(*book)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.followClock()
	change(&s.book)
	s.trim()
	if s.ownNews {
		s.written.Tell()
	}
	if s.news || s.ownNews {
		s.edition++
		s.changed.Tell()
	}
	s.news, s.ownNews = false, false
}

func (s *store) now() (now time.Time) {
	s.edit(func(b *book) { now = b.present })
	return now
}

// all returns the spans, and the time before which some were dropped.
func (s *store) all() (list []spans.Span, horizon time.Time) {
	s.edit(func(b *book) {
		for _, e := range b.since(0) {
			list = append(list, e.Span)
		}
		horizon = b.horizon
	})
	return list, horizon
}

// since returns the entries that have changed after an edition, in that order.
func (b *book) since(edition int) (list []*entry) {
	for _, e := range b.entries {
		if e.edition > edition {
			list = append(list, e)
		}
	}
	slices.SortFunc(list, func(x, y *entry) int { return cmp.Compare(x.edition, y.edition) })
	return list
}

// add adds a span of this node.
func (b *book) add(s spans.Span) *entry {
	e := &entry{Span: s}
	e.ID, e.Node, e.Causes = fmt.Sprintf("%s-%d", b.run, b.edition), b.node, nil
	b.explain(e, s.Causes)
	b.end(e, s.End, s.Ending)
	return e
}

// prove moves the end of a span of this node.
func (b *book) prove(e *entry, until time.Time) {
	// Others may have versions that never reached this node's disk, so a mere count could fall behind.
	e.End, e.Version = spans.Later(e.Start, until), max(e.Version+1, b.present.UnixMicro())
	b.keep(e)
}

func (b *book) end(e *entry, at time.Time, how spans.Ending) {
	e.Ending, e.EndCause, b.ownNews = how, shortened(e.EndCause), true
	b.prove(e, at)
}

func (b *book) keep(e *entry) {
	b.edition++
	b.entries[e.ID], e.edition, e.oldEnd = e, b.edition, false
}

// merge takes the spans of a member. A start is converted only once, because clocks drift apart.
func (b *book) merge(list []spans.Span, c conversion) {
	for _, s := range list {
		if !valid(s) || strings.HasPrefix(s.ID, b.run) {
			continue
		}
		e := b.entries[s.ID]
		switch {
		case e == nil && c.of(s.End).After(b.horizon):
			e, b.news = &entry{Span: spans.Span{Start: c.of(s.Start), Heard: c.of(s.Heard)}, oldStart: s.Start.Before(c.ownSeam)}, true
		case e != nil && s.Version > e.Version:
			b.news = b.news || s.Ending != e.Ending || !slices.Equal(s.Causes, e.Causes)
		default:
			continue
		}
		end, oldEnd := e.Start, s.End.Before(c.ownSeam)
		if s.End.After(s.Start) {
			end = spans.Later(end, c.of(s.End))
		}
		s.Start, s.Heard, s.End = e.Start, e.Heard, end
		e.Span = s
		b.keep(e)
		e.oldEnd = oldEnd
	}
}

func valid(s spans.Span) bool {
	return s.ID != "" && s.Kind != "" && s.Node != "" && !s.Start.IsZero() && !s.End.Before(s.Start)
}

// trim drops spans in the order of their ends, so that no gap opens between those that remain.
func (b *book) trim() {
	if len(b.entries) <= maxSpans {
		return
	}
	list := slices.SortedFunc(maps.Values(b.entries), func(x, y *entry) int { return x.End.Compare(y.End) })

	// Services that flap must not push out the outages of whole groups.
	down := slices.DeleteFunc(slices.Clone(list), func(e *entry) bool { return e.Kind != spans.Down })
	if len(down) > spans.KeptDown+maxSpans/10 {
		for _, e := range down[:len(down)-spans.KeptDown] {
			delete(b.entries, e.ID)
		}
		b.trim()
		return
	}
	for _, e := range list[:len(list)-maxSpans*9/10] {
		delete(b.entries, e.ID)
		b.horizon = e.End
	}
}

// forget drops the spans that end before a member's horizon. A node that was away may lack what has followed them.
// A horizon beyond a span that the member still has comes from a wrong clock.
func (b *book) forget(horizon time.Time, kept []spans.Span) {
	for _, s := range kept {
		if e := b.entries[s.ID]; e != nil && horizon.Sub(e.End) > askTimeout {
			return
		}
	}
	if horizon.Sub(b.horizon) > askTimeout {
		maps.DeleteFunc(b.entries, func(_ string, e *entry) bool { return !e.End.After(horizon) })
		b.horizon, b.news = horizon, true
	}
}
