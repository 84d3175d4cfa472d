package rule

import (
	"math/bits"
	"slices"
	"time"
)

// A weight says how much a connection speaks against its port.
type weight uint8

// The weights. All from harmless on are counted as failed.
const (
	served   weight = iota
	neutral         // the client has wanted nothing
	harmless        // it was turned away on purpose, or its answer has left the director
	doubtful
	waiting  // its request may be a long poll
	unserved // it has got nothing, which is a fault only if the others get nothing either
	failed
)

const (
	// testimonies is the number of answers that must be seen for a doubt, in each testimonyTime.
	testimonies, testimonyTime = 3, time.Minute
	// A port is known to give empty answers for emptyTime. One late reply must not excuse a hang for as long.
	emptyTime, lateTime = time.Hour, 2 * time.Minute
)

// An opening says how the connections of a port begin.
type opening uint8

const (
	request  opening = iota
	delivery         // only the server speaks, as on the data port of FTP
	greeting         // the server speaks first, and the client answers, as in SMTP
)

// habits are what is normal on a port.
type habits struct {
	opening opening
	// newcomers and regulars have a bit for each of the last 16 clients that were served.
	newcomers, regulars uint16
	// empties counts the empty answers that a reply has followed at once, and emptied is the last of them.
	empties int
	emptied time.Time
	// late is the last connection that has got its reply after ReplyPatience.
	late time.Time
}

// learn takes a client that was served, and the results before it.
func (h *habits) learn(r result, before []result) {
	h.newcomers <<= 1
	h.regulars <<= 1
	if r.regular {
		h.regulars |= 1
	} else {
		h.newcomers |= 1
	}

	if r.Late {
		h.late = r.At
	}
	switch {
	case r.Outcome != Replied:
	case r.Greeted:
		h.opening = greeting
	case r.Asked:
		h.opening = request
	case h.opening != greeting: // a monitor may read only the greeting
		h.opening = delivery
	}

	// Empty answers are reported late, so the reply that has followed one is in the list already.
	for i, o := range before {
		isEmpty := o.Outcome == HungUp && o.regular && o.At.After(h.emptied)
		if isEmpty && i+1 < len(before) && before[i+1].Outcome == Replied {
			if o.At.Sub(h.emptied) > emptyTime {
				h.empties = 0
			}
			h.empties++
			h.emptied = o.At
		}
	}
}

// isOpen reports whether the port's clients are mostly new.
func (h habits) isOpen() bool {
	n := bits.OnesCount16(h.newcomers)
	return n > maxBanned && n >= bits.OnesCount16(h.regulars)
}

func (h habits) allowEmpty(at time.Time) bool {
	return h.empties >= minBursts && at.Sub(h.emptied) < emptyTime
}

// weighAll weighs the results again, because later answers and showings tell about earlier connections.
func (p *Port) weighAll(now time.Time) {
	type kind struct{ lost, regular bool }
	seen := map[kind][Finished + 1]int{}
	for _, r := range p.results {
		if k := (kind{r.Outcome == Lost, r.regular}); r.Answer != Unseen && now.Sub(r.At) < 2*testimonyTime {
			answers := seen[k]
			answers[r.Answer]++
			seen[k] = answers
		}
	}

	for i, r := range p.results {
		if r.weight == served {
			continue
		}
		answer := r.Answer
		if answer == Unseen {
			answer = usualAnswer(seen[kind{r.Outcome == Lost, r.regular}])
		}

		weight := p.weigh(r, answer)
		if !r.examined {
			weight = min(weight, doubtful)
		}
		p.results[i].weight = weight
	}
}

// usualAnswer returns the answer that the connections have probably got while nobody was looking. One answer can acquit
// them, but not convict.
func usualAnswer(seen [Finished + 1]int) Answer {
	all := seen[Missing] + seen[Reset] + seen[Sent] + seen[Finished]
	for answer := Missing; answer <= Finished; answer++ {
		if n := seen[answer]; 3*n >= 2*all && (n > 1 || n == 1 && answer >= Sent) {
			return answer
		}
	}
	return Unseen
}

