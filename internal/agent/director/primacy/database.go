package primacy

import (
	"math"
	"time"
)

const (
	// patience outlasts a restart of the incumbent's agent, and a moment in which its check fails.
	patience = 15 * time.Second
	// bootPatience replaces patience until this agent has seen a primary, because the hosts may be booting together.
	bootPatience = 30 * time.Second
	// switchoverTime is how long two checks may pass in a planned switchover. Redis Sentinel needs about 10 s.
	switchoverTime = time.Minute
	// rejoinTime outlasts the delay with which two checks notice a switchover, and a quick restart of a database.
	rejoinTime = 5 * time.Second
	// settleTime outlasts the usual start of a database after that of its host.
	settleTime = 90 * time.Second
	// trustTime is how long a director that an operator has vouched for has to take over.
	trustTime = 30 * time.Second

	forever = time.Duration(math.MaxInt64)
)

// A mark is a director's past with a database; see the package comment. It is empty until the check has failed or the
// director has served.
type mark string

const (
	replica  mark = "replica"
	demoted  mark = "demoted"
	deposed  mark = "deposed"
	rejoined mark = "rejoined"
	settled  mark = "settled"
)

// A memory is what a director stores about its part in a database.
type memory struct {
	// Serial is that of the last takeover of which Mark knows.
	Serial int64 `json:"serial,omitempty"`
	// Mark counts only while another director is the incumbent.
	Mark      mark `json:"mark,omitempty"`
	Contested bool `json:"contested,omitempty"`
	// Alone means that the incumbent of a pair has seen its peer fall silent, and has not heard it since.
	Alone bool `json:"alone,omitempty"`
}

// A database is a director's whole state for the groups that follow the same checks. Times are since boot.
type database struct {
	memory
	verdict Verdict
	stance  Stance
	failed  time.Duration // when the check may have begun to fail

	sight  sight         // of the last step
	result Stance        // the check's last
	rose   time.Duration // when the check began to pass
	// fell means that the mark is demoted, but not yet stored: the database may only have stopped before its host.
	fell bool

	asReplica time.Duration // for how long the check has failed beside a primary
	overlap   time.Duration // for how long it has passed beside one
	vacantAt  time.Duration // from when the incumbent's absence is no restart
	sawOne    bool          // this agent has seen another primary
	aloneAt   time.Duration // when Alone was set, if by this agent
	trusted   time.Duration // until when an operator vouches for this director
}

// A sight is all that a step knows.
type sight struct {
	Database
	now  time.Duration
	wall int64
	self string
	// continues means that the step before was recent, and first that there was none.
	continues, first bool

	pair, cutOff bool
	asked        bool          // each other director has been asked once
	heardUntil   time.Duration // until when enough members have answered

	primary   bool          // another director passes, and is not held back
	primaryAt time.Duration // when it was asked
	heir      bool          // another director passes, and is not deposed
	// incumbentFailed is when the incumbent's check may have begun to fail, if incumbentFails.
	incumbentFails  bool
	incumbentFailed time.Duration
}

func (s sight) inTouch() bool { return s.now < s.heardUntil }

// beside reports whether another director has been a primary since this one's check began to pass.
func (d *database) beside(s sight) bool {
	return s.Check == Passes && s.primary && s.primaryAt >= d.rose
}

// step brings d up to date, and returns the lineage, which has changed if this director has taken over.
func (d *database) step(s sight, l Lineage) Lineage {
	if own := l[s.self]; own > d.Serial { // a takeover that the disk has lost
		d.memory = memory{Serial: own, Mark: deposed}
	}
	d.count(s)

	if l.incumbent() != s.self {
		d.follow(s)
		if d.takesOver(s, l) {
			l = l.with(s.self, s.wall)
			d.memory = memory{Serial: l[s.self], Mark: deposed}
		}
	}
	if l.incumbent() == s.self {
		d.lead(s)
	}

	d.judge(s, l)
	d.sight = s
	if s.Check != "" {
		d.result = s.Check
	}
	return l
}

// count adds the time since the last step to what has held in both.
func (d *database) count(s sight) {
	if s.Check == Passes && d.result != Passes && !d.Contested {
		d.rose = s.now
	}

	last := d.sight
	switch {
	case s.Check == Passes:
		d.asReplica = 0
		if s.continues && d.beside(s) && d.beside(last) {
			d.overlap += s.now - last.now
		}
	case s.continues && s.Check == Fails && last.Check == Fails && s.primary && last.primary:
		d.asReplica += s.now - last.now
	}

	// Only a director that would hear the incumbent can tell that it is absent.
	d.sawOne = d.sawOne || s.primary
	listens := s.continues && (s.inTouch() || s.pair && !s.cutOff)
	if s.primary || !listens {
		d.vacantAt = s.now + patience
		if !d.sawOne {
			d.vacantAt = s.now + bootPatience
		}
	}
}

