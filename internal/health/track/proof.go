package track

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Proof says when an object is known to have worked. Its times have a monotonic reading.
type Proof struct {
	// Kind is as in State.
	Kind    string
	Groups  ipvs.GroupNames
	Primary bool
	// Until is the start of the last passed attempt, not counting those that have yet to end a Failure. It is zero if none
	// has passed. If the object's end is signalled, it is now, or that moment. Nothing signals that a port closes, so a Failure
	// can take Until back by one interval.
	Until time.Time
	// Failure says why the object does not work, regardless of damping. It is empty if the object works, or has had no result.
	Failure string
	// Since is when the first of the passed attempts ended that led to the present verdict. It is zero during a Failure.
	Since time.Time
	// Coarse says that Until may be early, or Since late, by more than 1.5 s.
	Coarse bool
	// PortUnknown marks a process or unit that was never seen to listen for the clients. It may have refused clients while it ran.
	PortUnknown bool
	// Listens marks a process or unit that listens for the VIPs, and PortClosed one whose only Failure is that it no longer does.
	Listens, PortClosed bool
	// Reconfigured says that such a program seems to run without that port on purpose, instead of stopping or starting.
	Reconfigured bool
	// Pending marks an object with OwnerOnly that has had no result since this director's last change of role. That is its Failure.
	Pending bool
	// Starting means that the Failure is only that such an object has not had its time to start yet.
	Starting bool
	// Unstarted means that the Failure is only that such an object has no verdict, and that its hook could not run.
	Unstarted bool
	// Program is as in State.
	Program string
}

// precision is the largest error of a Proof that is not coarse.
const precision = 1500 * time.Millisecond

// An attempt is one probe of an object, or one look at it.
type attempt struct {
	sight
	began time.Time
	// decisive says that the undamped verdict agrees with the attempt, and heldBack that the object passes only by that verdict.
	decisive, heldBack bool
	// lasted is the age of the fault that the attempt may begin.
	lasted time.Duration
}

// evidence is what the attempts have shown.
type evidence struct {
	cause        string // empty: the undamped verdict is no failure
	until, since time.Time
	last         attempt
	// slow says that the attempts around the last change were far apart.
	slow bool
}

// signalled reports whether e passes, and its end would be noticed at once.
func (e *entry) signalled() bool {
	signals := e.Interface != "" || e.program() && !e.Counted
	return signals && e.unknown.Message == "" && e.cause == "" && e.last.problem == ""
}

// workedUntil returns the last time before a at which e is known to have worked.
func (e *entry) workedUntil(a attempt) time.Time {
	if ended := a.began.Add(-minPause); a.problem != "" && e.signalled() && ended.After(e.until) {
		return ended
	}
	return e.until
}

// prove adds an attempt that has just ended to the evidence.
func (e *entry) prove(a attempt) {
	passed := a.problem == ""
	if !passed && e.last.problem == "" {
		e.until = e.workedUntil(a)
		e.slow = !e.until.IsZero() && a.began.Sub(e.until) > precision
	}
	if passed && e.since.IsZero() {
		e.since = time.Now()
		e.slow = e.cause != "" && e.since.Sub(e.last.began) > precision
	}
	if a.decisive {
		e.cause = a.problem
	}
	if passed && e.cause == "" {
		e.until = a.began
	} else if !passed && e.cause != "" {
		e.since = time.Time{}
	}
	e.last = a
}

// Proofs returns one Proof for each object that is not optional, for those clients. Changed tells of each change of a
// Failure. It makes no system call.
func (t *Tracker) Proofs(clients Audience) (list []Proof) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if e.Optional {
			continue
		}
		p := e.proof(clients)
		p.Pending = e.OwnerOnly && !e.checked
		if t.unstarted(e) {
			p.Failure, p.Unstarted = e.unknown.Message, true
		}
		if p.Pending || p.Failure != "" && t.excused(e) && !t.startHasFailed(e) {
			p.Failure, p.Starting = e.notUp(), true
			p.PortClosed, p.Reconfigured, p.Unstarted = false, false, false
		}
		list = append(list, p)
	}
	return list
}

func (e *entry) proof(clients Audience) Proof {
	p := Proof{Kind: e.kind, Groups: e.Groups, Primary: e.Primary, Until: e.until, Failure: e.cause, Since: e.since}
	p.Coarse = e.Interface == "" && (e.slow || time.Duration(e.Check.Interval) > precision)
	if e.signalled() {
		p.Until = time.Now()
	}
	if e.program() {
		p.Program = e.failing.Tracked
	}
	some := bestPort(e.ports, clients.VIPs)
	switch best := bestPort(clients.needed(e.ports), clients.VIPs); {
	case best == nil:
		// A port without clients proves nothing, whether it opens or closes.
		p.Listens = some != nil && some.open
		unrelated := some == nil || len(clients.Used) > 0
		p.PortUnknown = unrelated && e.program() && !(e.OwnerOnly && e.until.IsZero())
	case best.closed():
		p.PortClosed = p.Failure == ""
		p.Reconfigured = p.PortClosed && best.left
		p.Failure = cmp.Or(p.Failure, fmt.Sprintf("%s no longer listens on port %d", cmp.Or(e.Process, e.Unit), best.socket.Local.Port()))
		p.Until = slices.MinFunc([]time.Time{p.Until, best.until}, time.Time.Compare)
	default:
		p.Listens = true
		if best.since.After(p.Since) {
			p.Since = best.since
		}
	}
	if p.Failure != "" {
		p.Since = time.Time{}
	}
	return p
}

// bestPort returns the port for vips that has been open longest, or else the one that closed last, or nil.
func bestPort(ports []port, vips []netip.Addr) (best *port) {
	for i, p := range ports {
		better := best == nil || p.open && p.since.Before(best.since) || best.closed() && p.until.After(best.until)
		if better && slices.ContainsFunc(vips, p.accepts) {
			best = &ports[i]
		}
	}
	return best
}
