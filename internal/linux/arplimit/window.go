package arplimit

import (
	"slices"
	"time"
)

const (
	// Default is the limit, in frames a second, of an interface with up to FewVIPs IPv4 VIPs.
	Default = 14
	// FewVIPs is how many VIPs can be announced in both forms at once within Default.
	FewVIPs = 4
	// Questions is the part of a limit that is kept for the questions to the gateway.
	Questions = 6
	// PairGap is the shortest time between two frames of the class PairQuestion.
	PairGap = 250 * time.Millisecond

	calmQuestions = 2 // a second, while the directors are in contact

	// slack is how much longer than a second a frame counts if it is no question. It leaves a little after it was counted,
	// and a whole burst could otherwise share a second with the next one.
	slack = 50 * time.Millisecond
)

// A Class says how urgent a frame is.
type Class uint8

const (
	// PairQuestion asks the gateway for the rules of a pair.
	PairQuestion Class = iota
	// Question is any other question to a gateway.
	Question
	// First is the first frame for a VIP that this host has just taken, or for which it must have the last word.
	First
	// Urgent wins a VIP's clients back, or finds the host that has it.
	Urgent
	// Second is the other form of a First, for neighbours that learn only from replies.
	Second
	// Probe asks whether another host has an address.
	Probe
	// Repeat is any other announcement.
	Repeat
)

func (c Class) isQuestion() bool { return c <= Question }

type frame struct {
	class Class
	end   time.Duration // it counts until then
}

// A window has the frames of one interface that still count.
type window struct {
	frames     []frame       // by end
	pairAsked  time.Duration // the last PairQuestion, if frames has one
	probeWaits time.Duration // until then a Probe goes before any Repeat
}

// share returns how many announcements and probes a window may have, including a new one of class c.
func share(c Class, limit, vips int) int {
	all := limit - Questions
	switch {
	case c == First:
		return limit - calmQuestions
	case c == Urgent, c == Second && 2*vips <= all:
		return all
	case c == Probe: // it may be for VIPs that are about to start
		return all / 2
	}
	return all - min(max(vips, 2), all/2)
}

// wait returns 0 if a frame may be sent now, and otherwise when to ask again.
func (w *window) wait(now time.Duration, c Class, limit, vips int) time.Duration {
	for len(w.frames) > 0 && w.frames[0].end <= now {
		w.frames = w.frames[1:]
	}

	switch {
	case c == PairQuestion:
		return 0
	case c == Repeat && now < w.probeWaits:
		return w.probeWaits - now
	}

	// While the pair asks the gateway anyway, even other questions leave room for first frames.
	pairAsks := slices.ContainsFunc(w.frames, func(f frame) bool { return f.class == PairQuestion })
	most, mostOthers := limit, share(c, limit, vips)
	if canWait := c == Question || c == Probe || c == Repeat; canWait && pairAsks {
		most -= min(FewVIPs, (limit-Questions)/2)
	}

	// Each frame begins a second that would also have the later frames, the new one, and the pair's next questions.
	total, others := 1, 1
	for _, f := range slices.Backward(w.frames) {
		total++
		if !f.class.isQuestion() {
			others++
		}

		expected := 0
		if next := max(now, w.pairAsked+PairGap); pairAsks && next < f.end {
			expected = int((f.end - next + PairGap - 1) / PairGap)
		}
		if total+expected > most || !c.isQuestion() && others > mostOthers {
			return f.end - now
		}
	}
	return 0
}

// add counts a frame.
func (w *window) add(now time.Duration, c Class) {
	f := frame{c, now + time.Second}
	if !c.isQuestion() {
		f.end += slack
	}
	if c == PairQuestion {
		w.pairAsked = now
	}

	at := len(w.frames)
	for at > 0 && w.frames[at-1].end > f.end {
		at--
	}
	w.frames = slices.Insert(w.frames, at, f)
}
