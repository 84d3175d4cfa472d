package random

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// blur is how late an agent may read a heartbeat, or look at its program, while the stopwatch notices no stall.
	blur = 2 * stallLength
	// maxExcess is how much longer than the client's an outage may be. It is also the limit of a planned move.
	maxExcess = 2 * time.Second
	// minService is the time between two outages that keeps them apart.
	minService = time.Second

	// An owner may miss a fault that is over sooner, or that its agent does not outlive by that long.
	noticeFailing = 2 * time.Second // also for a lost carrier
	// noticeSilence covers the wait for the members, then for the gateway, and the owner's next look.
	noticeSilence = 5 * time.Second
)

// period has the fields of api.Period that the rules need.
type period struct {
	State, Node, Group, Cause string
	Start, End                time.Time
	Estimate                  bool
	AtLeast                   bool `json:"at_least"`
}

func (p period) String() string {
	return fmt.Sprintf("%s to %s %s %s (estimate: %t, at least: %t): %s", stamp(p.Start), stamp(p.End), p.State, p.Node, p.Estimate, p.AtLeast, p.Cause)
}

// near reports whether p comes within margin of a span.
func (p period) near(from, to time.Time, margin time.Duration) bool {
	return p.Start.Sub(to) <= margin && (p.End.IsZero() || from.Sub(p.End) <= margin)
}

func (p period) outage() bool     { return p.State == api.PeriodNobody }
func (p period) serving() bool    { return p.State == api.PeriodServing }
func (p period) unknown() bool    { return p.State == api.PeriodUnknown }
func (p period) mayBeShort() bool { return p.outage() && p.AtLeast }

// A record is what one member says about the past. Periods are those of the default group, unless it comes from of.
type record struct {
	Periods, Groups []period
	Events          []api.Event
	Outages         []api.RecordedOutage
	group           string
	// port has the outages of the client's port alone, during which the timeline shows its group as served.
	port []period
}

// ofPort returns the outages that a TCP port has had alone.
func (rec record) ofPort(port netip.AddrPort) (list []period) {
	isPort := func(s api.FailedService) bool { return s.Service == ipvs.ServiceAt(ipvs.TCP, port) }
	for _, o := range rec.Outages {
		if o.State == api.OutagePartial && slices.ContainsFunc(o.Services, isPort) {
			cause := fmt.Sprint(port, ": ", o.Causes)
			list = append(list, period{State: api.PeriodNobody, Cause: cause, Start: o.Start, End: o.End, Estimate: o.Estimate})
		}
	}
	return list
}

// of returns the record of one group.
func (rec record) of(group string) record {
	rec.group = group
	if group != defaultGroup {
		rec.Periods = slices.DeleteFunc(slices.Clone(rec.Groups), func(p period) bool { return p.Group != group })
	}
	return rec
}

func (rec record) near(from, to time.Time, margin time.Duration) []period {
	return slices.DeleteFunc(slices.Clone(rec.Periods), func(p period) bool { return !p.near(from, to, margin) })
}

// A mismatch is a span in which a record is wrong.
type mismatch struct {
	from, to time.Time
	text     string
}

func mismatchf(from, to time.Time, format string, args ...any) *mismatch {
	return &mismatch{from, cmp.Or(to, time.Now()), fmt.Sprintf(format, args...)}
}

// compare returns the first difference between the record and the samples, or nil.
func (rec record) compare(samples []sample, excess time.Duration) *mismatch {
	return cmp.Or(rec.servesWithoutPower(samples), rec.missesOutage(samples), rec.exaggerates(samples, excess),
		rec.invents(samples, blur+excess-maxExcess))
}

func (rec record) servesWithoutPower(samples []sample) *mismatch {
	for _, p := range rec.Periods {
		for _, off := range stretches(between(samples, p.Start, p.End), func(s sample) bool { return s.hosts[p.Node].off && s.result != gotStall }) {
			if p.serving() && off.length() > blur {
				return mismatchf(off.start(), off.end(), "a host without power serves: %s was off from %s, but the timeline has %s", p.Node, off, p)
			}
		}
	}
	return nil
}

// outages returns the client's outages that a stall cannot explain.
func outages(samples []sample) []stretch {
	return slices.DeleteFunc(stretches(samples, sample.dark), func(s stretch) bool { return s.length() < stallLength })
}

func (rec record) missesOutage(samples []sample) *mismatch {
	for _, dark := range outages(samples) {
		if slices.ContainsFunc(rec.near(dark.start(), dark.end(), 0), period.mayBeShort) {
			continue
		}
		for _, denied := range stretches(dark, func(s sample) bool { return !rec.explains(s, samples) }) {
			if denied.length() > blur {
				return mismatchf(dark.start(), dark.end(), "an outage is missing or too short: the client got nothing from %s, but the timeline lacks %s", dark, denied)
			}
		}
	}
	return nil
}

// missesFailover returns an outage that has left no trace at all, even if it is shorter than blur.
func (rec record) missesFailover(samples []sample) *mismatch {
	for _, dark := range outages(samples) {
		gap := slices.ContainsFunc(rec.near(dark.start(), dark.end(), blur), func(p period) bool { return !p.serving() })
		if !gap && !slices.ContainsFunc(dark, func(s sample) bool { return rec.explains(s, samples) }) {
			return mismatchf(dark.start(), dark.end(), "an outage is missing: the client got nothing from %s", dark)
		}
	}
	return nil
}

