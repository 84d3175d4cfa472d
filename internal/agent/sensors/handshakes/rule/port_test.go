package rule

import (
	"encoding/json"
	"slices"
	"testing"
	"time"
)

func TestFaultsFailTheCheck(t *testing.T) {
	flood := together(newcomers(forged), newcomers(forged), newcomers(scanned))
	monitor := every(5, from(99, replied))
	alternate := func(client func(*world) ClientID, bad Sample) traffic {
		return func(w *world) { w.connect(client(w), []Sample{replied, bad}[w.flows%2]) }
	}
	oneOfFive := func(w *world) ClientID { return ClientID(1 + w.flows%5) }
	alwaysNew := func(w *world) ClientID { return ClientID(1000 + w.flows) }
	for name, c := range map[string]struct {
		before, during traffic
		want           State
		seconds        int
	}{
		"a dropped port":                     {five(replied), five(dropped), NoAnswer, 20},
		"impatient clients":                  {five(replied), five(forged), NoAnswer, 20},
		"refusals":                           {five(replied), five(refused), NoAnswer, 20},
		"droute":                             {together(droute, five(replied)), five(dropped), NoAnswer, 20},
		"during a flood":                     {together(five(replied), flood), together(five(dropped), flood), NoAnswer, 20},
		"clients that never get data":        {five(logged), five(dropped), NoAnswer, 20},
		"the only client of a closed port":   {from(1, replied), together(closed, from(1, refused)), NoAnswer, 20},
		"a program that accepts nothing":     {from(1, replied), together(closed, from(1, polling)), BreaksOff, 25},
		"a closed port behind an ipset":      {five(replied), together(closed, banning(func(ClientID) bool { return true }), five(refused)), NoAnswer, 20},
		"a port that scans have found first": {together(newcomers(checked), newcomers(checked), five(replied)), five(hungUp), BreaksOff, 20},
		"hang-ups":                           {five(replied), five(hungUp), BreaksOff, 20},
		"hang-ups without a greeting":        {five(greeted), five(empty), BreaksOff, 20},
		"resets":                             {five(replied), five(reset), BreaksOff, 20},
		"resets before the request":          {five(replied), five(cutShort), BreaksOff, 20},
		"clients that give up":               {five(replied), five(timedOut), BreaksOff, 20},
		"beside a monitor":                   {together(five(replied), monitor), together(five(dropped), monitor), Partly, 20},
		"beside a TCP check":                 {five(replied), together(five(reset), from(99, checked)), BreaksOff, 20},
		"one of two servers":                 {five(replied), alternate(oneOfFive, dropped), Partly, 30},
		"one of two servers resets":          {five(replied), alternate(oneOfFive, reset), Partly, 35},
		"quiet":                              {every(10, inTurn(1, 3, replied)), every(10, inTurn(1, 3, dropped)), NoAnswer, 60},
		"quiet, with resets":                 {every(8, inTurn(1, 3, replied)), every(8, inTurn(1, 3, reset)), BreaksOff, 60},

		"newcomers are dropped":        {newcomers(replied), newcomers(dropped), NoAnswer, 20},
		"newcomers are refused":        {newcomers(replied), newcomers(refused), NoAnswer, 20},
		"newcomers with droute":        {together(droute, newcomers(replied)), newcomers(dropped), NoAnswer, 20},
		"their requests are dropped":   {newcomers(replied), newcomers(stuck), BreaksOff, 20},
		"they are reset":               {newcomers(replied), newcomers(reset), BreaksOff, 20},
		"they fail beside a monitor":   {together(newcomers(replied), monitor), together(newcomers(dropped), monitor), Partly, 20},
		"half of them fail":            {newcomers(replied), alternate(alwaysNew, dropped), Partly, 35},
		"they are few":                 {every(5, newcomers(replied)), every(5, newcomers(dropped)), NoAnswer, 40},
		"they are few, and it is shut": {every(10, newcomers(replied)), together(closed, every(10, newcomers(forged))), NoAnswer, 40},
	} {
		w := newWorld(1)
		w.run(40, c.before, nil)
		began := w.now

		v, took := w.run(120, c.during, failsCheck)
		if v.State != c.want || took > c.seconds || v.Failed == 0 {
			t.Errorf("%s: %+v after %d s, want %s within %d s", name, v, took, c.want, c.seconds)
		}
		if v.State.IsOutage() && v.Since.Sub(began).Abs() > time.Second {
			t.Errorf("%s: it has begun at %s, not at %s", name, began, v.Since)
		}
		if v, took := w.run(240, c.during, func(s State) bool { return !failsCheck(s) }); took < 240 {
			t.Errorf("%s: %d s later, it is %+v", name, took, v)
		}

		// The end that the host shows has a test of its own.
		for flows := w.flows; w.flows == flows; {
			w.run(1, c.before, nil)
		}
		w.closed = false
		repaired := w.now.Add(-time.Second)
		if v, _ = w.run(30, c.before, func(s State) bool { return !failsCheck(s) }); failsCheck(v.State) {
			t.Errorf("%s: after the repair, it is %+v", name, v)
		}
		if end := w.Ending(); c.want.IsOutage() && (end.At.Sub(repaired).Abs() > time.Second || end.Failed.After(repaired) || !end.Lapsed.IsZero()) {
			t.Errorf("%s: it has ended at %s, not at %+v", name, repaired, end)
		}
		if v, took := w.run(90, c.before, failsCheck); v.State != Served {
			t.Errorf("%s: %d s after the repair, it is %+v", name, took, v)
		}
	}
}

