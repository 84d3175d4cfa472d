package leasing

import "time"

// The voters may receive a node's requests, and be bound by them, while their answers are lost. So a node without a
// lease asks only for a while. Then it withdraws its requests, and sends probes until a majority answers.

// A Patience says how long a node asks for a lease that it does not have. The zero value never ends.
type Patience struct {
	end     time.Duration
	stalled bool // this node's own stall has put the end off since the last renewal
}

// Ended reports whether p has run out.
func (p Patience) Ended(now time.Duration) bool { return p.end != 0 && now >= p.end }

// Begin starts p, unless it is running. The first requests may have to wait for the former owner.
func (r *Renewal) Begin(p *Patience, now time.Duration) {
	if p.end == 0 {
		p.end = now + 2*r.Timing.Lease
	}
}

// Renewed restarts p for a lease that ends at until. Late answers may still renew it after that.
func (r *Renewal) Renewed(p *Patience, until time.Duration) {
	*p = Patience{end: until + r.Timing.Lease*2/3}
}

// GivesUp reports whether a node without a lease must withdraw its requests.
func (r *Renewal) GivesUp(p *Patience, now time.Duration) bool {
	switch {
	case !p.Ended(now) || !r.Without.Keeps(Withdraw):
		return false
	case now-r.Asked >= r.Timing.Lease/2 && !p.stalled: // the voters have not been asked, or their answers are unread
		p.stalled, p.end = true, now+r.Timing.Lease
		return false
	}
	return true
}

// Probed restarts p, because a majority has answered a probe, which took that long.
func (r *Renewal) Probed(p *Patience, now, took, longest time.Duration) {
	wait := r.Timing.Lease
	if r.Without.Keeps(AdaptPatience) {
		wait = min(wait+2*took, longest)
	}
	p.end = now + wait
	r.noteSilence(SlowVoters, now, took)
}

// An Excuse gives the owner of a lease time to be heard by a voter that has not run for a while.
type Excuse struct {
	Until   time.Duration // until then the owner's silence may be this node's fault
	promise time.Duration // the end of the last promise during which this node was stalled
}

// Stalled reports whether a node that should have run at due, or 0, has not run for a while.
func (r *Renewal) Stalled(now, due time.Duration) bool {
	return due != 0 && now-due > r.Timing.Interval() && r.Without.Keeps(ExcuseStall)
}

// Excuse begins e after a stall, once for each promise. promise is the end of the current one.
func (r *Renewal) Excuse(e *Excuse, now, promise time.Duration) {
	if e.promise != promise {
		*e = Excuse{Until: now + r.Timing.Lease/2, promise: promise}
	}
}
