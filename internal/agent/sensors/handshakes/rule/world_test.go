package rule

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"
)

var epoch = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// What becomes of a connection, with the answer that a tap would see if it were looking.
var (
	replied  = Sample{Outcome: Replied, Asked: true}
	greeted  = Sample{Outcome: Replied, Asked: true, Greeted: true}
	download = Sample{Outcome: Replied}
	aborted  = Sample{Outcome: Waiting, Asked: true, Answer: Finished}
	logged   = Sample{Outcome: Connected, Asked: true}
	checked  = Sample{Outcome: Connected}
	probed   = Sample{Outcome: Probed}

	dropped   = Sample{Outcome: Lost, Repeated: true, Answer: Missing}
	forged    = Sample{Outcome: Lost, Answer: Missing}
	refused   = Sample{Outcome: Lost, Answer: Reset}
	scanned   = Sample{Outcome: Lost, Repeated: true, Answer: Sent}
	stuck     = Sample{Outcome: Stuck, Asked: true, Answer: Missing}
	reset     = Sample{Outcome: Waiting, Asked: true, Answer: Reset}
	cutShort  = Sample{Outcome: Waiting, Answer: Reset}
	hungUp    = Sample{Outcome: HungUp, Asked: true}
	empty     = Sample{Outcome: HungUp}
	polling   = Sample{Outcome: Waiting, Asked: true, Answer: Missing}
	idling    = Sample{Outcome: Waiting, Answer: Missing}
	timedOut  = Sample{Outcome: GaveUp, Asked: true}
	impatient = Sample{Outcome: Left, Asked: true}
)

// A world gives a port what a tap and a host would, each sample when its outcome is known.
type world struct {
	*Port
	now      time.Time
	rand     *rand.Rand
	standing map[ClientID]Standing
	pending  map[time.Time][]Sample
	flows    uint32
	totals   Totals

	direct, closed bool
	// repliesAfter is when a waiting connection gets its reply, if it does.
	repliesAfter time.Duration
	// named says whom the firewall turns away. It may be nil.
	named func(ClientID) bool
	// watching says whether the answers are watched, and watched has the seconds in which they were.
	watching bool
	watched  []time.Time
}

func newWorld(seed uint64) *world {
	return &world{
		Port: &Port{Lasting: true}, now: epoch, rand: rand.New(rand.NewPCG(seed, 0)),
		standing: map[ClientID]Standing{}, pending: map[time.Time][]Sample{},
	}
}

func addressOf(c ClientID) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(c >> 16), byte(c >> 8), byte(c)})
}

func clientAt(a netip.Addr) ClientID {
	b := a.As4()
	return ClientID(b[1])<<16 | ClientID(b[2])<<8 | ClientID(b[3])
}

// connect begins a connection in this second.
func (w *world) connect(client ClientID, s Sample) {
	w.flows++
	s.Client, s.Address, s.Standing, s.Flow = client, addressOf(client), w.standing[client], w.flows
	s.At = w.now.Add(time.Duration(w.rand.Int64N(int64(time.Second))))
	if !w.watching || w.direct {
		s.Answer = Unseen
	}

	if s.Outcome != Lost && s.Outcome != Probed {
		w.totals.Completed = s.At
		if w.standing[client] == Stranger {
			w.standing[client] = Known
			w.totals.NewlyCompleted++
		}
	}
	if s.Outcome == Replied {
		w.totals.Replied = s.At
		if w.standing[client] != HadReplies {
			w.standing[client] = HadReplies
			w.totals.NewlyReplied++
		}
	}

	due := w.now.Add(time.Second)
	switch {
	case s.Outcome < Lost, s.Outcome == Waiting && (s.Answer == Reset || s.Answer == Finished):
	case s.Outcome == Waiting:
		due = due.Add(ReplyPatience)
	default:
		due = due.Add(Patience)
	}
	w.pending[due] = append(w.pending[due], s)

	if w.repliesAfter > 0 && s.Outcome == Waiting {
		s.Outcome, s.Answer, s.Late = Replied, Unseen, true
		due = w.now.Add(w.repliesAfter)
		w.pending[due] = append(w.pending[due], s)
	}
}

// traffic begins the connections of one second.
type traffic func(*world)

func from(client ClientID, s Sample) traffic { return func(w *world) { w.connect(client, s) } }

// inTurn has that many addresses from first on take turns.
func inTurn(first, addresses ClientID, s Sample) traffic {
	next := ClientID(0)
	return func(w *world) {
		w.connect(first+next%addresses, s)
		next++
	}
}

func five(s Sample) traffic { return inTurn(1, 5, s) }

func newcomers(s Sample) traffic { return func(w *world) { w.connect(ClientID(1000+w.flows), s) } }

// either gives one a share of the seconds, at random.
func either(share float64, one, other traffic) traffic {
	return func(w *world) {
		if w.rand.Float64() < share {
			one(w)
		} else {
			other(w)
		}
	}
}

func every(seconds int, t traffic) traffic {
	return func(w *world) {
		if int(w.now.Sub(epoch).Seconds())%seconds == 0 {
			t(w)
		}
	}
}

func together(all ...traffic) traffic {
	return func(w *world) {
		for _, one := range all {
			one(w)
		}
	}
}

func silence(*world)   {}
func droute(w *world)  { w.direct = true }
func closed(w *world)  { w.closed = true }
func ftpData(w *world) { w.Lasting = false }

func banning(named func(ClientID) bool) traffic { return func(w *world) { w.named = named } }

func (w *world) step() {
	w.now = w.now.Add(time.Second)
	failing, asks := w.Question(w.now)
	if asks {
		named := slices.DeleteFunc(slices.Clone(failing), func(a netip.Addr) bool { return w.named == nil || !w.named(clientAt(a)) })
		w.Show(Showing{Closed: w.closed, Examined: failing, Named: named}, w.now)
	}

	if slices.ContainsFunc(w.pending[w.now], func(s Sample) bool { return s.Late }) {
		w.totals.Replied = w.now
	}
	w.Step(Observation{Now: w.now, Samples: w.pending[w.now], Totals: w.totals, Watched: w.now.Sub(epoch), Direct: w.direct})
	delete(w.pending, w.now)
	w.totals.NewlyCompleted, w.totals.NewlyReplied = 0, 0

	lately := count(w.watched, func(at time.Time) bool { return w.now.Sub(at) < time.Minute })
	if w.watching = asks && w.WantsAnswers(w.now) && lately < 18; w.watching {
		w.watched = appendLast(w.watched, w.now, 60)
	}
}

// run stops at the first verdict that passes the test, and returns it with the seconds until then.
func (w *world) run(seconds int, t traffic, stop func(State) bool) (Verdict, int) {
	for i := range seconds {
		t(w)
		w.step()
		if v := w.Verdict(w.now); stop != nil && stop(v.State) {
			return v, i + 1
		}
	}
	return w.Verdict(w.now), seconds
}

func failsCheck(s State) bool { return s.IsOutage() || s == Partly }
