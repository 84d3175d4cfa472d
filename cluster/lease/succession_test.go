package lease

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// A follower is a machine whose raft follows a leader, d1. It records what it is asked for.
type follower struct {
	machine  *Machine
	now      time.Duration
	leader   string
	log      uint64 // index of the newest entry
	polls    []string
	stood    int
	pair     bool
	requests []string
	limit    time.Duration // of Prepare
}

func newFollower(id string) *follower {
	f := &follower{now: time.Hour, leader: "d1", log: 9}
	lan, _ := timing.ByName("lan")
	f.machine = New(Config{ID: id, Timing: lan, Now: func() time.Duration { return f.now }, Raft: f, Node: f})
	return f
}

func (f *follower) Leads() (uint64, bool)                   { return 3, false }
func (f *follower) Follows() bool                           { return true }
func (f *follower) Leader() string                          { return f.leader }
func (f *follower) LastTerm() uint64                        { return 3 }
func (f *follower) LastIndex() uint64                       { return f.log }
func (f *follower) Voters() []Voter                         { return []Voter{{ID: "d1"}, {ID: "d2"}, {ID: "d3"}} }
func (f *follower) Sole() bool                              { return false }
func (f *follower) Pair() bool                              { return f.pair }
func (f *follower) Request(id string, _ Request)            { f.requests = append(f.requests, id) }
func (f *follower) Poll(id string, _ uint64, _ PollRequest) { f.polls = append(f.polls, id) }
func (f *follower) Hold(time.Duration)                      {}
func (f *follower) Backed(time.Duration)                    {}
func (f *follower) Heard(string, uint64)                    {}
func (f *follower) Prepare(_ uint64, limit time.Duration)   { f.limit = limit }
func (f *follower) Leave(uint64, time.Duration)             {}
func (f *follower) Release(Release)                         {}
func (f *follower) Stand()                                  { f.stood++ }
func (f *follower) Reconsider()                             {}
func (f *follower) Tenure(Tenure)                           {}
func (f *follower) Name(id string) string                   { return id }

// granted makes the follower grant the lease to d1 and returns the end of the promise.
func (f *follower) granted(t *testing.T) (until time.Duration) {
	t.Helper()
	f.machine.HandleRequest("d1", Request{Term: 3, Sent: f.now, Length: length}, f.now+length, func(_ Report, err error) {
		if err != nil {
			t.Fatal(err)
		}
	})
	f.machine.Advance()
	return f.now + length
}

// TestStandsWhenTheLeaseHasEnded: the follower stands when the lease ends, which is before the promises end.
func TestStandsWhenTheLeaseHasEnded(t *testing.T) {
	f := newFollower("d2")
	until := f.granted(t)
	if f.machine.Next() != until-timing.FenceLateness || len(f.polls) > 0 {
		t.Fatalf("the next look is at %v, the lease ends at %v; polls: %q", f.machine.Next(), until-timing.FenceLateness, f.polls)
	}
	f.now = until - timing.FenceLateness
	f.machine.Advance()
	if len(f.polls) != 2 || f.stood != 0 {
		t.Fatalf("polls %q when the lease has ended; stood %d times", f.polls, f.stood)
	}
	f.machine.Polled("d3", 1, PollAnswer{Wait: ms})
	f.now += ms
	f.machine.Advance()
	if len(f.polls) != 3 || f.polls[2] != "d3" || f.stood != 0 {
		t.Fatalf("polls %q after a voter whose lease ended 1 ms later; stood %d times", f.polls, f.stood)
	}
	f.machine.Polled("d3", 1, PollAnswer{Free: true})
	if f.stood != 1 || !f.machine.Stands() {
		t.Errorf("stood %d times after a majority has agreed", f.stood)
	}
}

// TestAPollThatFails: a node that merely missed its leader does not stand for election.
func TestAPollThatFails(t *testing.T) {
	f := newFollower("d2")
	f.now = f.granted(t)
	f.machine.Advance()
	f.machine.Polled("d1", 1, PollAnswer{})
	f.machine.Polled("d3", 1, PollAnswer{Wait: 250 * ms})
	if f.stood != 0 || f.machine.poll != nil || f.machine.Next() > f.now+250*ms {
		t.Errorf("stood %d times; the next look is in %v", f.stood, f.machine.Next()-f.now)
	}
}

