package attach

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

const (
	// After an address has arrived, a former owner's late request may still take it away.
	watchTime     = time.Minute
	watchInterval = 5 * time.Second
	ownerInterval = time.Minute
	// standbyInterval is also how long a standby believes that an address is still here.
	standbyInterval = 10 * time.Minute

	// settleTime is the least time that the provider gets for a request that it has accepted.
	settleTime = 5 * time.Second
	maxBackoff = 30 * time.Second
	// doubts is the number of unknown answers in a row after which a standby is a worse successor.
	doubts = 3
	// maxOthers is the number of directors that may have to fail before the last one stays.
	maxOthers = 6
)

// An answer is what verify says about an address.
type answer int

const (
	unknown answer = iota
	here
	elsewhere
)

// A verb names a command, as the configuration does.
type verb string

const (
	run    verb = "run"
	verify verb = "verify"
)

// A job is one command for one address.
type job struct {
	id   uint64
	verb verb
	vip  netip.Addr
	slot slot.ID
	term uint64
}

// A result is the end of a job.
type result struct {
	job
	answer  answer // of verify
	problem string // why run has failed, or the answer is unknown
	remedy  string // for problem; empty: none is known
}

// A claim is a VIP of the table.
type claim struct {
	vip   netip.Addr
	owned bool    // this host has it, and its fence is open
	slot  slot.ID // of its group
}

// An address is what the rules know about a VIP.
type address struct {
	claim
	since time.Time // when owned or attached last changed, or the term of an attached address

	job  uint64 // the command that is running; 0: none
	next verb
	due  time.Time

	attached  bool      // owned, and the last clear answer since then is here
	taken     bool      // owned, and the provider has moved it away since it was attached
	cutOff    bool      // taken, perhaps by the other half of a pair, and clients cannot reach it here
	askedAt   time.Time // when verify last ended
	hereAt    time.Time // when it was last taken to be here; zero: the provider has denied it since, or it is long ago
	answer    answer    // the last one since owned changed
	unknowns  int       // in a row
	unknownAt time.Time // the first of them
	problem   string    // of the last verify
	remedy    string    // for the last run, or a later problem of verify

	attempt
	failedAt time.Time // when this director last gave up on it; zero: it has not, or is eligible again
}

// An attempt lasts from the first run until the address is attached, or no longer owned.
type attempt struct {
	began   time.Time
	runs    int
	again   time.Time // when to repeat run
	refusal string    // of the last run
	gaveUp  bool
}

// rules decides which commands run, and what their results mean. It has no I/O, goroutine or clock.
type rules struct {
	timeout time.Duration
	term    uint64
	list    []*address // in the order of the table
	byVIP   map[netip.Addr]*address
	jobs    uint64 // ever started
	// failed has the VIPs whose last attempt has failed, or is failing. A standby cannot try run, so neither time nor
	// verify ends that: only the arrival of the address does.
	failed map[netip.Addr]bool
}

// newRules returns the rules of a director whose last attempts have failed for the given VIPs.
func newRules(timeout time.Duration, failed []netip.Addr) *rules {
	r := &rules{timeout: timeout, failed: map[netip.Addr]bool{}}
	for _, v := range failed {
		r.failed[v] = true
	}
	return r
}

// set takes the VIPs of the table, and raft's term.
func (r *rules) set(now time.Time, claims []claim, term uint64) {
	before := r.byVIP
	r.list, r.byVIP = nil, make(map[netip.Addr]*address, len(claims))
	for _, c := range claims {
		a := before[c.vip]
		if a == nil {
			a = &address{claim: claim{vip: c.vip}, since: now, next: verify, due: now}
		}
		if a.slot = c.slot; c.owned != a.owned {
			a.change(now, c.owned)
		} else if a.attached && term != r.term { // the other half of a pair may have served too
			a.since, a.due = now, now
		}
		r.list, r.byVIP[c.vip] = append(r.list, a), a
	}
	r.term = term
	// A standby keeps all: it may not know the table yet, or lack an interface for a while.
	if slices.ContainsFunc(claims, func(c claim) bool { return c.owned }) {
		maps.DeleteFunc(r.failed, func(v netip.Addr, _ bool) bool { return r.byVIP[v] == nil })
	}
}

