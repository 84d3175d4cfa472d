package rule

import (
	"math"
	"slices"
	"time"
)

// A verdict needs failures over a span, and one of three proofs:
//
//   - The host shows that the port is closed to everybody.
//   - More regulars fail than a few bans explain.
//   - Newcomers fail at about the rate at which they used to be served, and that many fewer are served.

const (
	// maxBanned failing addresses look like bans, and maxMonitors served ones do not acquit a port.
	maxBanned, maxMonitors = 2, 1

	// window is the time over which failures are compared with successes. It is longer if that has too few samples.
	window     = 30 * time.Second
	minResults = 30
	// calm is the number of successes in a row that end the verdict Partly, if they cover a span.
	calm = 10
	// minBursts keeps one or two short outages from looking like a lasting fault.
	minBursts = 3

	// sampleGap is the longest time between two samples of a client that connects often.
	sampleGap = time.Second
)

// A threshold is a number of failures, and their share in percent.
type threshold struct{ failures, percent int }

var (
	toBegin = threshold{10, 30}
	toStay  = threshold{3, 15}
)

func (t threshold) isReached(failures, all int) bool {
	return failures >= t.failures && 100*failures >= t.percent*all
}

// judge brings the proven verdict up to date.
func (p *Port) judge(now time.Time) {
	if p.deleted || len(p.clients) == 0 {
		return
	}
	weighing := func(least weight) []result {
		return filter(p.results, func(r result) bool { return r.weight >= least && r.At.After(p.excused) })
	}
	failures, waits := weighing(unserved), filter(weighing(waiting), p.isUnrefuted)
	streak := filter(failures, p.isUnrefuted)

	switch state := p.proven.State; {
	case state == Idle && len(failures)+len(waits) == 0:
	case state.IsOutage():
		p.prolong(streak)
	case p.isProven(streak, now) && streak[len(streak)-1].Outcome == Lost:
		p.begin(NoAnswer, streak)
	case p.isProven(streak, now):
		p.begin(BreaksOff, streak)
	case state == Partly:
		p.prolong(failures)
		p.review(now)
	case p.failBesideMonitors(failures, now), p.flickers(now):
		p.proven = Verdict{State: Partly, Since: failures[0].At, Last: failures[len(failures)-1].At}
		p.review(now)
	case state == NoReplies:
		p.prolong(waits)
	case p.isProven(waits, now):
		p.begin(NoReplies, waits)
	}
}

// isUnrefuted reports whether nobody has since got as far as this client wanted to.
func (p *Port) isUnrefuted(r result) bool {
	if r.Outcome == Lost {
		return r.At.After(p.completed)
	}
	return r.At.After(p.replied)
}

// failBesideMonitors reports whether the failures have a proof, although somebody else has got through amid them.
func (p *Port) failBesideMonitors(failures []result, now time.Time) bool {
	after := func(r result) []result { return filter(failures, func(f result) bool { return f.At.After(r.At) }) }
	monitors := map[ClientID]bool{}
	for _, r := range slices.Backward(p.results) {
		if r.weight != served {
			continue
		}
		if monitors[r.Client] = true; len(monitors) > maxMonitors || !r.regular {
			failures = after(r)
			break
		}
	}
	if !p.isProven(failures, now) || now.Sub(failures[len(failures)-1].At) > window {
		return false
	}

	// Unless more than a few have failed after the first success, that was the end of an outage.
	first := slices.IndexFunc(p.results, func(r result) bool { return r.weight <= neutral && r.At.After(failures[0].At) })
	return first >= 0 && addresses(after(p.results[first])) > maxBanned
}

// addresses returns how many different ones a list has.
func addresses(list []result) int {
	seen := map[ClientID]bool{}
	for _, r := range list {
		seen[r.Client] = true
	}
	return len(seen)
}

// isProven reports whether the failures have one of the three proofs.
func (p *Port) isProven(failures []result, now time.Time) bool {
	regulars := filter(failures, isRegular)
	clients := regulars
	if p.habits.isOpen() {
		clients = failures
	}

	byHost := p.staysClosed() && outlasts(clients, 0) && clients[len(clients)-1].At.After(p.closedSince)
	byRegulars := len(regulars) >= enough && outlasts(regulars, maxBanned)
	return byHost || byRegulars || p.replaceNewcomers(failures, now)
}

// outlasts reports whether the failures cover a span, even without those of any few addresses. Bans and a brief outage
// together then do not explain them.
func outlasts(failures []result, few int) bool {
	if len(failures) == 0 {
		return false
	}
	first, last := failures[0], failures[len(failures)-1]
	without := func(c ClientID) bool {
		return outlasts(filter(failures, func(r result) bool { return r.Client != c }), few-1)
	}
	return last.At.Sub(first.At) >= span && (few == 0 || without(first.Client) && without(last.Client))
}