// TestAVoterThatServesAloneRefuses: the candidate would prepare a takeover, and then get no lease.
func TestAVoterThatServesAloneRefuses(t *testing.T) {
	f := newFollower("d3")
	f.now = f.granted(t)
	alone := true
	f.machine.cfg.Gate = func(time.Duration, func() bool) bool { return !alone }
	poll := PollRequest{Term: 3, LastTerm: 3, LastIndex: 9}
	if f.machine.HandlePoll("d2", poll).Free {
		t.Error("the voter agrees while it serves alone")
	}
	alone = false
	if !f.machine.HandlePoll("d2", poll).Free {
		t.Error("the voter refuses although it no longer serves")
	}
}

// TestAVoterAgreesWhenTheLeaseHasEnded: until then, the voter reports when the lease ends. Once
// it agrees, it keeps its promise to the end, but the promise is not renewed.
func TestAVoterAgreesWhenTheLeaseHasEnded(t *testing.T) {
	f := newFollower("d3")
	until := f.granted(t)
	poll := PollRequest{Term: 3, LastTerm: 3, LastIndex: 9}
	f.now = until - timing.FenceLateness - ms
	if a := f.machine.HandlePoll("d2", poll); a.Free || a.Wait != ms {
		t.Errorf("while the lease runs: %+v", a)
	}
	f.now += ms
	if a := f.machine.HandlePoll("d2", PollRequest{Term: 3, LastTerm: 3, LastIndex: 8}); a.Free {
		t.Error("the voter agrees to a node with an older log")
	}
	if a := f.machine.HandlePoll("d2", poll); !a.Free {
		t.Errorf("when the lease has ended: %+v", a)
	}
	voted, granted := 0, 0
	f.machine.HandleVote("d2", 4, func(pass bool) {
		if pass {
			voted++
		}
	})
	f.machine.HandleRequest("d1", Request{Term: 3, Sent: f.now, Length: length}, f.now+length, func(_ Report, err error) {
		if err == nil {
			granted++
		}
	})
	if voted != 0 || granted != 0 {
		t.Errorf("before the end of the promise: %d votes, %d grants", voted, granted)
	}
	f.now = until
	f.machine.Advance()
	if voted != 1 || granted != 0 {
		t.Errorf("after the end of the promise: %d votes, %d grants in the term before", voted, granted)
	}
}

// TestALostSegmentCostsNoLease: requests continue while one to the same voter is in flight.
func TestALostSegmentCostsNoLease(t *testing.T) {
	l := &leader{follower: newFollower("d1")}
	l.machine.cfg.Raft = l
	for range 2 * maxRequests {
		l.machine.Advance()
		l.now += l.machine.interval()
	}
	if len(l.requests) != 2*maxRequests {
		t.Errorf("%d requests to two voters that do not answer, want %d", len(l.requests), 2*maxRequests)
	}
}

// TestAnIdleLeaderAsksHalfAsOften: while all voters answer, every other round is skipped. A request
// that a voter has not answered is retransmitted in the next round.
func TestAnIdleLeaderAsksHalfAsOften(t *testing.T) {
	for _, silent := range []string{"", "d3"} {
		l := &leader{follower: newFollower("d1")}
		l.machine.cfg.Raft = l
		end := l.now + 100*length
		for l.machine.Advance(); l.now < end; l.machine.Advance() {
			for _, id := range l.requests {
				if id != silent {
					l.machine.Granted(id, Request{Term: 3, Sent: l.now, Length: length}, Report{}, nil)
				} else {
					l.machine.Granted(id, Request{Term: 3}, Report{}, ErrRefused)
				}
			}
			if len(l.requests) > 0 {
				l.rounds++
			}
			l.requests, l.now = nil, l.machine.Next()
		}
		want := 100 * timing.Requests
		if silent == "" {
			want /= 2
		}
		if l.rounds < want || l.rounds > want+1 {
			t.Errorf("%d rounds of requests in 100 leases, want %d; silent voter: %q", l.rounds, want, silent)
		}
	}
}

