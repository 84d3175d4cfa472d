package random

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// An audit is what the comparisons of the members' records with the client remember.
type audit struct {
	from, episode time.Time        // the starts of the previous episode and of this one; nothing older is compared
	diskLost      time.Time        // older events may have gone with a data directory
	shown         map[*host]record // at the last comparison
	pinned        map[*host]record // shown before a member was last dropped
	verdicts      map[sighting]string
}

// A sighting stands for one of the client's outages in one member's record.
type sighting struct {
	member *host
	group  string
	start  time.Time
	healed bool
}

func (h *host) record() (rec record, err error) {
	var events api.Events
	var listed api.Outages
	var eventsErr, listErr error
	var asking sync.WaitGroup // each request waits for silent members
	asking.Go(func() { eventsErr = h.getJSON(fmt.Sprint("/v1/events?limit=", api.MaxEvents), &events) })
	asking.Go(func() { listErr = h.getJSON("/v1/outages", &listed) })
	err = h.getJSON("/v1/timeline", &rec)
	asking.Wait()
	rec.Events = events.Events
	rec.Outages = listed.Outages
	return rec, errors.Join(err, eventsErr, listErr)
}

// pinOutages precedes recover and a removal. Each member must go on showing the outages that it has shown last.
func (r *run) pinOutages() { r.audit.pinned = maps.Clone(r.audit.shown) }

// loseRecord notes that the data directory of h is gone for good.
func (r *run) loseRecord(h *host) {
	r.audit.diskLost = time.Now()
	delete(r.audit.shown, h)
	delete(r.audit.pinned, h)
}

// checkHistory waits until the record of each answering member has agreed with what the client has got so far.
func (r *run) checkHistory(healed bool) {
	pending, until, began := r.where((*host).answers), time.Now(), r.watch.read()
	for tries := 1; ; tries++ {
		records, errs := make([]record, len(pending)), make([]error, len(pending))
		var asking sync.WaitGroup
		for i, h := range pending {
			asking.Go(func() { records[i], errs[i] = h.record() })
		}
		asking.Wait()
		r.checkSafety()
		samples := map[string][]sample{}
		for _, d := range r.diaries {
			samples[d.group] = between(d.since(r.audit.from), r.audit.from, until)
		}
		var wrong []*host
		for i, h := range pending {
			err := errs[i]
			if err == nil {
				err = r.judgeGroups(h, records[i], samples, healed)
			}
			switch {
			case err == nil:
				r.audit.shown[h] = records[i]
				for group := range samples {
					r.noteExcuses(h, records[i].of(group), samples[group], healed)
				}
			case tries >= minViews && r.watch.read()-began > grace:
				r.fail("the history on %s: %v", h, err)
			default:
				wrong = append(wrong, h)
			}
		}
		if pending = wrong; len(pending) == 0 {
			return
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// judgeGroups compares the record of h with the samples of each group.
func (r *run) judgeGroups(h *host, all record, samples map[string][]sample, healed bool) error {
	for _, d := range r.diaries {
		rec := all.of(d.group)
		rec.port = all.ofPort(netip.AddrPortFrom(netip.MustParseAddr(d.vip), 80))
		if m := r.judgeRecord(h, rec, samples[d.group], healed); m != nil {
			return fmt.Errorf("group %s: %s\n%s", d.group, m.text, m.evidence(rec, samples[d.group]))
		}
	}
	return nil
}

func (r *run) judgeRecord(h *host, rec record, samples []sample, healed bool) *mismatch {
	if len(samples) == 0 {
		return nil
	}
	excess := maxExcess
	if r.short { // its outcome must not depend on timing
		excess += 2 * blur
	}
	lost := rec.loses(r.audit.pinned[h].of(rec.group), samples)
	intact := between(samples, r.audit.diskLost, time.Time{})
	if !healed || len(intact) < len(samples) { // the member may have no copy of the first service
		if len(rec.Periods) == 0 {
			return lost
		}
		samples = between(samples, rec.Periods[0].Start, time.Time{})
	}
	m := cmp.Or(lost, rec.compare(samples, excess))
	if m == nil && !r.short {
		m = rec.missesFailover(samples)
	}
	if m == nil && healed && len(intact) > 0 {
		m = rec.lacksEvents(stretch(intact).start(), stretch(intact).end())
	}
	return m
}

// noteExcuses notes which outages a record has left open, although it agrees with the client.
func (r *run) noteExcuses(h *host, rec record, samples []sample, healed bool) {
	for _, dark := range outages(samples) {
		verdict, periods := "compared", rec.near(dark.start(), dark.end(), -sampleInterval)
		switch {
		case len(periods) == 0 || slices.ContainsFunc(periods, period.unknown):
			verdict = "unknown"
		case slices.ContainsFunc(periods, period.mayBeShort):
			verdict = "at least"
		}
		if dark.start().After(r.audit.episode) {
			r.audit.verdicts[sighting{h, rec.group, dark.start(), healed}] = verdict
		}
	}
}

// logAudit shows how much was compared, because a record that knows nothing passes too.
func (r *run) logAudit() {
	for i, when := range []string{"during faults", "after the repair"} {
		count := map[string]int{}
		for f, verdict := range r.audit.verdicts {
			if f.healed == (i == 1) {
				count[verdict]++
			}
		}
		r.t.Logf("outages in the members' records %s: %d compared, %d excused as unknown, %d excused as \"at least\"",
			when, count["compared"], count["unknown"], count["at least"])
	}
	r.t.Logf("left out for stalls: %s", (time.Since(r.began) - r.watch.read()).Round(time.Second))
}

// evidence returns what the client and the member say about the time around a mismatch.
func (m *mismatch) evidence(rec record, samples []sample) string {
	const margin = 20 * time.Second
	from, to := m.from.Add(-margin), m.to.Add(margin)
	var text strings.Builder
	fmt.Fprintf(&text, "--- the client\n%s--- the member's periods\n", describe(between(samples, from, to)))
	for _, p := range rec.near(from, to, 0) {
		fmt.Fprintln(&text, p)
	}
	text.WriteString("--- the member's events, without the writer's\n")
	for _, e := range rec.Events {
		if e.Time.After(from) && e.Time.Before(to) && !strings.HasPrefix(e.Kind, "vips-") && e.Kind != "table-changed" {
			fmt.Fprintf(&text, "%s %s %s %v since %s: %s\n", stamp(e.Time), e.Node, e.Kind, e.Groups, stamp(e.Since), e.Cause)
		}
	}
	return text.String()
}