// replaceNewcomers reports whether the newcomers among the failures are those that the port would have served. Fewer
// successes alone prove nothing, and neither do failures that come on top of the usual successes.
func (p *Port) replaceNewcomers(failures []result, now time.Time) bool {
	met := map[ClientID]bool{}
	failures = filter(failures, func(r result) bool {
		isFirst := !met[r.Client]
		met[r.Client] = true
		return isFirst && !r.regular
	})
	if !outlasts(failures, maxBanned) {
		return false
	}

	first, last := failures[0].At, failures[len(failures)-1].At
	usual, welcomed := p.arrivals.around(first)
	n, seconds := float64(len(failures)), last.Sub(first).Seconds()

	// The sample of a busy port has only a few connections a second, and their chance differences are square roots.
	const sampledRate, about, deviations = 2, 3, 2.5
	noise, expected := usual.failed*seconds, usual.served*now.Sub(first).Seconds()
	rate := (n - 1 - noise) / seconds
	unusual := n >= enough+noise+deviations*math.Sqrt(noise)
	similar := about*rate >= min(usual.served, sampledRate) && rate <= about*usual.served
	lacking := expected-welcomed >= max(expected*float64(toBegin.percent)/100, deviations*math.Sqrt(expected))
	return unusual && similar && lacking
}

// recent returns the results of the window. The newest are left out, because failures are reported later than successes.
func (p *Port) recent(now time.Time) []result {
	list := filter(p.results, func(r result) bool {
		return r.weight != neutral && r.At.After(p.excused) && now.Sub(r.At) >= Patience
	})
	for len(list) > minResults && now.Sub(list[0].At) > window+Patience {
		list = list[1:]
	}
	return list
}

// flickers reports whether a large share of the connections keeps failing, whatever their addresses.
func (p *Port) flickers(now time.Time) bool {
	recent := filter(p.recent(now), func(r result) bool { return r.weight != harmless })
	often := func(list []result) bool {
		return toBegin.isReached(count(list, isFailed), len(list)) && bursts(list, isFailed) >= minBursts
	}

	// Only the answers tell a scan from the few newcomers that fail beside many that are served.
	lately := filter(p.results, func(r result) bool { return isFailed(r) && now.Sub(r.At) < 2*window })
	if !p.direct && p.habits.isOpen() && often(recent) && p.replaceNewcomers(lately, now) {
		return true
	}

	regulars := filter(recent, isRegular)
	failing, recovered := map[ClientID]bool{}, map[ClientID]bool{}
	for _, r := range regulars {
		if isFailed(r) {
			failing[r.Client] = true
		} else if r.weight == served && failing[r.Client] {
			recovered[r.Client] = true
		}
	}
	// A ban lasts, and a limit on the rate hits a minority.
	byChance := len(recovered) > maxBanned && 2*len(failing) >= addresses(regulars)
	return often(regulars) && byChance && outlasts(filter(regulars, isFailed), maxBanned)
}

func isFailed(r result) bool { return r.weight == failed }

// bursts counts the stretches of failures.
func bursts(list []result, fails func(result) bool) (n int) {
	for i, r := range list {
		if fails(r) && (i == 0 || list[i-1].weight == served) {
			n++
		}
	}
	return n
}

// begin makes a streak the verdict. It dates from any earlier failures that lead up to the streak without a pause: those
// with an excuse that was not the only cause, or the handshakes of a stopped program whose backlog was not yet full.
func (p *Port) begin(state State, streak []result) {
	first, n := streak[0], len(streak)
	for _, r := range slices.Backward(p.results) {
		leadsUp := r.At.Before(first.At) && first.At.Sub(r.At) <= 2*sampleGap
		if leadsUp && r.weight >= doubtful && r.regular == first.regular && p.isUnrefuted(r) {
			first = r
			n++
		}
	}

	since, worked := first.At.Add(-sampleGap-first.blind), p.replied
	if first.Outcome == Lost {
		worked = p.completed
	}
	if worked.After(since) {
		since = worked
	}
	p.proven = Verdict{State: state, Failed: n, Sampled: n, Since: since, Estimate: first.At.Sub(since) > sampleGap}
	p.prolong(streak)
}

func (p *Port) prolong(failures []result) {
	if n := len(failures); n > 0 && failures[n-1].At.After(p.proven.Last) {
		p.proven.Last = failures[n-1].At
	}
}

// review counts for the verdict Partly, and ends it. A new owner has too few results of its own at first.
func (p *Port) review(now time.Time) {
	recent := p.recent(now)
	since := filter(recent, func(r result) bool { return r.weight == served && r.At.After(p.proven.Last) })
	isCalm := len(since) >= calm && outlasts(since, 0)
	stays := toStay.isReached(count(recent, func(r result) bool { return r.weight >= unserved }), len(recent))

	switch {
	case isCalm, !stays && len(recent) >= 2*calm:
		p.end(now)
		p.excused = now.Add(-Patience)
	case stays:
		p.proven.Failed = count(recent, func(r result) bool { return r.weight >= harmless })
		p.proven.Sampled = len(recent)
	}
}
