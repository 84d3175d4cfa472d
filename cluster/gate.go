package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// inquiryTimeout limits one call of Config.Proof.
	inquiryTimeout = 8 * time.Second
	// answerAge is how long the result of an inquiry counts. For a failure, that is the pause before the next one.
	answerAge = 500 * time.Millisecond
	// maxGateWait is the longest wait of an operator's request. Its own deadline is normally shorter.
	maxGateWait = 45 * time.Second
	// yieldPatience is how long the leader's loop waits at the gate of a voter that is to give up its groups. It is short,
	// because that loop also hands over for a fault. A slower proof is found in a later round.
	yieldPatience = 100 * time.Millisecond
	// startTime is how long an agent may need to answer after it has been started.
	startTime = 2 * time.Second
)

// errInquiring means that the first inquiry of a move has not ended yet.
var errInquiring = errors.New("has not yet proved that it has the connections")

// A moveGate stands before every planned move: an owner that is Fitness.Patient hands a slot only to a director that has just
// passed Config.Proof. The loops that move slots ask it in each round and never wait, so a fault of the owner still
// moves them at once.
type moveGate struct {
	*base
	groups  func() slot.Set           // see serving.Groups.Patient
	calls   func(address string) bool // see blockWatch.calls
	advance func()                    // wakes the machine of the groups

	mu        sync.Mutex
	inquiries map[inquiryKey]*inquiry
	reserved  [slot.Count]string // the heir that has passed for this node's stop, by id
	changed   notify.Change      // an inquiry has ended
}

// An inquiryKey lets all groups share one inquiry.
type inquiryKey struct {
	heir   string
	groups bool
}

// An inquiry asks one director for its proof.
type inquiry struct {
	slots slot.Set  // that it covers, and that have not used it yet
	ended time.Time // zero: it is running
	kept  bool      // its proof is for a later round of the leader; see keep

	// While it runs, these are the results of the one before.
	lacks  error // why there is no proof
	absent bool  // the director does not answer or does not want the slots, so it is no reason to wait
}

// awaited reports whether a move may still be waiting for q. Each of them asks again within idleInterval.
func (q *inquiry) awaited() bool {
	return q.ended.IsZero() || time.Since(q.ended) < answerAge+idleInterval
}

// counts reports whether the result of q, which has ended, is still new enough.
func (q *inquiry) counts() bool {
	if q.kept && q.lacks == nil {
		return q.awaited()
	}
	return time.Since(q.ended) < answerAge
}

// keep makes the running inquiries of groups count until the leader asks again. A silent voter delays that beyond answerAge.
func (g *moveGate) keep() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for key, q := range g.inquiries {
		q.kept = q.kept || key.groups && q.ended.IsZero()
	}
}

// reason returns the value of State.MoveWaits.
func (g *moveGate) reason() (why string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, q := range g.inquiries {
		if q.lacks != nil && q.slots != 0 && q.awaited() {
			why = max(why, q.lacks.Error()) // any one will do, but it must not change with the order of the map
		}
	}
	return why
}

// patient returns the slots whose moves must pass the gate: the groups, or slot.Default.
func (g *moveGate) patient(groups bool) (slots slot.Set) {
	if g.cfg.Proof == nil || g.cfg.Witness {
		return 0
	}
	if !groups {
		return slots.With(slot.Default, g.cfg.Owner.Fitness().Patient)
	}
	return g.groups()
}

// choose returns the director to which a slot may move now, or why it must stay. heirs are the ids of the candidates, the
// best first, and there is at least one. A later one is asked only when those before it have failed. Each proof is
// good for one move. choose does not block, and does not call the machines.
func (g *moveGate) choose(id slot.ID, heirs []string) (string, error) {
	heir, _, err := g.decide(id, heirs)
	if err != nil {
		return "", err
	}
	return cmp.Or(heir, heirs[0]), nil
}

// decide is like choose, but heir is "" if the slot needs no proof. proven is false also if all heirs are absent.
func (g *moveGate) decide(id slot.ID, heirs []string) (heir string, proven bool, err error) {
	patient := g.patient(id != slot.Default)
	g.mu.Lock()
	defer g.mu.Unlock()

	heir, proven, err = g.foresee(id, heirs, patient)
	if heir != "" {
		g.use(id)
	}
	return heir, proven, err
}