// lead prepares the incumbent's mark for the case that another director takes over.
func (d *database) lead(s sight) {
	d.Contested = false
	d.overlap = 0
	d.asReplica = 0
	if s.Serves || s.Announces {
		d.trusted = 0
	}

	// Out of touch, this director may have a successor already, and its database may merely be restarting.
	ends := s.Check == Fails && d.result == Passes && (s.inTouch() || d.Alone)
	switch {
	case s.Check == Passes:
		d.Mark = deposed
		d.fell = false
	case ends && s.heir:
		d.Mark = replica
	case ends:
		d.fell = true
	}

	// A director that has stalled, or has lost its own network, does not know which of the two has gone.
	sawItGo := s.Serves || s.continues && d.sight.inTouch()
	switch {
	case !s.pair || s.inTouch(), s.cutOff && d.aloneAt != 0 && s.now < d.aloneAt+patience:
		d.Alone = false
	case !d.Alone && sawItGo && !s.cutOff:
		d.Alone = true
		d.aloneAt = s.now
	}
}

// follow changes the mark of a director that is not the incumbent.
func (d *database) follow(s sight) {
	d.Alone = false
	if d.Mark == "" && s.Check == Fails {
		d.Mark = replica
	}

	if d.asReplica >= rejoinTime {
		switch {
		case d.fell:
			d.Mark = demoted
		case d.Mark == deposed:
			d.Mark = rejoined
		case d.Mark == rejoined && d.asReplica >= settleTime:
			d.Mark = settled
		}
		d.fell = false
		d.Contested = false
		d.overlap = 0
	}
	if !d.beside(s) {
		return
	}

	d.Contested = d.Contested || d.Mark != replica || d.overlap > switchoverTime
	wasPrimary := d.Mark != "" && d.Mark != replica
	if wasPrimary && d.overlap > switchoverTime || d.Mark == rejoined && d.overlap > rejoinTime {
		d.Mark = deposed
		d.fell = false
	}
}

// takesOver reports whether this director has begun to serve as the primary.
func (d *database) takesOver(s sight, l Lineage) bool {
	switch {
	case s.Check != Passes:
		return false
	case s.first: // a reload has made its check a primary check
		return s.Serves || s.Announces && !s.primary
	case s.now < d.trusted:
		return s.Serves || s.Announces
	}

	// In a switchover, both directors announce an anycast group.
	sole := s.Announces && (!s.primary || len(l) == 0)
	return (s.Serves || sole) && d.doubt(s, l) == None
}

// doubt returns what speaks against this director, apart from a lack of answers.
func (d *database) doubt(s sight, l Lineage) Doubt {
	incumbent := l.incumbent()
	switch {
	case s.now < d.trusted || incumbent == "":
		return None
	case incumbent == s.self && s.primary && !s.Serves && !s.Announces:
		return Yields
	case incumbent == s.self:
		return None
	case d.Mark == deposed && !d.fell:
		return Deposed
	case d.Mark == replica && !d.Contested:
		return None
	}

	// In order means that the incumbent's check may have failed before this one passed, and was only slow to tell.
	vacant := s.incumbentFails && !s.primary
	inOrder := s.Check == Passes && s.incumbentFailed <= d.rose
	handedOver := !s.heir && s.now-s.incumbentFailed >= patience && (inOrder || d.Mark != rejoined)
	switch {
	case vacant && inOrder && d.sawOne && (d.Mark == demoted || d.fell):
		return None
	case vacant && handedOver && d.Contested:
		return None
	case d.Contested:
		return Contested
	case s.now < d.vacantAt:
		return Early
	}
	return None
}

// judge sets the verdict and the stance.
func (d *database) judge(s sight, l Lineage) {
	v := Verdict{Doubt: d.doubt(s, l), Since: d.verdict.Since, Until: s.heardUntil, Incumbent: l.incumbent()}
	if v.Doubt != d.verdict.Doubt || s.Check != d.sight.Check {
		v.Since = s.now
	}

	// A majority would leave a pair without a failover, so only a director that may have a successor needs its peer.
	mayHaveSuccessor := v.Incumbent == s.self && !d.Alone || v.Incumbent == "" && d.Mark == deposed
	switch {
	case s.now < d.trusted:
		v.Until = max(v.Until, d.trusted)
	case !s.asked:
		v.Until = 0
	case s.pair && !mayHaveSuccessor:
		v.Until = forever
	case s.pair && s.inTouch(): // the next step may find it alone
		v.Until = s.now + freshTime
	}
	d.verdict = v

	d.failed = s.now - s.FailsFor
	switch {
	case s.Check != Passes || v.Doubt == None:
		d.stance = s.Check
	case v.Doubt == Deposed:
		d.stance = Stale
	default:
		d.stance = Waits
	}
}
