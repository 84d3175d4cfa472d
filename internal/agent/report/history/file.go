package history

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

const (
	fileName = "service-record"
	// maxFile is how much of the file is read. It is more than maxSpans with the longest texts need.
	maxFile = 32 << 20
)

// A line of the file is a span, which replaces earlier ones with its id, or the footer with which each write ends.
type line struct {
	*spans.Span
	Footer *footer `json:"footer,omitempty"`
}

// A footer has fields of a book.
type footer struct {
	Boot    string                   `json:"boot"`
	Booted  time.Time                `json:"booted"`
	Current []string                 `json:"current,omitempty"`
	Horizon time.Time                `json:"horizon,omitzero"`
	Offsets map[string]time.Duration `json:"offsets,omitempty"`
}

func openStore(path, node string, clock Clock, log *slog.Logger) *store {
	lines, touched, holed := events.ReadFile(path, maxFile, func(l line) bool { return l.Footer != nil || l.Span != nil && valid(*l.Span) }, log)
	if holed {
		// A missing span would pass for an outage.
		log.Warn("the record of service is damaged, so the members' copies and the events replace it", "file", path)
		lines = nil
	}
	s := newStore(node, clock)
	s.restore(lines, stamp(touched))
	return s
}

// restore takes the lines of a file whose writer was alive when it was last touched.
func (b *book) restore(lines []line, touched time.Time) {
	var last footer
	runs := map[string]spans.Span{}
	for _, l := range lines {
		if l.Footer != nil {
			last = *l.Footer
			continue
		}
		b.edition++
		b.entries[l.ID] = &entry{Span: *l.Span, edition: b.edition, oldStart: true, oldEnd: true}
	}
	for id, e := range b.entries {
		if e.End.Before(last.Horizon) {
			delete(b.entries, id)
		} else if e.Kind == spans.Run && e.Start.After(runs[e.Node].Start) {
			runs[e.Node] = e.Span
		}
	}
	b.horizon, b.rebooted = last.Horizon, last.Boot != b.Boot || b.Boot == ""
	maps.Copy(b.offsets, last.Offsets)
	previous, found := runs[b.node]
	if !found {
		return
	}
	b.alive = previous.End
	if previous.Ending == spans.Open {
		b.alive, b.ended = spans.Later(b.alive, touched), "its agent was killed, or crashed"
		if last.Boot != b.Boot {
			b.ended = "its host went down without a clean stop"
		}
	}
	// A span that only grows longer is not written. Had a copy failed, or brought news, there would be a later footer.
	for _, e := range b.entries {
		if e.Ending == spans.Open && slices.Contains(last.Current, e.Node) && !e.End.Before(runs[e.Node].Start) {
			e.End = spans.Later(e.End, b.alive.Add(-spans.CopyInterval))
		}
	}
	if !b.rebooted {
		b.booted = last.Booted
		return
	}
	b.downtime = b.Wall().Sub(b.alive) - time.Second
	b.shift(min(0, b.downtime), 0)
}

// Added implements events.Source.
func (s *store) Added() <-chan struct{} { return s.changed.Next() }

// Lines implements events.Source.
func (s *store) Lines(after int) (text []byte, newest int) {
	var lines []line
	s.edit(func(b *book) {
		for _, e := range b.since(after) {
			lines = append(lines, line{Span: new(e.Span)})
		}
		// Without its Run, this run's write would pass for a sign of life of the previous one.
		if b.running == nil {
			lines = nil
		} else if newest = b.edition; newest != after {
			lines = append(lines, line{Footer: &footer{b.Boot, b.booted, b.current, b.horizon, maps.Clone(b.offsets)}})
		}
	})
	var out bytes.Buffer
	for _, l := range lines {
		// Only a time after the year 9999 has no JSON form.
		_ = json.NewEncoder(&out).Encode(l)
	}
	return out.Bytes(), newest
}
