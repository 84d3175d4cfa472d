package rule

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

var epoch = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// A world gives a port the samples that a tap would, each when its outcome is known.
type world struct {
	*Port
	now      time.Time
	rand     *rand.Rand
	standing map[ClientID]Standing
	pending  map[time.Time][]Sample
	flows    uint32
	// These are the stamps of the kernel, which come before the samples.
	completed, replied time.Time
}

func newWorld(seed uint64) *world {
	return &world{Port: &Port{}, now: epoch, rand: rand.New(rand.NewPCG(seed, 0)), standing: map[ClientID]Standing{}, pending: map[time.Time][]Sample{}}
}

// connect begins a connection in this second. A patient client repeats a SYN that is lost.
func (w *world) connect(client ClientID, outcome Outcome, patient bool) {
	w.flows++
	at := w.now.Add(time.Duration(w.rand.Int64N(int64(time.Second))))
	s := Sample{Client: client, Standing: w.standing[client], Flow: w.flows, Outcome: outcome, At: at, Repeated: patient && outcome == Lost}
	report := func(s Sample, after time.Duration) {
		due := w.now.Add(time.Second + after)
		w.pending[due] = append(w.pending[due], s)
	}

	if outcome != Lost && at.After(w.completed) {
		w.completed = at
	}
	if outcome != Lost && outcome != Probed {
		w.standing[client] = max(w.standing[client], Known)
	}

	switch outcome {
	case Replied:
		w.standing[client] = HadReplies
		w.replied = at
		report(s, 0)
	case Lost, Broken:
		report(s, Patience)
	case Waiting:
		report(s, ReplyPatience)
		s.Outcome = Connected
		report(s, Patience)
	default:
		report(s, 0)
	}
}

// traffic begins the connections of one second.
type traffic func(*world)

func from(client ClientID, outcome Outcome) traffic {
	return func(w *world) { w.connect(client, outcome, true) }
}

func newcomers(outcome Outcome, patient bool) traffic {
	return func(w *world) { w.connect(ClientID(1000+w.flows), outcome, patient) }
}

// losing loses a share of the connections of that many clients.
func losing(share float64, clients int) traffic {
	return func(w *world) {
		outcome := Replied
		if w.rand.Float64() < share {
			outcome = Lost
		}
		w.connect(ClientID(w.rand.IntN(clients)), outcome, true)
	}
}

func together(all ...traffic) traffic {
	return func(w *world) {
		for _, one := range all {
			one(w)
		}
	}
}

func silence(*world) {}

// once serves a single client, at the start.
func once(w *world) {
	if w.flows == 0 {
		w.connect(1, Replied, true)
	}
}

// run stops at the first verdict that passes the test, and returns it with the seconds until then.
func (w *world) run(seconds int, t traffic, stop func(State) bool) (Verdict, int) {
	for i := range seconds {
		t(w)
		w.now = w.now.Add(time.Second)
		w.Step(Observation{Now: w.now, Samples: w.pending[w.now], Completed: w.completed, Replied: w.replied})
		delete(w.pending, w.now)

		if v := w.Verdict(w.now); stop != nil && stop(v.State) {
			return v, i + 1
		}
	}
	return w.Verdict(w.now), seconds
}

func failsCheck(s State) bool { return s.IsOutage() || s == Partly }