// chooseAll is like choose for groups that move together or not at all, or one might return before the next has passed.
// With an error, it uses up no proof, and the result has heirs[0] for the groups that have not passed.
func (g *moveGate) chooseAll(heirs map[slot.ID][]string) (chosen map[slot.ID]string, shut error) {
	patient := g.patient(true)
	g.mu.Lock()
	defer g.mu.Unlock()

	chosen = map[slot.ID]string{}
	for _, id := range slices.Sorted(maps.Keys(heirs)) {
		heir, _, err := g.foresee(id, heirs[id], patient)
		chosen[id] = cmp.Or(heir, heirs[id][0])
		shut = cmp.Or(shut, err)
	}
	if shut != nil {
		return chosen, shut
	}

	for id := range chosen {
		g.use(id)
	}
	return chosen, nil
}

// foresee is like decide, but uses up no proof. The caller holds g.mu.
func (g *moveGate) foresee(id slot.ID, heirs []string, patient slot.Set) (heir string, proven bool, err error) {
	if g.leaving.Load() && patient.Has(id) && slices.Contains(heirs, g.reserved[id]) {
		return g.reserved[id], true, nil
	}
	if g.leaving.Load() || !patient.Has(id) {
		return "", false, nil
	}

	var lacks error
	for _, heir := range heirs {
		switch q := g.inquire(id, heir, patient); {
		case q.lacks != nil:
			lacks = cmp.Or(lacks, q.lacks)
		case q.absent:
		case q.ended.IsZero():
			return "", false, cmp.Or(lacks, fmt.Errorf("%s %w", g.book.get(heir).Name, errInquiring))
		default:
			return heir, true, nil
		}
	}
	if lacks != nil {
		return "", false, lacks
	}
	return heirs[0], false, nil
}

// use notes that a slot moves. If it returns, no earlier inquiry counts for it. The caller holds g.mu.
func (g *moveGate) use(id slot.ID) {
	for _, q := range g.inquiries {
		q.slots = q.slots.With(id, false)
	}
}

// reserve makes heir the choice for a slot once this node is leaving.
func (g *moveGate) reserve(id slot.ID, heir string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reserved[id] = heir
}

// reservedHeir returns the choice of reserve, or "".
func (g *moveGate) reservedHeir(id slot.ID) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.reserved[id]
}

// inquire returns the inquiry that decides on heir, and begins one if there is none. The caller holds g.mu.
func (g *moveGate) inquire(id slot.ID, heir string, patient slot.Set) *inquiry {
	key := inquiryKey{heir, id != slot.Default}
	last := g.inquiries[key]
	if last != nil && (last.ended.IsZero() || last.slots.Has(id) && last.counts()) {
		return last
	}

	q := &inquiry{slots: patient}
	if last != nil && last.slots.Has(id) && last.awaited() {
		q.lacks, q.absent = last.lacks, last.absent
	}
	if g.inquiries == nil {
		g.inquiries = map[inquiryKey]*inquiry{}
	}
	g.inquiries[key] = q

	go g.run(q, g.entryOf(heir), patient)
	return q
}

// run carries q out, and wakes all that may wait for it.
func (g *moveGate) run(q *inquiry, heir entry, slots slot.Set) {
	ctx, cancel := context.WithTimeout(g.work, inquiryTimeout)
	defer cancel()
	absent, lacks := g.prove(ctx, heir, slots)

	g.mu.Lock()
	first := q.lacks == nil
	q.ended, q.absent, q.lacks = time.Now(), absent, lacks
	g.mu.Unlock()

	if lacks != nil && first && g.work.Err() == nil {
		g.log.Warn("a planned move waits", "reason", lacks)
	}
	g.changed.Tell()
	g.wakeLeader.Send()
	g.advance()
}

