package rule

import (
	"slices"
	"time"
)

const (
	// window is the time over which failures are compared with successes. It is longer if that has too few samples.
	window     = 30 * time.Second
	minResults = 30
	maxResults = 96

	// calm is the number of successes in a row that end a verdict, if they cover a span.
	calm = 10
	// minBursts keeps one or two short outages from looking like a lasting fault.
	minBursts = 3
)

// A threshold is the number of failures, and their share in percent, that a verdict needs.
type threshold struct{ failures, percent int }

var (
	toBegin = threshold{10, 30}
	toStay  = threshold{3, 15}
)

// A mix finds ports on which the connections of known clients keep failing, while others get through.
type mix struct {
	// results is sorted by time.
	results []result
	// failed is 0 without a verdict.
	failed, sampled int
	first, last     time.Time
}

type result struct {
	at     time.Time
	client ClientID
	failed bool
}

func (m *mix) add(s Sample, failed bool) {
	i, _ := slices.BinarySearchFunc(m.results, s.At, func(r result, at time.Time) int { return r.at.Compare(at) })
	m.results = slices.Insert(m.results, i, result{s.At, s.Client, failed})
	if len(m.results) > maxResults {
		m.results = slices.Delete(m.results, 0, 1)
	}
}

// hasServed reports whether a known client has got through after that time.
func (m *mix) hasServed(c ClientID, after time.Time) bool {
	return slices.ContainsFunc(m.results, func(r result) bool { return r.client == c && !r.failed && r.at.After(after) })
}

// settled returns the results of the window. The newest are left out, because failures are reported later than successes.
func (m *mix) settled(now time.Time) []result {
	list := m.results
	for len(list) > 0 && now.Sub(list[len(list)-1].at) < Patience {
		list = list[:len(list)-1]
	}
	for len(list) > 0 && (now.Sub(list[0].at) > Lapse || len(list) > minResults && now.Sub(list[0].at) > window+Patience) {
		list = list[1:]
	}
	return list
}

func (m *mix) judge(now time.Time) {
	list := m.settled(now)
	stands := m.failed > 0
	if !stands && count(list) < toBegin.failures {
		return
	}

	failures := telling(list)
	reaches := func(t threshold) bool { return len(failures) >= t.failures && 100*len(failures) >= t.percent*len(list) }
	begins := reaches(toBegin) && failures[len(failures)-1].at.Sub(failures[0].at) >= span && bursts(list) >= minBursts
	// A new owner has no results of its own yet.
	unrefuted := stands && len(list) < 2*calm && now.Sub(m.last) < Lapse

	switch {
	case endsCalm(list):
		*m = mix{}
	case begins, stands && reaches(toStay):
		if !stands {
			m.first = failures[0].at
		}
		m.failed = len(failures)
		m.sampled = len(list)
		m.last = failures[len(failures)-1].at
	case !unrefuted:
		m.failed = 0
	}
}

func count(list []result) (failed int) {
	for _, r := range list {
		if r.failed {
			failed++
		}
	}
	return failed
}

// telling returns the failures that are not just the lot of a few addresses, such as a ban or a limit on their rate.
func telling(list []result) []result {
	all, failing, recovered := map[ClientID]bool{}, map[ClientID]bool{}, map[ClientID]bool{}
	for _, r := range list {
		all[r.client] = true
		if r.failed {
			failing[r.client] = true
		} else if failing[r.client] {
			recovered[r.client] = true
		}
	}

	failures := slices.DeleteFunc(slices.Clone(list), func(r result) bool { return !r.failed })
	if len(failing) > maxBanned && 4*len(failing) >= len(all) {
		return failures
	}

	unharmed := slices.DeleteFunc(slices.Clone(list), func(r result) bool { return failing[r.client] })
	if len(unharmed) >= enough && 2*len(failing) <= len(all) {
		return nil
	}
	return slices.DeleteFunc(failures, func(r result) bool { return !recovered[r.client] })
}

// bursts counts the stretches of failures.
func bursts(list []result) (n int) {
	for i, r := range list {
		if r.failed && (i == 0 || !list[i-1].failed) {
			n++
		}
	}
	return n
}

func endsCalm(list []result) bool {
	start := len(list)
	for start > 0 && !list[start-1].failed {
		start--
	}
	tail := list[start:]
	return len(tail) >= calm && tail[len(tail)-1].at.Sub(tail[0].at) >= span
}