// TestPreparesWhileTheFormerLeaderServes: the former leader's lease may be shorter than this
// node's, for example while the timings change node by node.
func TestPreparesWhileTheFormerLeaderServes(t *testing.T) {
	f := newFollower("d2")
	f.machine.cfg.Timing, _ = timing.ByName("wan")
	f.granted(t)
	l := &leader{follower: f}
	f.machine.cfg.Raft = l
	f.machine.Advance()
	if f.limit == 0 || f.limit > 2*length/3 {
		t.Errorf("%v to prepare, the former leader serves for %v", f.limit, length)
	}
}

// A leader is a follower whose raft leads.
type leader struct {
	*follower
	rounds int // of requests
}

func (leader) Leads() (uint64, bool) { return 3, true }

// TestDoesNotWaitForAnOlderLog polls the second in line on behalf of the first, which lacks
// an entry.
func TestDoesNotWaitForAnOlderLog(t *testing.T) {
	f := newFollower("d3")
	f.now = f.granted(t)
	f.machine.Advance()
	if len(f.polls) > 0 {
		t.Fatalf("d3 does not wait for d2; polls: %q", f.polls)
	}
	if answer := f.machine.HandlePoll("d2", PollRequest{Term: 3, LastTerm: 3, LastIndex: f.log - 1}); answer.Free {
		t.Error("d3 would elect a node that lacks an entry")
	}
	if f.machine.Next() > f.now {
		t.Errorf("d3 waits for %v", f.machine.Next()-f.now)
	}
	f.machine.Advance()
	if len(f.polls) != 2 {
		t.Errorf("polls: %q", f.polls)
	}
}

// TestNobodyWaitsForASilentDirector: d2 comes before d3, unless d2 did not answer the lost leader.
func TestNobodyWaitsForASilentDirector(t *testing.T) {
	for name, tt := range map[string]struct {
		reported map[string]Fitness
		waits    bool
	}{
		"both answered":  {map[string]Fitness{"d2": {}, "d3": {}}, true},
		"d2 was silent":  {map[string]Fitness{"d3": {}}, false},
		"leader was new": {nil, true},
	} {
		f := newFollower("d3")
		f.machine.HandleRequest("d1", Request{Term: 3, Sent: f.now, Length: length, Fitness: tt.reported}, f.now+length, func(Report, error) {})
		f.now += length
		f.machine.Advance()
		if waits := len(f.polls) == 0; waits != tt.waits {
			t.Errorf("%s: d3 waits: %t, want %t", name, waits, tt.waits)
		}
	}
}

// TestPromiseCountsFromArrival: a request that waits for another promise to end binds the voter no
// longer than its lease lasts. Its sender may be lost by then.
func TestPromiseCountsFromArrival(t *testing.T) {
	f := newFollower("d3")
	free := f.granted(t)
	f.now += length / 3
	want := f.now + length
	f.machine.HandleRequest("d2", Request{Term: 4, Sent: f.now, Length: length}, want, func(Report, error) {})
	f.now = free
	f.machine.Advance()
	if s := f.machine.Status(); s.PromisedTo != "d2" || s.PromisedUntil != want {
		t.Errorf("promised to %s until %v, want d2 and %v", s.PromisedTo, s.PromisedUntil, want)
	}
}

// TestResumedLeaderWaits: after a long pause, a leader probably has a successor. A new request would bind
// its own vote for another lease. The leader of a pair that holds has no successor, and asks at once.
func TestResumedLeaderWaits(t *testing.T) {
	for _, pair := range []bool{false, true} {
		f := newFollower("d1")
		f.pair, f.machine.cfg.Hold, f.machine.cfg.Raft = pair, true, &leader{follower: f}
		f.machine.Advance()
		f.machine.Granted("d2", Request{Term: 3, Sent: f.now, Length: length}, Report{}, nil)
		f.requests, f.now = nil, f.now+3*length
		f.machine.Advance()
		if asks := len(f.requests) > 0; asks != pair {
			t.Errorf("pair: %t; requests right after the stop: %q", pair, f.requests)
		}
		f.now += f.machine.interval()
		f.machine.Advance()
		if len(f.requests) == 0 {
			t.Errorf("pair: %t; no requests an interval later", pair)
		}
	}
}
