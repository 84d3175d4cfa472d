package attach

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

const timeout = 90 * time.Second

var vip1, vip2 = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")

// A world runs the rules against a provider, in simulated time. Each command takes one tick.
type world struct {
	*testing.T
	rules   *rules
	now     time.Time
	term    uint64
	claims  []claim
	running []job
	started map[verb]int

	here   map[netip.Addr]bool
	denied map[netip.Addr]bool // run fails
	slow   bool                // run succeeds, and moves nothing
	down   bool                // both commands fail
	hangs  bool                // no command ends
	cutOff map[netip.Addr]bool
}

func newWorld(t *testing.T, vips ...netip.Addr) *world {
	w := &world{
		T: t, rules: newRules(timeout, nil), now: time.Unix(1e9, 0), started: map[verb]int{},
		here: map[netip.Addr]bool{}, denied: map[netip.Addr]bool{},
	}
	for _, v := range vips {
		w.claims = append(w.claims, claim{vip: v})
	}
	return w
}

// newOwner returns a world in which all addresses have just arrived.
func newOwner(t *testing.T, vips ...netip.Addr) *world {
	w := newWorld(t, vips...)
	w.own(true)
	w.pass(time.Second)
	w.want()
	return w
}

func (w *world) own(owned bool) {
	w.term++
	for i := range w.claims {
		w.claims[i].owned = owned
	}
}

// pass lets time pass, and counts the commands that start in it.
func (w *world) pass(d time.Duration) {
	clear(w.started)
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(tick)
		w.rules.set(w.now, w.claims, w.term)
		if !w.hangs {
			for _, j := range w.running {
				w.rules.finish(w.now, w.execute(j))
			}
			w.running = nil
		}
		w.rules.setCutOff(w.cutOff)
		for _, j := range w.rules.step(w.now) {
			w.started[j.verb]++
			w.running = append(w.running, j)
		}
	}
}

func (w *world) execute(j job) result {
	switch {
	case w.down:
		return result{job: j, problem: "no answer"}
	case j.verb == run && w.denied[j.vip]:
		return result{job: j, problem: "access denied"}
	case j.verb == run:
		w.here[j.vip] = w.here[j.vip] || !w.slow
		return result{job: j}
	case w.here[j.vip]:
		return result{job: j, answer: here}
	}
	return result{job: j, answer: elsewhere}
}

// want checks the codes of the faults, and returns the messages.
func (w *world) want(codes ...fault.Code) (messages string) {
	w.Helper()
	var got []fault.Code
	for _, f := range w.rules.faults(w.now) {
		got, messages = append(got, f.Code), messages+shorten.AndMore(f.Object, f.More+1)+": "+f.Message+"\n"
	}
	if !slices.Equal(got, codes) {
		w.Fatalf("faults %v, want %v:\n%s", got, codes, messages)
	}
	return messages
}

func (w *world) wantStarted(v verb, least, most int) {
	w.Helper()
	if n := w.started[v]; n < least || n > most {
		w.Fatalf("%s has started %d times, want %d to %d", v, n, least, most)
	}
}

func TestOnlyVerifyEndsAttaching(t *testing.T) {
	w := newWorld(t, vip1)
	w.slow = true
	w.own(true)
	w.pass(4 * time.Second)
	w.want(fault.Attaching)
	w.wantStarted(run, 1, 1)
	w.here[vip1] = true
	w.pass(2 * time.Second)
	w.want()
}

func TestFailedRunOfAnAddressThatIsHere(t *testing.T) {
	w := newWorld(t, vip1)
	w.here[vip1], w.denied[vip1] = true, true
	w.own(true)
	w.pass(time.Second)
	w.want()
}

func TestPace(t *testing.T) {
	w := newOwner(t, vip1)
	w.pass(time.Minute)
	w.wantStarted(verify, 11, 12)
	w.pass(time.Hour)
	w.wantStarted(verify, 59, 61)
	w.wantStarted(run, 0, 0)

	w.own(false)
	w.here[vip1] = false
	w.pass(time.Hour)
	w.wantStarted(verify, 6, 7)
	w.wantStarted(run, 0, 0)
	w.want()
}

func TestFailingRunHandsOverAndKeepsTrying(t *testing.T) {
	w := newWorld(t, vip1)
	w.denied[vip1] = true
	w.own(true)
	w.pass(timeout - time.Second)
	w.want(fault.Attaching)
	w.wantStarted(run, 5, 8)
	w.pass(2 * time.Second)
	if got := w.want(fault.Attaching, fault.AttachFailed); !strings.Contains(got, "vip 192.0.2.1: not attached within 1m30s: access denied") {
		t.Error(got)
	}
	w.pass(time.Hour) // nobody else can take over
	w.want(fault.Attaching, fault.AttachFailed)
	w.wantStarted(run, 100, 120)
	w.denied[vip1] = false
	w.pass(maxBackoff + time.Second)
	w.want()
}

// Otherwise directors that all fail would pass the role around for ever.
func TestFailureOutlastsTheTurnsOfTheOthers(t *testing.T) {
	w := newWorld(t, vip1)
	w.denied[vip1] = true
	w.own(true)
	w.pass(timeout + time.Second)
	w.own(false)
	w.pass(maxOthers * timeout)
	w.want(fault.AttachFailed)
	w.pass(standbyInterval)
	w.want(fault.AttachFailedBefore)
}