func TestFaultsAreFound(t *testing.T) {
	regular, flood := from(1, Replied), together(newcomers(Lost, false), newcomers(Lost, false), newcomers(Lost, true))
	for name, c := range map[string]struct {
		before, during traffic
		want           State
	}{
		"a dropped port":         {regular, from(1, Lost), NoAnswer},
		"an impatient client":    {regular, func(w *world) { w.connect(1, Lost, false) }, NoAnswer},
		"new addresses only":     {newcomers(Replied, true), newcomers(Lost, true), NoAnswer},
		"during a flood":         {together(regular, flood), together(from(1, Lost), flood), NoAnswer},
		"a service that is new":  {func(w *world) { w.Expect() }, from(1, Lost), NoAnswer},
		"a server that hangs up": {regular, from(1, Broken), BreaksOff},
		"a stopped program":      {regular, from(1, Waiting), NoReplies},
		"only strangers":         {once, from(99, Lost), OnlyStrangers},
		"one of two servers": {regular, func(w *world) {
			w.connect(1, []Outcome{Replied, Lost}[w.flows%2], true)
		}, Partly},
	} {
		w := newWorld(1)
		w.run(20, c.before, nil)
		began := w.now

		v, took := w.run(30, c.during, State.IsTrouble)
		if v.State != c.want {
			t.Errorf("%s: %+v after %d s, want %s", name, v, took, c.want)
		}
		if v.State.IsOutage() && v.Since.Sub(began).Abs() > time.Second {
			t.Errorf("%s: it has begun at %s, not at %s", name, began, v.Since)
		}

		repaired := w.now
		if v, _ = w.run(30, regular, func(s State) bool { return s == Served }); v.State != Served {
			t.Errorf("%s: after the repair, it is %+v", name, v)
		}
		if end := w.Ending(); c.want.IsOutage() && (end.At.Sub(repaired).Abs() > time.Second || end.Failed.IsZero() || end.Failed.After(repaired) || !end.Lapsed.IsZero()) {
			t.Errorf("%s: it has ended at %s, not at %+v", name, repaired, end)
		}
		if v, took := w.run(60, regular, failsCheck); failsCheck(v.State) {
			t.Errorf("%s: it returns after %d s as %+v", name, took, v)
		}
	}
}

func TestHarmlessTrafficRaisesNoAlarm(t *testing.T) {
	regular := from(1, Replied)
	rarely := func(t traffic) traffic {
		return func(w *world) {
			if w.now.Second() == 0 {
				t(w)
			}
		}
	}
	failovers := func(w *world) {
		if w.now.Second() < 8 {
			w.connect(1, Lost, true)
		} else {
			regular(w)
		}
	}

	for name, c := range map[string][2]traffic{
		"a flood beside clients":       {regular, together(regular, newcomers(Lost, false))},
		"a flood without clients":      {newcomers(Replied, true), newcomers(Lost, false)},
		"a scan, and then a ban":       {from(2, Probed), from(2, Lost)},
		"outsiders at an allow-list":   {regular, newcomers(Lost, true)},
		"an allow-list of many":        {together(newcomers(Replied, true), newcomers(Lost, true)), newcomers(Lost, true)},
		"one outsider at an open port": {newcomers(Replied, true), from(2, Lost)},
		"a ban among others":           {together(regular, from(2, Replied)), together(regular, from(2, Lost))},
		"a port that was never served": {silence, together(from(1, Lost), newcomers(Lost, true))},
		"a server that never replies":  {from(1, Waiting), from(1, Waiting)},
		"a server that always hangs":   {from(1, Broken), from(1, Broken)},
		"a loss of 5 %":                {regular, losing(0.05, 3)},
		"a failover each minute":       {regular, failovers},
		"rare clients":                 {regular, rarely(regular)},
	} {
		w := newWorld(1)
		w.run(20, c[0], nil)
		if v, took := w.run(3600, c[1], func(s State) bool { return failsCheck(s) || s == NoReplies }); took < 3600 {
			t.Errorf("%s: %+v after %d s", name, v, took)
		}
	}
}

func TestHalfOfTheConnectionsAtRandom(t *testing.T) {
	var times []int
	for seed := range uint64(200) {
		w, clients := newWorld(seed), 1+int(seed%5)
		w.run(60, losing(0, clients), nil)
		_, took := w.run(600, losing(0.5, clients), failsCheck)
		times = append(times, took)
	}

	slices.Sort(times)
	if median, worst := times[len(times)/2], times[len(times)-1]; median > 30 || worst > 90 {
		t.Errorf("the median is %d s, and the worst time %d s", median, worst)
	}
}

// One client always gets the broken server, one never does, and the busiest gets both.
func TestFewClientsInStepWithRoundRobin(t *testing.T) {
	w := newWorld(1)
	w.run(20, together(from(1, Replied), from(2, Replied), from(3, Replied)), nil)

	inStep := func(w *world) {
		turn := w.now.Second() % 6
		w.connect([]ClientID{1, 1, 2, 1, 1, 3}[turn], []Outcome{Lost, Replied}[turn%2], true)
	}
	if v, _ := w.run(35, inStep, failsCheck); v.State != Partly {
		t.Errorf("after 35 s: %+v", v)
	}
}

