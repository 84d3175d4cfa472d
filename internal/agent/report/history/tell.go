package history

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// tell records the events of outages that are this node's to record, and marks them in the record. It reports whether
// more may fall due without any news.
func (k *Keeper) tell(record spans.Record) (waits bool) {
	starts, ends, waits := untold(spans.Periods(record), k.Name, record.Now, time.Since(k.store.opened))
	for _, o := range spans.Outages(starts) {
		cause := api.GroupsText(o.Groups) + ": " + strings.Join(o.Causes, "; ")
		k.Events.Add(api.Event{Kind: api.EventOutage, Time: o.Start, Groups: o.Groups, OneOwner: true, Cause: cause})
	}
	for _, o := range spans.Outages(ends) {
		cause := api.GroupsText(o.Groups) + ": served again after " + o.Length(o.End.Sub(o.Start))
		k.Events.Add(api.Event{Kind: api.EventOutageEnded, Time: o.End, Since: o.Start, Groups: o.Groups, OneOwner: true, Cause: cause})
	}
	k.store.edit(func(b *book) {
		for kind, list := range map[spans.Kind][]spans.Period{spans.ToldStart: starts, spans.ToldEnd: ends} {
			for _, p := range list {
				b.add(spans.Span{Kind: kind, Group: p.Group, Start: p.Start, End: cmp.Or(p.End, b.present), Ending: spans.Closed})
			}
		}
	})
	return waits
}

// untold returns the outages whose start or end node must record. An owner records its own failure at once. Whoever ends
// an outage records what is missing then, once the copies are new enough to show that. age is how long the agent has run.
func untold(periods []spans.Period, node string, now time.Time, age time.Duration) (starts, ends []spans.Period, waits bool) {
	// Spans without an id come from the events of an older release, which has recorded its outages itself.
	own := func(s *spans.Span) bool { return s != nil && s.Node == node && s.ID != "" }
	for _, p := range periods {
		p = resumed(p)
		waits = waits || p.State == spans.Moving && p.End.IsZero()
		told := func(kind spans.Kind, by string) bool {
			return slices.ContainsFunc(p.Told, func(s *spans.Span) bool { return s.Kind == kind && cmp.Or(by, s.Node) == s.Node })
		}
		if p.State == spans.Unknown && own(p.Next) && told(spans.ToldStart, "") {
			// Whoever was told of the start must learn that clients are served again.
			p.State, p.Start, p.Estimate = spans.Nobody, p.Told[0].Start, true
		}
		// A gap that appears so late after an older release's service comes from events that have been dropped.
		outdated := len(p.Owners) > 0 && p.Owners[0].ID == "" && now.Sub(cmp.Or(p.End, now)) > time.Hour
		if p.State != spans.Nobody || p.Harmless || outdated || told(spans.ToldEnd, "") {
			continue
		}
		// An owner that comes after a long gap may have been cut off, so that only the copies show when the gap began.
		if n := len(p.Owners); n > 0 && !told(spans.ToldStart, "") {
			newest := p.Owners[n-1]
			cameLate := own(newest) && newest.Start.Sub(p.Start) > spans.MaxMove
			if cameLate && now.Sub(newest.Start) < copyDelay {
				waits = true
				continue
			}
		}
		failed := slices.IndexFunc(p.Owners, func(s *spans.Span) bool { return own(s) && s.Kind == spans.Unable && len(s.Faults()) > 0 })
		responsible, due := own(p.Next), p.End.Add(copyDelay)
		if p.End.IsZero() && len(p.Owners) > 0 {
			responsible = own(p.Owners[len(p.Owners)-1])
			// After a crash, the disk lacks the last seconds of service, and only the copies show when the gap began.
			due = spans.Later(p.Start.Add(spans.MaxMove), now.Add(copyDelay-age))
		}
		ripe := responsible && !due.After(now)
		waits = waits || responsible && !ripe
		switch {
		case !told(spans.ToldStart, "") && (ripe || failed >= 0):
			starts = append(starts, p)
		case !told(spans.ToldStart, node) && failed >= 0:
			// The outage goes on under this owner, for causes of its own.
			part := p
			part.Start, part.Causes = spans.Later(p.Start, p.Owners[failed].Start), p.Owners[failed].Faults()
			starts = append(starts, part)
		}
		if ripe && !p.End.IsZero() {
			ends = append(ends, p)
		}
	}
	slices.SortStableFunc(starts, func(a, b spans.Period) int { return a.Start.Compare(b.Start) })
	return starts, ends, waits
}