func TestHarmlessTrafficRaisesNoAlarm(t *testing.T) {
	guessers := func(s Sample) traffic { return inTurn(11, 5, s) }
	isGuesser := banning(func(c ClientID) bool { return c > 10 })
	failovers := func(w *world) {
		if w.now.Second() < 8 {
			w.connect(ClientID(1+w.now.Second()%5), dropped)
		} else {
			w.connect(ClientID(1+w.now.Second()%5), replied)
		}
	}
	thenSilent := func(seconds int, t traffic) traffic {
		return func(w *world) {
			if seconds--; seconds >= 0 {
				t(w)
			}
		}
	}
	atRandom := func(share float64, t traffic) traffic { return either(share, t, silence) }

	for name, c := range map[string][2]traffic{
		"one banned client alone":          {from(1, replied), from(1, refused)},
		"two":                              {five(replied), inTurn(1, 2, dropped)},
		"two, and a failover each minute":  {together(five(replied), guessers(replied)), together(inTurn(11, 2, dropped), failovers)},
		"five that the firewall names":     {guessers(replied), together(isGuesser, guessers(dropped))},
		"five that a server bans":          {together(five(replied), guessers(replied)), together(five(replied), guessers(dropped))},
		"the same, when the others pause":  {together(five(replied), guessers(replied)), together(thenSilent(20, five(replied)), guessers(reset))},
		"a limit on two greedy clients":    {together(five(replied), guessers(replied)), together(five(replied), either(0.7, inTurn(11, 2, reset), inTurn(11, 2, replied)))},
		"scans, and then their ban":        {together(every(30, from(1, replied)), guessers(checked)), guessers(dropped)},
		"half-open scans":                  {five(replied), five(probed)},
		"a flood beside clients":           {five(replied), together(five(replied), newcomers(forged))},
		"a flood without clients":          {newcomers(replied), newcomers(forged)},
		"the same with droute":             {together(droute, newcomers(replied)), newcomers(forged)},
		"scanners at the former rate":      {newcomers(replied), newcomers(scanned)},
		"regulars that ignore the answers": {five(replied), five(scanned)},
		"slow scanners with droute":        {together(droute, newcomers(replied)), every(5, newcomers(scanned))},
		"scanners beside newcomers":        {together(droute, atRandom(0.5, newcomers(replied))), together(atRandom(0.5, newcomers(replied)), newcomers(scanned))},
		"junk that is reset":               {newcomers(replied), together(newcomers(replied), newcomers(reset))},
		"outsiders at an allow-list":       {five(replied), newcomers(dropped)},
		"a new allow-list":                 {newcomers(replied), together(isGuesser, newcomers(dropped))},
		"one outsider at an open port":     {newcomers(replied), from(2, dropped)},
		"a retired port":                   {five(replied), together(closed, newcomers(refused))},
		"a port that was never served":     {silence, together(five(dropped), newcomers(dropped))},
		"a server that never replies":      {five(polling), five(polling)},
		"one that always hangs up":         {five(hungUp), five(hungUp)},
		"one that resets after its reply":  {five(replied), five(aborted)},
		"an empty directory":               {together(ftpData, five(download)), five(empty)},
		"an empty feed":                    {five(download), five(empty)},
		"half of the answers are empty":    {five(replied), either(0.5, five(hungUp), five(replied))},
		"all are, as some were before":     {either(0.3, five(hungUp), five(replied)), five(hungUp)},
		"regulars scan the ports of FTP":   {together(ftpData, five(download)), five(refused)},
		"checks with a PROXY header":       {five(replied), five(logged)},
		"clients that hang up early":       {five(replied), five(impatient)},
		"some that give up":                {five(replied), either(0.5, five(timedOut), five(replied))},
		"unused connections":               {five(replied), five(idling)},
		"a loss of 5 %":                    {five(replied), either(0.05, five(dropped), five(replied))},
		"a failover each minute":           {five(replied), failovers},
		"fewer clients":                    {newcomers(replied), every(60, newcomers(replied))},
		"a quiet port amid scanners": {
			together(droute, atRandom(0.2, newcomers(replied)), atRandom(0.2, newcomers(scanned))),
			together(atRandom(0.2, newcomers(replied)), atRandom(0.2, newcomers(scanned))),
		},
	} {
		w := newWorld(1)
		w.run(60, c[0], nil)
		if v, took := w.run(700, c[1], failsCheck); took < 700 {
			t.Errorf("%s: %+v after %d s", name, v, took)
		}
	}
}