func TestOutageBeginsBeforeTheBacklogIsFull(t *testing.T) {
	w := newWorld(1)
	w.run(20, from(1, Replied), nil)
	stopped := w.now
	w.run(6, from(1, Waiting), nil)

	v, _ := w.run(30, from(1, Lost), State.IsOutage)
	if v.State != NoAnswer || v.Since.Sub(stopped).Abs() > time.Second {
		t.Errorf("the program has stopped at %v, and the verdict is %+v", stopped, v)
	}
}

// The last failures of an outage are reported after its end, and must not make its victims look banned.
func TestOutageSoonAfterAnother(t *testing.T) {
	busy := func(outcome Outcome) traffic { return together(from(1, outcome), from(1, outcome), from(1, outcome)) }
	for name, between := range map[string][]traffic{
		"after a second":           {busy(Replied)},
		"after three":              {busy(Replied), busy(Replied), busy(Replied)},
		"after a rare client":      {busy(Replied), from(2, Replied)},
		"after an unsampled visit": {func(w *world) { w.completed = w.now.Add(time.Second / 2) }},
	} {
		w := newWorld(1)
		w.run(20, busy(Replied), nil)
		w.run(30, busy(Lost), nil)
		for _, one := range between {
			w.run(1, one, nil)
		}

		began := w.now
		if v, _ := w.run(20, busy(Lost), nil); v.State != NoAnswer || v.Since.Sub(began).Abs() > time.Second {
			t.Errorf("%s: it has begun at %s, and the verdict is %+v", name, began, v)
		}
	}
}

func TestBannedClientRaisesNoAlarmWhenTheOthersPause(t *testing.T) {
	for _, other := range []Outcome{Replied, Probed} {
		w := newWorld(1)
		w.run(20, from(1, Replied), nil)
		w.run(20, together(from(1, Lost), from(2, other)), nil)
		if v, took := w.run(300, from(1, Lost), failsCheck); failsCheck(v.State) {
			t.Errorf("beside the outcome %d: %+v after %d s", other, v, took)
		}
	}
}

func TestBanHoldsBesideClientsThatAreNotSampled(t *testing.T) {
	w := newWorld(1)
	w.run(20, from(1, Replied), nil)
	w.run(20, together(from(1, Lost), func(w *world) { w.completed = w.now.Add(time.Second / 2) }), nil)

	if v, took := w.run(300, from(1, Lost), failsCheck); failsCheck(v.State) {
		t.Errorf("%+v after %d s", v, took)
	}
}

func TestBanHoldsAfterAHandshakeWithoutAReply(t *testing.T) {
	w := newWorld(1)
	w.run(20, from(1, Replied), nil)
	w.run(9, together(from(1, Broken), from(2, Replied)), nil)
	w.run(1, from(1, Connected), nil)

	if v, _ := w.run(20, from(1, Broken), failsCheck); failsCheck(v.State) {
		t.Errorf("%+v", v)
	}
}

// The client has once got replies, and now only connects, as a monitor does.
func TestHandshakeLiftsTheBanOfALostClient(t *testing.T) {
	for _, outcome := range []Outcome{Connected, Probed} {
		for _, others := range []int{0, 1} {
			w := newWorld(1)
			w.run(5, from(1, Replied), nil)

			for outage := range 4 {
				w.run(60, from(1, outcome), nil)
				w.run(others, from(2, Replied), nil)
				w.run(60, from(1, outcome), nil)
				if v, _ := w.run(60, from(1, Lost), nil); v.State != NoAnswer {
					t.Errorf("outcome %d beside %d others: the outage %d is %+v", outcome, others, outage, v)
				}
			}
		}
	}
}

// A program that crashes again and again lets a few handshakes through, which the sample can miss.
func TestRareHandshakesDoNotBanTheOnlyClient(t *testing.T) {
	for _, pause := range []int{4, 60} {
		w := newWorld(1)
		w.run(20, from(1, Replied), nil)
		for range 5 {
			w.run(pause, from(1, Lost), nil)
			w.run(1, together(from(1, Lost), func(w *world) { w.completed = w.now.Add(time.Second / 2) }), nil)
		}

		if v, _ := w.run(60, from(1, Lost), nil); v.State != NoAnswer {
			t.Errorf("after a handshake every %d s: %+v", pause, v)
		}
	}
}