func (p *Port) weigh(r result, answer Answer) weight {
	shook := r.Outcome != Lost
	broke := r.Outcome == Stuck || shook && answer == Reset
	wantsData := r.Asked || p.Lasting && (p.habits.opening != request || answer == Reset)
	mayBeReset := p.direct && r.Outcome == Waiting && p.isUnrefuted(r)

	switch {
	case r.Outcome == Replied, r.Outcome == Waiting && answer == Finished:
		return served
	case r.Outcome == Probed:
		return neutral
	case shook && !p.givesReplies() && (broke || r.Asked && r.Outcome == HungUp):
		return doubtful
	case shook && !p.givesReplies():
		return served
	case mayBeReset && !wantsData:
		return doubtful
	case r.Outcome == Connected, shook && !wantsData:
		return neutral
	case p.staysClosed():
		return failed
	case r.named, answer == Sent, slices.Contains(p.bans, r.Client):
		return harmless
	case !shook:
		return p.weighLost(r, answer)
	case broke && r.Asked:
		return failed
	case broke, r.Outcome == GaveUp:
		return unserved
	case r.Outcome == Waiting && r.At.Sub(p.habits.late) < lateTime && !p.isUnrefuted(r):
		return neutral
	case r.Outcome == Waiting:
		return waiting
	case r.Outcome == HungUp && (r.Asked || p.habits.opening == greeting) && !p.habits.allowEmpty(r.At):
		return unserved
	}
	return doubtful
}

// weighLost mistrusts a newcomer's SYN, because anyone can send one from any address. A forged one is not repeated, and
// its answer may find no way out.
func (p *Port) weighLost(r result, answer Answer) weight {
	switch {
	case !r.Repeated && !p.Lasting:
		return doubtful
	case r.regular, answer == Reset, r.Repeated && (answer == Missing || p.direct):
		return failed
	}
	return doubtful
}

// Suspects reports whether a failure of s could count towards a verdict.
func (p *Port) Suspects(s Sample) bool {
	r := result{Sample: s, regular: p.isRegular(s)}
	return (r.regular || p.habits.isOpen()) && p.weigh(r, max(s.Answer, Missing)) >= waiting
}

// isSingledOut reports whether the client of the last result keeps failing while several others are served. That is how
// a ban looks that a program or a real server imposes.
func isSingledOut(list []result) bool {
	client, failures := list[len(list)-1].Client, 0
	others := map[ClientID]bool{}
	for _, r := range slices.Backward(list) {
		switch {
		case r.weight == served && r.Client == client:
			return false
		case r.weight == served:
			others[r.Client] = true
		case r.Client == client && r.weight >= harmless:
			if failures++; failures >= minBursts && len(others) > maxMonitors {
				return true
			}
		}
	}
	return false
}

// doubts returns the connections that the answers or the host may explain, if there are enough to ask.
func (p *Port) doubts(now time.Time) []result {
	if !slices.ContainsFunc(p.results, func(r result) bool { return r.Outcome >= Lost }) {
		return nil
	}

	// A client that sends nothing may have been reset before it could.
	list := filter(p.results, func(r result) bool {
		mayBeReset := r.weight == neutral && r.Outcome == Waiting
		return (r.weight >= harmless || mayBeReset) && p.isUnrefuted(r) && r.At.After(p.excused)
	})
	if len(list) < 2 || now.Sub(list[len(list)-1].At) > testimonyTime {
		list = nil
	}

	recent := p.recent(now)
	mixed := filter(recent, func(r result) bool { return r.weight >= harmless })
	if len(mixed) > max(len(list), 2) && 4*len(mixed) >= len(recent) && now.Sub(mixed[len(mixed)-1].At) < window {
		return mixed
	}
	return list
}

// WantsAnswers reports whether the port is in doubt, and has not seen enough of the director's answers lately.
func (p *Port) WantsAnswers(now time.Time) bool {
	doubts := p.doubts(now)
	unexplained := slices.ContainsFunc(doubts, func(r result) bool {
		return r.examined && !r.named && r.Answer == Unseen && (r.Outcome == Lost || r.Outcome == Waiting)
	})
	seen := count(doubts, func(r result) bool { return r.Answer != Unseen && now.Sub(r.At) < testimonyTime })
	return unexplained && seen < testimonies && !p.direct && len(p.clients) > 0
}