// setCutOff takes the VIPs whose network this host has lost. Those that were taken away are not taken back.
func (r *rules) setCutOff(lost map[netip.Addr]bool) {
	for _, a := range r.list {
		if a.cutOff && !lost[a.vip] {
			a.job = 0 // a command that began without a network may hang
		}
		a.cutOff = a.taken && lost[a.vip]
	}
}

// owned returns the sorted addresses that this host owns.
func (r *rules) owned() (list []netip.Addr) {
	for _, a := range r.list {
		if a.owned {
			list = append(list, a.vip)
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return list
}

// failures returns failed, sorted.
func (r *rules) failures() []netip.Addr {
	return slices.SortedFunc(maps.Keys(r.failed), netip.Addr.Compare)
}

// change begins or ends this host's ownership, and abandons the command that is running.
func (a *address) change(now time.Time, owned bool) {
	if a.attached {
		a.hereAt = now
	} else if now.Sub(a.hereAt) >= standbyInterval {
		a.hereAt = time.Time{}
	}
	*a = address{claim: claim{a.vip, owned, a.slot}, since: now, next: run, due: now, hereAt: a.hereAt, failedAt: a.failedAt}
	if !owned {
		a.next, a.due = verify, now.Add(watchInterval)
	}
}

// wants reports whether j is still of use. If not, its command must be killed.
func (r *rules) wants(j job) bool {
	a := r.byVIP[j.vip]
	return a != nil && a.job == j.id
}

// step lets the time pass, and returns the commands to start.
func (r *rules) step(now time.Time) (start []job) {
	free, some := command.MaxAttaching, r.someHere()
	var ready []*address
	for _, a := range r.list {
		if !a.gaveUp && r.hopeless(now, a, some.Has(a.slot)) {
			a.gaveUp, a.failedAt = true, now
		}
		// An operator or a crash may end a failing attempt long before the timeout does. The director then stays
		// eligible, but gets no failback, and comes last among equally healthy standbys.
		if a.refusal != "" || !a.began.IsZero() && now.Sub(a.began) >= min(settleTime, r.timeout) {
			r.failed[a.vip] = true
		}
		if _, due := a.plan(); a.job != 0 {
			free--
		} else if !now.Before(due) {
			ready = append(ready, a)
		}
	}
	slices.SortStableFunc(ready, func(a, b *address) int { return cmp.Or(cmp.Compare(a.rank(), b.rank()), a.due.Compare(b.due)) })
	for _, a := range ready[:min(len(ready), free)] {
		r.jobs++
		a.job = r.jobs
		next, _ := a.plan()
		if next == run && a.began.IsZero() { // the wait for a turn does not count
			a.began = now
		}
		start = append(start, job{id: a.job, verb: next, vip: a.vip, slot: a.slot, term: r.term})
	}
	return start
}

// plan returns the next command, and its time. While run is held back, verify notices if the address returns.
func (a *address) plan() (verb, time.Time) {
	if a.cutOff && a.next == run {
		return verify, a.askedAt.Add(watchInterval)
	}
	return a.next, a.due
}

// rank orders the commands that are due: first those of addresses whose timeout is running, last the routine.
func (a *address) rank() int {
	switch {
	case !a.attaching():
		return 2
	case a.next == run:
		return 1
	}
	return 0
}

func (a *address) attaching() bool { return a.owned && !a.attached }

// slotsWith returns the slots that have an address for which is returns true.
func (r *rules) slotsWith(is func(*address) bool) (slots slot.Set) {
	for _, a := range r.list {
		if is(a) {
			slots |= slot.Of(a.slot)
		}
	}
	return slots
}

// someHere returns the slots whose move may take working addresses from this host.
func (r *rules) someHere() slot.Set {
	return r.slotsWith(func(a *address) bool { return a.owned && !a.hereAt.IsZero() })
}

func (r *rules) overdue(now time.Time, a *address) bool {
	return !a.began.IsZero() && now.Sub(a.began) >= r.timeout
}

// hopeless reports whether another director should try a. If some of its group are here, only a clear answer moves them.
func (r *rules) hopeless(now time.Time, a *address, someHere bool) bool {
	return r.overdue(now, a) && (!someHere || a.answer == elsewhere)
}

// finish takes the result of a command.
func (r *rules) finish(now time.Time, res result) {
	if !r.wants(res.job) {
		return
	}
	a := r.byVIP[res.vip]
	a.job = 0
	a.remedy = a.remedyAfter(res)
	if res.verb == run {
		a.ran(now, res.problem)
		return
	}
	a.note(now, res)
	switch {
	case !a.owned:
		// A director that has given up is not eligible for at least 10 minutes, so that the others get their attempts first.
		if a.answer != unknown && now.Sub(a.since) >= max(standbyInterval, maxOthers*r.timeout) {
			a.failedAt = time.Time{}
		}
		a.due = now.Add(a.standbyPause(now))
	case a.attached && a.answer == elsewhere:
		a.attached, a.taken, a.since, a.next, a.due = false, true, now, run, now
	case a.attached:
		a.due = now.Add(a.watchPause(now))
	case a.answer == here:
		a.attached, a.taken, a.cutOff, a.since, a.attempt, a.failedAt = true, false, false, now, attempt{}, time.Time{}
		delete(r.failed, a.vip)
		a.next, a.due = verify, now.Add(watchInterval)
	case a.next == run: // it was held back, and stays due
	default:
		a.retry(now)
	}
}

func (a *address) remedyAfter(res result) string {
	if res.verb == verify && res.problem == "" { // the reason why run has failed remains
		return a.remedy
	}
	return res.remedy
}

// ran takes the end of run. Even after a failure the address may be here.
func (a *address) ran(now time.Time, refusal string) {
	pause := backoff(time.Second, a.runs, maxBackoff)
	if refusal == "" {
		pause = max(pause, settleTime)
	}
	a.runs++
	a.again, a.refusal, a.next, a.due = now.Add(pause), refusal, verify, now
}

// note records the answer of verify.
func (a *address) note(now time.Time, res result) {
	a.answer, a.problem, a.askedAt = res.answer, res.problem, now
	switch res.answer {
	case here:
		a.hereAt, a.unknowns = now, 0
	case elsewhere:
		a.hereAt, a.unknowns = time.Time{}, 0
	case unknown:
		if a.unknowns++; a.unknowns == 1 {
			a.unknownAt = now
		}
	}
}

// retry plans the next command for an address that has not arrived. Only a request that is under way is worth polling.
func (a *address) retry(now time.Time) {
	poll := now.Add(backoff(time.Second, a.runs-1, watchInterval))
	if a.refusal == "" && a.answer == elsewhere && poll.Before(a.again) {
		a.due = poll
	} else {
		a.next, a.due = run, a.again
	}
}

func (a *address) watchPause(now time.Time) time.Duration {
	if now.Sub(a.since) < watchTime {
		return watchInterval
	}
	return ownerInterval
}

func (a *address) standbyPause(now time.Time) time.Duration {
	switch a.answer {
	case here: // until the successor has it
		return a.watchPause(now)
	case unknown:
		return backoff(watchInterval, a.unknowns-1, ownerInterval)
	}
	return standbyInterval
}

// backoff returns first, doubled n times, but at most limit.
func backoff(first time.Duration, n int, limit time.Duration) time.Duration {
	return min(first<<min(n, 10), limit)
}
