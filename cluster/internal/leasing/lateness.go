package leasing

import "time"

// A renewal is late if the holder has not asked in time, or a majority has not answered. Two kinds of silence show no
// overload, and stretch nothing: a single lost message, and that of a pair's standby, which the owner's permit outlasts.

// roundTrips is how long a majority takes to answer.
type roundTrips struct {
	sent time.Duration // the newest request or probe that it has answered
	at   time.Duration // when the last answers began to arrive
	took time.Duration // the least among those

	fastest time.Duration // what the network needs anyway; it rises by 1 ms a second, because paths and voters change
	slow    time.Duration // since when no request has been answered promptly; 0: the last one was
}

// Answered records that a majority has answered the request or probe that was sent then.
func (r *Renewal) Answered(now, sent time.Duration) {
	t, took, interval := &r.trips, now-sent, r.Timing.Interval()
	if sent <= t.sent {
		return
	}

	t.fastest = min(took, t.fastest+(sent-t.sent)/1000)
	t.sent = sent
	if took < t.fastest+interval/2 {
		t.slow = 0
	} else if t.slow == 0 {
		t.slow = sent
	}

	// After a stall, a voter answers all requests at once. Only the newest says anything about the network.
	if now-t.at < interval/2 {
		t.took = min(t.took, took)
		return
	}

	// A pair stretches when one answer after the other is late, or its owner would serve alone for as long as the network is slow.
	staysSlow := took >= interval && t.took >= interval/2 && now-t.at < r.Timing.Lease
	if staysSlow && r.spares() {
		r.note(Strain{Length: r.grade(min(took, t.took)), Until: now + BriefStrain, Cause: SlowVoters})
	}
	t.at, t.took = now, took
}

// spares reports whether the voters' silence is no reason to stretch.
func (r *Renewal) spares() bool { return r.HasPermit() && r.Without.Keeps(SpareStandby) }

// noteSilence records that the voters have kept this node waiting.
func (r *Renewal) noteSilence(cause string, now, late time.Duration) {
	r.unsettled = max(r.unsettled, now+BriefStrain)
	if !r.spares() {
		r.note(Strain{Length: r.grade(late), Until: now + BriefStrain, Cause: cause})
	}
}

// Watch records trouble with the renewals of a lease that ends at until, or has ended. Only the majority counts, so a voter that is
// gone strains nothing. answered returns when the newest request that a node has answered was sent.
func (r *Renewal) Watch(now, until time.Duration, answered func(id string) (sent time.Duration, votes bool)) {
	r.watchSelf(now)

	lease, age := r.Timing.Lease, now-r.Backed
	unanswered := r.Backed < r.Asked && now-r.Asked >= r.Timing.Interval()
	if r.Backed == 0 || !unanswered && age < lease/2 || now < until && !r.Without.Keeps(StretchEarly) {
		return
	}

	due := r.Backed + r.Timing.CalmInterval()
	if r.Backed < r.stalled && now-r.stalled < lease/2 { // the voters have hardly had time to answer since
		if !r.spares() {
			r.noteStall(now, now-due)
		}
		return
	}

	if r.mayBeLost(now - due) {
		r.unsettled = max(r.unsettled, now+BriefStrain)
		return
	}
	r.noteSilence(SlowVoters, now, now-due)

	if !r.serious(now - due) {
		return
	}
	r.unsettled = max(r.unsettled, now+LastingStrain)
	for id := range r.processes {
		sent, votes := answered(id)
		if silent := now-sent >= lease/2 || !r.Without.Keeps(OnlySilent); votes && silent && !r.spares() {
			r.suspect(id, SlowVoters, due, now)
		}
	}
}

// watchSelf records that this node asks too late, whether or not it has a lease.
func (r *Renewal) watchSelf(now time.Duration) {
	if r.Asked == 0 {
		return
	}

	pause, calm := now-r.Asked, r.Timing.CalmInterval()
	if pause >= r.Timing.Lease/2 {
		r.stalled = now
		r.noteStall(now, pause-calm)
	}
	if pause >= calm+r.Timing.Interval()/2 {
		r.tardy = now
	}

	// A host that has paused works promptly afterwards. One that is short of processor time does not, and its next stall may be
	// ten times as long. So it has been late for as long as no answer was prompt.
	t := &r.trips
	starved := t.slow != 0 && now-t.at < r.Timing.Lease && now-r.tardy < r.Timing.Lease
	if starved && r.Without.Keeps(HeedStarvation) {
		r.noteStall(now, now-t.slow)
	}
}

// noteStall records that this node is so late by its own fault.
func (r *Renewal) noteStall(now, late time.Duration) {
	s := Strain{Length: r.grade(late), Until: now + BriefStrain, Cause: SlowLeader}
	if r.serious(late) {
		s.Until = now + LastingStrain
	}
	r.note(s)
}

// serious reports whether a lease of the usual length would hardly have survived a renewal that is so late.
func (r *Renewal) serious(late time.Duration) bool {
	return r.Timing.CalmInterval()+late >= r.Timing.Lease*3/4 && r.Without.Keeps(Remember)
}

// mayBeLost reports whether one lost message explains a renewal that is so late, so that its repetition should be awaited.
// Behind a queue that fills, a longer request would then come too late, but there the last answer was slow already.
func (r *Renewal) mayBeLost(late time.Duration) bool {
	interval := r.Timing.Interval()
	slowing := r.trips.took >= r.trips.fastest+interval/5 && r.Without.Keeps(HeedSlowing)
	return late < interval*3/2 && !slowing && r.Without.Keeps(AwaitRepeat)
}