// explains reports whether the record agrees with a dark sample, or could not know better.
func (rec record) explains(s sample, samples []sample) bool {
	if slices.ContainsFunc(rec.port, func(p period) bool { return p.near(s.at, s.at, 0) }) {
		return true
	}

	periods := rec.near(s.at, s.at, 0)
	if s.split && len(periods) > 1 { // the client may have reached the wrong half
		return true
	}
	return len(periods) > 0 && !slices.ContainsFunc(periods, func(p period) bool {
		longMove := p.State == api.PeriodMoving && cmp.Or(p.End, s.at).Sub(p.Start) > maxExcess
		return longMove || p.serving() && !rec.unnoticed(p, s, samples)
	})
}

// unnoticed reports whether the owner of p had too little time to notice the fault that it had at s, and did not.
func (rec record) unnoticed(p period, s sample, samples []sample) bool {
	// A member that has lost contact at the end of p cannot know what the owner has noticed since.
	if !p.End.IsZero() && slices.ContainsFunc(rec.near(p.End, p.End, 0), period.unknown) {
		samples = between(samples, time.Time{}, p.End)
	}
	brief := func(limit time.Duration, faulty func(hostScene) bool) bool {
		exposed := func(s sample) bool { return s.hosts[p.Node].awake && faulty(s.hosts[p.Node]) }
		around := between(samples, s.at.Add(-2*limit), s.at.Add(2*limit))
		return slices.ContainsFunc(stretches(around, exposed), func(fault stretch) bool {
			covers := !s.at.Before(fault.start()) && !s.at.After(fault.end())
			return covers && fault.length() < limit && p.near(fault.end(), fault.end(), blur)
		})
	}
	return brief(noticeFailing, func(h hostScene) bool { return h.failing }) ||
		brief(noticeFailing, func(h hostScene) bool { return h.unplugged }) ||
		brief(noticeSilence, func(h hostScene) bool { return h.silenced })
}

func (rec record) exaggerates(samples []sample, excess time.Duration) *mismatch {
	for _, p := range slices.Concat(rec.Periods, rec.port) {
		if !p.outage() || p.Estimate {
			continue
		}
		var served time.Duration
		within := stretch(between(samples, p.Start, p.End))
		for _, s := range stretches(within, func(s sample) bool { return s.result == gotAnswer && !s.split }) {
			atEdge := s.start().Equal(within.start()) || s.end().Equal(within.end())
			if atEdge || s.length() >= minService {
				served += s.length()
			}
		}
		if served > excess {
			return mismatchf(p.Start, p.End, "an outage is too long: the client was served for %s within %s", served.Round(time.Millisecond), p)
		}
	}
	return nil
}

// invents returns an outage longer than least around which the client was always served, and nothing went wrong.
func (rec record) invents(samples []sample, least time.Duration) *mismatch {
	for _, calm := range stretches(samples, func(s sample) bool { return s.result == gotAnswer && !s.split && !s.upset }) {
		for _, p := range rec.ended(calm.start().Add(blur), calm.end().Add(-blur)) {
			if p.End.Sub(p.Start) > least {
				return mismatchf(p.Start, p.End, "an outage is invented: the client was served from %s, but the timeline has %s", calm, p)
			}
		}
	}
	return nil
}

// hasEvents reports whether both events of an outage overlap p. Their times may differ from it, because only the
// timeline is corrected later.
func (rec record) hasEvents(p period) bool {
	is := func(e api.Event, kind string) bool { return e.Kind == kind && slices.Contains(e.Groups, rec.group) }
	return slices.ContainsFunc(rec.Events, func(end api.Event) bool {
		start := cmp.Or(end.Since, end.Time)
		return is(end, api.EventOutageEnded) && p.near(start, end.Time, blur) && slices.ContainsFunc(rec.Events, func(e api.Event) bool {
			belongs := p.near(e.Time, e.Time, maxExcess) || e.Time.Sub(start).Abs() <= maxExcess
			return is(e, api.EventOutage) && !e.Time.After(end.Time) && belongs
		})
	})
}

// ended returns the outages that lie between two times.
func (rec record) ended(from, to time.Time) []period {
	return slices.DeleteFunc(slices.Clone(rec.Periods), func(p period) bool {
		return !p.outage() || p.Start.Before(from) || p.End.IsZero() || p.End.After(to)
	})
}

func (rec record) lacksEvents(from, to time.Time) *mismatch {
	for _, p := range rec.ended(from, to) {
		if p.Start.After(rec.forgotten()) && !rec.hasEvents(p) {
			return mismatchf(p.Start, p.End, "an outage lacks its events: %s", p)
		}
	}
	return nil
}

// forgotten returns the time until which newer events may have displaced older ones.
func (rec record) forgotten() time.Time {
	const kept = 900 // of one node; it keeps 1,000, but not in the order of their times
	count := map[string]int{}
	for i, e := range slices.Backward(rec.Events) {
		if count[e.Node]++; count[e.Node] == kept || len(rec.Events)-i == 2*kept {
			return e.Time
		}
	}
	return time.Time{}
}

// loses returns an outage that the client and an earlier record had, and this one has not.
func (rec record) loses(earlier record, samples []sample) *mismatch {
	for _, p := range earlier.ended(time.Time{}, time.Now()) {
		if len(outages(between(samples, p.Start, p.End))) == 0 { // a later copy may correct it
			continue
		}
		lostEvents := earlier.hasEvents(p) && !rec.hasEvents(p) && p.Start.After(rec.forgotten())
		if lostEvents || !slices.ContainsFunc(rec.near(p.Start, p.End, 0), period.outage) {
			return mismatchf(p.Start, p.End, "an outage or its events have vanished with a member: %s", p)
		}
	}
	return nil
}