// prove asks heir for its proof.
func (g *moveGate) prove(ctx context.Context, heir entry, slots slot.Set) (absent bool, lacks error) {
	h, err := g.greetStarting(ctx, heir)
	_, answered := g.book.lastAnswers()[heir.ID]
	starts := g.stopping.Load() && g.calls(heir.Address)
	unwilling := h.Fitness.Class == lease.WitnessClass && (!h.Fitness.Barred || slots.Has(slot.Default))

	switch {
	case err != nil && (answered || starts): // a busy director is worth a wait, and a lost one misses the next round
		g.wakePeers.Send()
		return false, fmt.Errorf("%s does not answer", heir.Name)
	case err != nil, unwilling, h.Stops && g.stopping.Load():
		return true, nil
	case h.Stops:
		return false, fmt.Errorf("the agent on %s is shutting down", heir.Name)
	}

	if err := g.cfg.Proof(ctx, heir.ID, slots); err != nil {
		return false, fmt.Errorf("%s may lack connections: %w", heir.Name, err)
	}
	return false, nil
}

// greetStarting returns the hello of e. A stop cannot be taken back, so it gives an agent that is just starting time to answer.
func (g *moveGate) greetStarting(ctx context.Context, e entry) (hello, error) {
	if !g.stopping.Load() {
		return g.greet(ctx, e)
	}

	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	for {
		// A connection from before the host's boot may hang, so each attempt gets only half of the time.
		asked, cancel := context.WithTimeout(ctx, startTime/2)
		h, err := g.requests.hello(asked, e.ID, e.Address)
		cancel()
		if err == nil || !notify.Sleep(ctx, pollInterval) {
			return h, err
		}
	}
}

// await is like choose, but waits until ctx ends.
func (g *moveGate) await(ctx context.Context, id slot.ID, heirs []string) (string, error) {
	for {
		changed := g.changed.Next()
		heir, err := g.choose(id, heirs)
		if err == nil || !awaitNews(ctx, changed) {
			return heir, err
		}
	}
}

// awaitNews returns when the gate may decide otherwise, or false when ctx ends.
func awaitNews(ctx context.Context, inquired <-chan struct{}) bool {
	select {
	case <-inquired:
	case <-time.After(pollInterval): // the owner may get a fault
	case <-ctx.Done():
		return false
	}
	return true
}

// A shutGate is the error of a task on the leader loop that must not wait there.
type shutGate struct {
	error
	heirs []string
}

// check is choose for a task of throughGate. passed is the heir for which that has waited, or "".
func (g *moveGate) check(heirs []string, passed string) (string, error) {
	if passed != "" {
		return passed, nil
	}
	heir, err := g.choose(slot.Default, heirs)
	if err != nil {
		return "", shutGate{err, heirs}
	}
	return heir, nil
}

// throughGate runs a task that may move slots on the leader loop. While a gate is shut, it waits outside that loop, and then
// runs the task again.
func (g *moveGate) throughGate(ctx context.Context, run func(ctx context.Context, passed string) ([]byte, error)) ([]byte, error) {
	waiting, cancel := untilAnswerIsDue(ctx)
	defer cancel()

	for passed := ""; ; {
		answer, err := onLeader(ctx, g.base, func(ctx context.Context) ([]byte, error) { return run(ctx, passed) })
		shut, ofDefault := errors.AsType[shutGate](err)

		switch {
		case ofDefault:
			if passed, err = g.await(waiting, slot.Default, shut.heirs); err != nil {
				return nil, refuseUnproven(err)
			}
		case !errors.Is(err, errUnproven):
			return answer, err
		default:
			end, _ := waiting.Deadline()
			if time.Until(end) < yieldPatience || !notify.Sleep(waiting, leaderInterval) {
				return nil, fmt.Errorf("%w: %v", ErrRefused, err)
			}
			passed = ""
		}
	}
}

// untilAnswerIsDue returns a context that ends shortly before a request's, so that its caller learns why it has failed.
func untilAnswerIsDue(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := maxGateWait
	if deadline, set := ctx.Deadline(); set {
		left := time.Until(deadline)
		limit = min(limit, left-min(left/4, time.Second))
	}
	return context.WithTimeout(ctx, limit)
}

// refuseUnproven returns the answer to an operator whose move has waited in vain.
func refuseUnproven(why error) error {
	return fmt.Errorf("%w: nothing was moved, because %w; see: ipvs-ha status sync", ErrRefused, why)
}

// postponed returns f as it stands while the gate is shut for the reason err.
func (f Failback) postponed(err error) Failback {
	if !errors.Is(err, errInquiring) {
		f.Due, f.Obstacle, f.Remedy = time.Time{}, err.Error(), "see: ipvs-ha status sync"
	}
	return f
}