func TestVerdictLapsesWithoutClients(t *testing.T) {
	w := newWorld(1)
	w.run(5, from(1, Replied), nil)
	w.run(20, from(1, Lost), nil)
	last := w.now

	v, took := w.run(3600, silence, func(s State) bool { return !s.IsOutage() })
	end := w.Ending()
	if v.State != Idle || (time.Duration(took)*time.Second-Lapse).Abs() > 2*time.Second || end.At.Sub(last).Abs() > time.Second || !end.Lapsed.Equal(w.now) {
		t.Errorf("%+v after %d s, with the ending %+v", v, took, end)
	}
}

func TestNextOwnerInheritsThePast(t *testing.T) {
	move := func(w *world) {
		text, err := json.Marshal(w.Past(w.now))
		var past Past
		if err != nil || json.Unmarshal(text, &past) != nil {
			t.Fatal(string(text), err)
		}
		w.Port = Inherit(past, w.now)
		w.completed, w.replied = time.Time{}, time.Time{}
		clear(w.standing)
		clear(w.pending)
	}

	for name, c := range map[string][2]traffic{
		"known": {from(1, Replied), from(1, Lost)},
		"open":  {newcomers(Replied, true), newcomers(Lost, true)},
	} {
		w := newWorld(1)
		w.run(20, c[0], nil)
		move(w)
		first, _ := w.run(20, c[1], nil)

		move(w)
		second, _ := w.run(20, silence, nil)
		if first.State != NoAnswer || second.State != NoAnswer || second.Since.Sub(first.Since).Abs() > time.Millisecond {
			t.Errorf("%s: the first owner has %+v, and the second %+v", name, first, second)
		}
		if v, _ := w.run(1, c[0], nil); v.State != Served {
			t.Errorf("%s: a client leaves %+v", name, v)
		}
	}
}

func TestExcusedVerdictReturnsWithOneFailure(t *testing.T) {
	w := newWorld(1)
	w.run(5, from(1, Replied), nil)
	w.run(20, from(1, Lost), nil)

	w.Excuse(w.now)
	if v, _ := w.run(10, silence, State.IsTrouble); v.State.IsTrouble() {
		t.Errorf("the failures before the excuse make %+v", v)
	}
	if v, took := w.run(20, from(1, Lost), State.IsOutage); took > 5 || v.Since.Before(w.now.Add(-7*time.Second)) {
		t.Errorf("%+v after %d s", v, took)
	}
}

// A short outage with a known cause, such as a move, comes while the clients fail for another reason.
func TestExcuseKeepsTheStartOfFailuresThatOutlastIt(t *testing.T) {
	for _, outcome := range []Outcome{Lost, Broken} {
		for _, before := range []int{0, 6, 20} {
			w := newWorld(1)
			w.run(5, from(1, Replied), nil)
			began := w.now
			w.run(before, from(1, outcome), nil)

			w.Excuse(w.now.Add(2 * time.Second))
			if v, _ := w.run(30, from(1, outcome), State.IsOutage); !v.State.IsOutage() || v.Since.Sub(began).Abs() > time.Second {
				t.Errorf("the outcome %d has begun at %s, %d s before the excuse: %+v", outcome, began, before, v)
			}
		}
	}
}

func TestExcusedFailuresDateNothingAfterASuccess(t *testing.T) {
	w := newWorld(1)
	w.run(5, from(1, Replied), nil)
	w.run(8, from(1, Lost), nil)
	w.Excuse(w.now)
	w.run(1, from(1, Replied), nil)

	began := w.now
	if v, _ := w.run(30, from(1, Lost), State.IsOutage); v.Since.Sub(began).Abs() > time.Second {
		t.Errorf("it has begun at %s: %+v", began, v)
	}
}

func TestFloodOfAddressesTakesNoMemory(t *testing.T) {
	w := newWorld(1)
	w.run(2000, together(newcomers(Replied, true), newcomers(Lost, true), losing(0.5, 500)), nil)
	if len(w.clients) > maxClients || len(w.bans) > maxClients || len(w.lostFlows) > maxFlows || len(w.mix.results) > maxResults {
		t.Errorf("%d clients, %d bans, %d flows and %d results", len(w.clients), len(w.bans), len(w.lostFlows), len(w.mix.results))
	}
}
