package conns

// These are times in seconds.
const (
	// reprieve is what the kernel gives a template that would expire while it has connections (ip_vs_conn_expire).
	reprieve = 60
	// refresh is the time in which a master daemon sends a template only once, however often its client connects.
	refresh = 10
	// rounding covers the whole seconds of two timers.
	rounding = 2
)

// A lifetime says when a template must end, where the kernel's timer does not. Its times are seconds since boot.
//
// A timer is too short while the client's connections are copies, which keep no template. It is too long after a sync
// record, which has one number for the timer and for the timeout that the next connection restarts it with.
type lifetime struct {
	due  int64 // the end of the timeout of the client's last new connection
	held int64 // a reprieve after the end of its connections; 0 = it had none

	// A timer that is neither the one last seen nor the one last set was restarted, by a connection or a sync record.
	seen, set int64
	local     int32 // connections that this kernel had scheduled
	cut       bool  // the template has only the rest of its time for a timeout
	skipped   bool  // the last look did not find the template
}

func (l lifetime) end() int64 { return max(l.due, l.held) }

// describes reports whether nothing has restarted the timer since l was made.
func (l lifetime) describes(timer, slack int64) bool {
	near := func(t int64) bool { return t != 0 && max(t-timer, timer-t) <= slack }
	return near(l.seen) || near(l.set)
}

// A tally sums up the connections of a template.
type tally struct {
	local, copies int32
	left          uint32 // seconds until the last one expires
	unlisted      bool   // the owner lacked one of them at the last comparison
}

// A sighting is what one look at the kernel shows of a template. Its times are seconds.
type sighting struct {
	tally
	now       int64
	pause     int64 // until the next look
	slack     int64 // by which two readings of one timer may differ
	timer     int64 // when the kernel would end the template
	timeout   int64 // of the service
	onePacket bool  // the service keeps no connections
	elsewhere bool  // another director serves the client
	original  int64 // when the owner's template was to end, at the last comparison; 0 = not known
	unused    bool  // the client is known to have opened no connection since that comparison
	watched   bool  // no connection can have come and gone since the last look
}

// after returns the lifetime of a template after a sighting, and the timeout to give to the kernel, or 0. The zero
// lifetime means that the kernel's timer is right. In doubt, a template lasts longer.
func (l lifetime) after(s sighting) (next lifetime, timeout int64) {
	connected := s.local+s.copies > 0
	restarted := !l.describes(s.timer, s.slack) || s.local > l.local || s.unlisted && s.original != 0
	returned := l.cut && (connected || restarted && s.timer > l.set)
	// Only the director that serves may leave a template to its kernel: a master daemon sends each reprieve to all others.
	kernelHolds := s.local > 0 && s.copies == 0 && !s.elsewhere
	// A connection would have left a lifetime, however old the last comparison has become.
	idle := l == lifetime{} && !connected && s.watched
	switch {
	case returned:
		l.due = s.now + s.timeout
	case s.unused:
		l.due = s.original
	case restarted && kernelHolds:
		return lifetime{}, 0
	case idle:
		l.due = max(s.timer, s.original)
	case restarted && s.original != 0:
		l.due = max(s.timer+refresh, s.original)
	case restarted:
		l.due = s.timer
	default:
		l.due = max(l.due, s.original)
	}
	if connected {
		l.held = max(l.held, s.now+min(int64(s.left), s.pause)+reprieve)
	}
	if ownClient := s.elsewhere && s.unlisted && s.local > l.local; ownClient { // the owner's template does not know of it
		l.held = max(l.held, s.timer)
	}

	rest := l.end() - s.now
	short, long := s.timer < l.end()-s.slack, s.timer > l.end()+s.slack
	if !short && !long && l.held <= s.now && !l.cut {
		return lifetime{}, 0
	}
	// Without connections, nothing would keep a cut template until the next look if its client returned.
	ends := rest <= 0 || rest <= s.pause && !s.onePacket
	urgent := s.timer-s.now <= 2*s.pause+s.slack
	switch {
	case returned || short && urgent && !ends:
		timeout, l.cut = max(s.timeout, reprieve, 3*s.pause), false
	case ends && (short || long):
		timeout, l.cut = max(rest, 1), true
	}
	l.seen, l.set = s.timer, s.timer
	if timeout != 0 {
		l.set = s.now + timeout
	}
	l.local = s.local
	l.skipped = false
	return l, timeout
}