func TestHangingRunHandsOver(t *testing.T) {
	w := newWorld(t, vip1)
	w.hangs = true
	w.own(true)
	w.pass(timeout + time.Second)
	w.want(fault.Attaching, fault.AttachFailed)
}

func TestLateRequestIsRepaired(t *testing.T) {
	for after := time.Duration(0); after < 3*time.Minute; after += time.Second {
		w := newOwner(t, vip1)
		w.pass(after)
		w.here[vip1] = false
		if after < watchTime {
			w.pass(watchInterval + time.Second)
		} else {
			w.pass(ownerInterval + time.Second)
		}
		if !w.here[vip1] {
			t.Fatalf("a request that lands after %v is not repaired in time", after)
		}
		w.want()
	}
}

func TestAHalfWithoutANetworkTakesNothingBack(t *testing.T) {
	w := newWorld(t, vip1)
	w.cutOff = map[netip.Addr]bool{vip1: true}
	w.own(true)
	if w.pass(time.Second); !w.here[vip1] {
		t.Fatal("it makes no first attempt, although its peer may be dead")
	}
	w.here[vip1] = false
	if w.pass(2 * timeout); w.here[vip1] {
		t.Fatal("it takes the address from its peer")
	}
	w.want(fault.Attaching)
	w.wantStarted(run, 0, 0)
	w.wantStarted(verify, 30, 36)

	w.here[vip1] = true // an operator moves it back
	w.pass(2 * watchInterval)
	w.want()
	w.wantStarted(run, 0, 0)

	w.here[vip1] = false
	w.pass(2 * watchInterval)
	w.hangs = true
	w.pass(2 * watchInterval)
	w.cutOff = nil
	w.pass(tick)
	w.wantStarted(run, 1, 1)
	w.hangs = false
	if w.pass(time.Second); !w.here[vip1] {
		t.Error("it does not attach the address when its network is back")
	}
}

// Both halves of a pair may have served, and attached, before they elect a leader again.
func TestNewTermVerifiesAtOnce(t *testing.T) {
	w := newOwner(t, vip1)
	w.pass(90 * time.Second)
	w.here[vip1] = false
	w.term++
	w.pass(time.Second)
	w.wantStarted(run, 1, 1)
}

func TestOutageMovesNothing(t *testing.T) {
	w := newOwner(t, vip1)
	w.down = true
	w.pass(time.Hour)
	w.want(fault.AttachUnanswered)
	w.wantStarted(run, 0, 0)

	w.own(false) // a short loss of the lease
	w.pass(time.Second)
	w.own(true)
	w.pass(time.Hour)
	w.want(fault.Attaching, fault.Attach)
	if fault.Attach.Rule().Class != 0 || fault.AttachUnanswered.Rule().Class != 0 || fault.Attaching.Rule().Class != 0 {
		t.Error("these faults make the director hand over")
	}
	w.down = false
	w.pass(maxBackoff + time.Second)
	w.want()
}

func TestStandbyWithoutAnswers(t *testing.T) {
	w := newWorld(t, vip1)
	w.down = true
	w.pass(time.Second)
	w.want(fault.AttachUnanswered)
	w.pass(20 * time.Second)
	w.want(fault.AttachUnknown)
	w.down = false
	w.pass(ownerInterval)
	w.want()
}

func TestOneAddressNeverArrives(t *testing.T) {
	w := newOwner(t, vip1)
	w.claims, w.denied[vip2] = append(w.claims, claim{vip: vip2, owned: true}), true
	w.pass(time.Second)
	w.want(fault.Attaching)
	w.pass(timeout)
	w.want(fault.AttachFailed)
	w.pass(offerTime)
	w.want(fault.Attach) // it serves the other address, and stays
	w.claims = w.claims[:1]
	w.pass(tick)
	w.want()
}

func TestNewAddressInAnOutageMovesNothing(t *testing.T) {
	w := newOwner(t, vip1)
	w.claims, w.down = append(w.claims, claim{vip: vip2, owned: true}), true
	w.pass(timeout + time.Second)
	w.want(fault.AttachUnanswered, fault.Attach)
}

func TestAnswerFromAnEarlierOwnershipIsIgnored(t *testing.T) {
	w := newOwner(t, vip1)
	w.hangs = true
	w.pass(watchInterval + time.Second)
	old := w.running[0]
	w.own(false)
	w.pass(tick)
	w.own(true)
	w.pass(tick)
	if w.rules.wants(old) {
		t.Error("the command is not killed")
	}
	w.rules.finish(w.now, result{job: old, answer: here})
	w.want(fault.Attaching)
}

func TestManyAddresses(t *testing.T) {
	var vips []netip.Addr
	for v := vip1; len(vips) < 3*command.MaxAttaching; v = v.Next() {
		vips = append(vips, v)
	}
	w := newWorld(t, vips...)
	w.hangs = true
	w.own(true)
	w.pass(time.Second)
	w.wantStarted(run, command.MaxAttaching, command.MaxAttaching)
	w.hangs = false
	w.pass(2 * time.Second)
	w.want()
}