func TestFailuresWithoutAProofAreCounted(t *testing.T) {
	for name, c := range map[string]struct {
		before, during traffic
		want           State
	}{
		"the only client":            {from(1, replied), from(1, dropped), InDoubt},
		"answered SYNs":              {newcomers(replied), newcomers(scanned), InDoubt},
		"a new service":              {silence, newcomers(dropped), InDoubt},
		"half of the addresses":      {inTurn(1, 6, replied), together(inTurn(1, 3, replied), inTurn(4, 3, dropped)), Served},
		"a ban of all but a monitor": {five(replied), together(banning(func(ClientID) bool { return true }), five(dropped), every(5, from(99, replied))), InDoubt},
		"a flood beside clients":     {five(replied), together(five(replied), newcomers(forged)), Served},
		"hang-ups from the start":    {silence, five(hungUp), InDoubt},
		"early resets, droute":       {together(droute, five(replied)), five(cutShort), InDoubt},
		"one of two servers, droute": {together(droute, newcomers(replied)), either(0.5, newcomers(dropped), newcomers(replied)), InDoubt},
		"long polls":                 {five(replied), five(polling), NoReplies},
		"no greeting":                {five(greeted), five(idling), NoReplies},
	} {
		w := newWorld(1)
		w.run(30, c.before, nil)
		if v, _ := w.run(40, c.during, failsCheck); v.State != c.want || v.Failed < 10 {
			t.Errorf("%s: %+v, want %s", name, v, c.want)
		}
	}

	for name, s := range map[string]Sample{"checks with a PROXY header": logged, "unused connections": idling, "half-open scans": probed} {
		w := newWorld(1)
		w.run(30, five(replied), nil)
		if v, _ := w.run(60, five(s), State.IsTrouble); v.State != Served || v.Failed > 0 {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

func TestLongPollsAreNoFailuresWhileTheyGetReplies(t *testing.T) {
	w := newWorld(1)
	w.run(30, five(replied), nil)
	w.repliesAfter = 25 * time.Second
	if v, _ := w.run(60, five(polling), failsCheck); v.State != Served || v.Failed > 0 {
		t.Errorf("with replies: %+v", v)
	}

	w.repliesAfter = 0
	if v, _ := w.run(60, five(polling), failsCheck); v.State != NoReplies {
		t.Errorf("without: %+v", v)
	}
}

func TestAnswersAreWatchedOnlyInDoubt(t *testing.T) {
	for name, one := range map[string]traffic{
		"clients":                  five(replied),
		"a loss of 2 %":            either(0.02, five(dropped), five(replied)),
		"unused connections":       together(five(replied), five(idling)),
		"failures of droute":       together(droute, five(dropped)),
		"bans that the host names": together(banning(func(ClientID) bool { return true }), every(3, from(1, dropped))),
	} {
		w := newWorld(1)
		w.run(30, five(replied), nil)
		if w.run(300, one, nil); len(w.watched) > 0 {
			t.Errorf("%s: they are watched for %d s", name, len(w.watched))
		}
	}
}

func TestHalfOfTheConnectionsAtRandom(t *testing.T) {
	for name, of := range map[string]func(Sample) traffic{"regulars": five, "newcomers": newcomers} {
		var times []int
		for seed := range uint64(100) {
			w := newWorld(seed)
			w.run(60, of(replied), nil)
			_, took := w.run(300, either(0.5, of(dropped), of(replied)), failsCheck)
			times = append(times, took)
		}

		slices.Sort(times)
		if median, late := times[50], times[95]; median > 35 || late > 60 {
			t.Errorf("%s: the median is %d s, and the 95th percentile %d s", name, median, late)
		}
	}
}

func TestOutageBeginsBeforeTheBacklogIsFull(t *testing.T) {
	w := newWorld(1)
	w.run(20, five(replied), nil)
	stopped := w.now
	w.run(6, five(polling), nil)

	v, _ := w.run(30, five(dropped), State.IsOutage)
	if v.State != NoAnswer || v.Since.Sub(stopped).Abs() > time.Second {
		t.Errorf("the program has stopped at %v, and the verdict is %+v", stopped, v)
	}
}

// The last failures of an outage are reported after its end, and must not make its victims look banned.
func TestOutageSoonAfterAnother(t *testing.T) {
	busy := func(s Sample) traffic { return together(from(1, s), from(2, s), from(3, s)) }
	for name, between := range map[string][]traffic{
		"after a second":           {busy(replied)},
		"after three":              {busy(replied), busy(replied), busy(replied)},
		"after a rare client":      {busy(replied), from(4, replied)},
		"after an unsampled visit": {func(w *world) { w.totals.Completed = w.now.Add(time.Second / 2) }},
	} {
		w := newWorld(1)
		w.run(20, busy(replied), nil)
		w.run(30, busy(dropped), nil)
		for _, one := range between {
			w.run(1, one, nil)
		}

		began := w.now
		if v, _ := w.run(20, busy(dropped), nil); v.State != NoAnswer || v.Since.Sub(began).Abs() > time.Second {
			t.Errorf("%s: it has begun at %s, and the verdict is %+v", name, began, v)
		}
	}
}

func TestRareMonitorEndsAnOutageButNotTheAlarm(t *testing.T) {
	for name, of := range map[string]func(Sample) traffic{"regulars": five, "newcomers": newcomers} {
		w, monitor := newWorld(1), every(25, from(99, replied))
		w.run(30, together(of(replied), monitor), nil)
		w.run(40, together(of(dropped), monitor), nil)
		if v, took := w.run(600, together(of(dropped), monitor), func(s State) bool { return !failsCheck(s) }); took < 600 {
			t.Errorf("%s: %+v after %d s", name, v, took)
		}
	}
}

func TestSuccessLiftsABan(t *testing.T) {
	w := newWorld(1)
	w.run(20, five(replied), nil)
	w.run(30, together(banning(func(ClientID) bool { return true }), five(dropped)), nil)
	w.named = nil
	w.run(10, five(replied), nil)
	if v, _ := w.run(20, five(dropped), nil); v.State != NoAnswer {
		t.Errorf("%+v", v)
	}
}

func TestOutageEndsWhenTheHostOpensThePort(t *testing.T) {
	w := newWorld(1)
	w.run(5, from(1, replied), nil)
	w.run(30, together(closed, from(1, refused)), nil)
	w.run(20, silence, nil)

	w.closed = false
	if v, _ := w.run(1, silence, nil); v.State.IsTrouble() || !w.Ending().At.Equal(w.now) {
		t.Errorf("%+v, with the ending %+v at %v", v, w.Ending(), w.now)
	}
}

func TestRestartBesideBansIsNoOutage(t *testing.T) {
	w, banned := newWorld(1), together(banning(func(ClientID) bool { return true }), five(refused))
	w.run(5, five(replied), nil)
	for second := range 300 {
		w.closed = second%60 > 52
		if v, _ := w.run(1, banned, nil); failsCheck(v.State) {
			t.Fatalf("%+v after %d s", v, second)
		}
	}
}

func TestVerdictLapsesWithoutClients(t *testing.T) {
	w := newWorld(1)
	w.run(10, five(replied), nil)
	w.run(20, five(dropped), nil)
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
		w.totals = Totals{}
		clear(w.standing)
		clear(w.pending)
	}

	for name, c := range map[string][2]traffic{
		"regulars":  {five(replied), five(dropped)},
		"newcomers": {newcomers(replied), newcomers(dropped)},
		"greetings": {five(greeted), five(empty)},
	} {
		w := newWorld(1)
		w.run(20, c[0], nil)
		move(w)
		first, _ := w.run(20, c[1], nil)

		move(w)
		second, _ := w.run(20, silence, nil)
		if !first.State.IsOutage() || second.State != first.State || second.Since.Sub(first.Since).Abs() > time.Millisecond {
			t.Errorf("%s: the first owner has %+v, and the second %+v", name, first, second)
		}
		if v, _ := w.run(1, c[0], nil); v.State != Served {
			t.Errorf("%s: a client leaves %+v", name, v)
		}
	}
}

func TestExcusedVerdictNeedsANewProof(t *testing.T) {
	w := newWorld(1)
	w.run(10, five(replied), nil)
	w.run(20, five(dropped), nil)

	w.Excuse(w.now)
	if v, _ := w.run(60, from(1, dropped), failsCheck); failsCheck(v.State) {
		t.Errorf("one client that fails after the excuse makes %+v", v)
	}
}

// A short outage with a known cause, such as a move, comes while the clients fail for another reason.
func TestExcuseKeepsTheStartOfFailuresThatOutlastIt(t *testing.T) {
	for _, s := range []Sample{dropped, hungUp} {
		for _, before := range []int{0, 6, 20} {
			w := newWorld(1)
			w.run(10, five(replied), nil)
			began := w.now
			w.run(before, five(s), nil)

			w.Excuse(w.now.Add(2 * time.Second))
			if v, _ := w.run(30, five(s), State.IsOutage); !v.State.IsOutage() || v.Since.Sub(began).Abs() > time.Second {
				t.Errorf("the outcome %d has begun at %s, %d s before the excuse: %+v", s.Outcome, began, before, v)
			}
		}
	}
}

func TestExcusedFailuresDateNothingAfterASuccess(t *testing.T) {
	w := newWorld(1)
	w.run(10, five(replied), nil)
	w.run(8, five(dropped), nil)
	w.Excuse(w.now)
	w.run(1, five(replied), nil)

	began := w.now
	if v, _ := w.run(30, five(dropped), State.IsOutage); v.Since.Sub(began).Abs() > time.Second {
		t.Errorf("it has begun at %s: %+v", began, v)
	}
}

func TestFloodOfAddressesTakesNoMemory(t *testing.T) {
	w := newWorld(1)
	w.run(500, inTurn(1, 500, replied), nil)
	w.run(2000, together(banning(func(ClientID) bool { return true }), newcomers(replied), newcomers(dropped), inTurn(1, 500, dropped)), nil)
	if len(w.clients) > maxClients || len(w.bans) > maxBans || len(w.arrivals.ticks) > maxTicks || len(w.results) > maxResults {
		t.Errorf("%d clients, %d bans, %d ticks and %d results", len(w.clients), len(w.bans), len(w.arrivals.ticks), len(w.results))
	}
}
