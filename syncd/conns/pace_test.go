package conns

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A paced is a Follower with a small table, whose owner needs a long time for its list, as during a flood of SYNs.
type paced struct {
	*Follower
	active, own *fakeKernel

	mu      sync.Mutex
	cost    time.Duration // the owner's; 0 = it does not answer
	took    time.Duration // of a fetch
	trust   Trust
	doubted time.Time   // the last sign of a loss
	rounds  []time.Time // when they have asked for the list
}

const (
	floodCost    = 200 * time.Millisecond
	floodRoutine = 12 * time.Second // in which floodCost is less than 2 %
	floodRare    = time.Minute
)

func newPaced(t *testing.T, trust Trust) *paced {
	p := &paced{active: newKernel(t, tcp(1, serverA)), own: newKernel(t, tcp(1, serverA)), cost: floodCost, took: floodCost, trust: trust}
	p.Follower = &Follower{
		Table: p.own, Empty: func() bool { return false }, Open: func(ipvs.Daemon) (Daemon, error) { return p.own, nil },
		Fetch: func(ctx context.Context, _ string) (io.ReadCloser, error) {
			p.do(func() { p.rounds = append(p.rounds, time.Now()) })
			time.Sleep(p.took)
			return stream(ctx, p.active), nil
		},
		Cost: func(context.Context, string, bool) (time.Duration, error) {
			if p.cost == 0 {
				return 0, errors.New("unknown request")
			}
			return p.cost, nil
		},
		Trust: func(_ string, since time.Time) Trust {
			p.mu.Lock()
			defer p.mu.Unlock()
			if !p.doubted.Before(since) {
				return Doubted
			}
			return p.trust
		},
	}
	return p
}

func (p *paced) do(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// start runs the Follower, and returns a second after its first round.
func (p *paced) start(t *testing.T) {
	var running sync.WaitGroup
	p.Set(Target{"d1", backup})
	running.Go(func() { _ = p.Run(t.Context()) })
	t.Cleanup(running.Wait)
	time.Sleep(p.took + time.Second)
}

// roundsIn returns how many rounds begin in that time from now.
func (p *paced) roundsIn(d time.Duration) (n int) {
	p.do(func() { n = -len(p.rounds) })
	time.Sleep(d)
	synctest.Wait()
	p.do(func() { n += len(p.rounds) })
	return n
}

// TestPauseFollowsTheOwner: the pause follows the owner's CPU time, and the duration of the fetch only if that is not known.
func TestPauseFollowsTheOwner(t *testing.T) {
	for name, tt := range map[string]struct {
		cost, took time.Duration
		trust      Trust
		lists      int
		want       time.Duration
	}{
		"small table":           {time.Millisecond, time.Millisecond, Watched, 1, minPause},
		"slow network":          {time.Millisecond, 3 * time.Second, Watched, 1, minPause},
		"flood":                 {floodCost, time.Second, Unwatched, 1, floodRoutine},
		"flood, watched":        {floodCost, time.Second, Watched, 1, floodRare},
		"flood, broken path":    {floodCost, time.Second, Doubted, 1, minPause},
		"flood, groups":         {floodCost, time.Second, Unwatched, 3, 3 * floodRoutine},
		"large, watched":        {2 * time.Second, 3 * time.Second, Watched, 1, maxRarePause},
		"millions":              {10 * time.Second, 20 * time.Second, Unwatched, 1, 10 * time.Minute},
		"millions, watched":     {10 * time.Second, 20 * time.Second, Watched, 1, 10 * time.Minute},
		"silent owner":          {0, floodCost, Unwatched, 1, floodRoutine},
		"silent owner, stalled": {0, 9 * time.Second, Unwatched, 1, maxPause},
		"impossible answer":     {time.Hour, floodCost, Unwatched, 1, floodRoutine},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPaced(t, tt.trust)
				p.cost, p.took = tt.cost, tt.took
				p.Lists = func() int { return tt.lists }
				p.start(t)
				if got := p.Status().Pause; got != tt.want {
					t.Errorf("the status has a pause of %v, want %v", got, tt.want)
				}

				if early, due := p.roundsIn(tt.want-time.Second-time.Millisecond), p.roundsIn(time.Millisecond); early != 0 || due != 1 {
					t.Errorf("%d rounds before the end of the pause, and %d at its end", early, due)
				}
			})
		})
	}
}

// TestSignsEndARarePause: whatever happens during a long pause, the next round comes as early as it would with a small table.
func TestSignsEndARarePause(t *testing.T) {
	for name, tt := range map[string]struct {
		sign   func(*paced)
		within time.Duration
	}{
		"lost messages":  {func(p *paced) { p.Hurry() }, 0},
		"a planned move": {func(p *paced) { p.Urge() }, 0},
		"another daemon": {func(p *paced) { p.Set(Target{"d1", ipvs.Daemon{}}) }, 0},
		"a brief sign":   {func(p *paced) { p.do(func() { p.doubted = time.Now() }) }, minPause},
		"a broken path":  {func(p *paced) { p.do(func() { p.trust = Doubted }) }, minPause},
		"no more probes": {func(p *paced) { p.do(func() { p.trust = Unwatched }) }, minPause},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPaced(t, Watched)
				p.start(t)
				if n := p.roundsIn(floodRare / 2); n != 0 {
					t.Fatalf("%d rounds without a sign", n)
				}

				tt.sign(p)
				if n := p.roundsIn(tt.within); n != 1 {
					t.Errorf("%d rounds within %v", n, tt.within)
				}
			})
		})
	}
}

// TestQuickRoundsMakeUpForALoss: a connection whose end was lost is removed at the quick pace, and then the rounds are rare again.
func TestQuickRoundsMakeUpForALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPaced(t, Watched)
		p.start(t)
		p.active.mu.Lock()
		clear(p.active.entries)
		p.active.mu.Unlock()

		p.Hurry()
		if n := p.roundsIn(staleAfter * minPause); n != staleAfter || len(p.own.servers()) != 0 {
			t.Errorf("after %d rounds, the kernel has %v", n, p.own.servers())
		}
		if n := p.roundsIn(floodRare / 2); n != 0 {
			t.Errorf("%d more rounds", n)
		}
	})
}

// TestRarePauseRenewsInTime: a copy that would expire before the next round gets the time of its original.
func TestRarePauseRenewsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPaced(t, Watched)
		for k, left := range map[*fakeKernel]uint32{p.own: 55, p.active: 64} {
			k.entries[name(new(tcp(1, serverA)))].Left = left
		}
		if s := p.Round(t.Context(), Target{"d1", backup}); s.Counts.Expiring != 1 || s.Longest != floodRare {
			t.Errorf("%+v", s)
		}
	})
}

// TestAlsoKeepsItsPace: between two rounds that are far apart, Also is called alone. Its failure starts a round.
func TestAlsoKeepsItsPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const within = 5 * time.Second
		var calls []time.Time
		var failure error
		p := newPaced(t, Unwatched)
		p.Also = func(context.Context, string) (_ time.Duration, err error) {
			p.do(func() { calls, err = append(calls, time.Now()), failure })
			return within, err
		}
		p.start(t)

		if n := p.roundsIn(10 * floodRoutine); n == 0 || n > 10 {
			t.Errorf("%d rounds", n)
		}
		p.do(func() {
			all := append(slices.Clone(calls), time.Now())
			for i := range calls {
				if gap := all[i+1].Sub(all[i]); gap > within+p.took || gap < within && i < len(calls)-1 {
					t.Errorf("call %d came after %v", i+1, gap)
				}
			}
			failure = errors.New("full")
		})

		if p.roundsIn(within + p.took); p.Status().Failure == nil {
			t.Errorf("the failure is not in the status: %+v", p.Status())
		}
	})
}

// TestDue: a caller with two targets has quick rounds with both after a loss.
func TestDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const poll = 100 * time.Millisecond
		p := newPaced(t, Watched)
		p.Targets = func() int { return 2 }
		next := func(lost bool) time.Duration {
			began := time.Now()
			for !p.Due(lost) {
				time.Sleep(poll)
			}
			waited := time.Since(began)
			p.Round(t.Context(), Target{"d1", backup})
			return waited
		}

		got := []time.Duration{next(false), next(false), next(false), next(true), next(false), next(false)}
		p.doubted = time.Now()
		got = append(got, next(false))
		if want := []time.Duration{0, minPause, floodRare, minPause / hurry, minPause, floodRare, minPause}; !slices.Equal(got, want) {
			t.Errorf("pauses of %v, want %v", got, want)
		}
	})
}

// TestPausesOfTables: copies that the daemons alone do not keep right get more rounds.
func TestPausesOfTables(t *testing.T) {
	service := func(p ipvs.Protocol, forward ipvs.Forward) ipvs.Service {
		return ipvs.Service{
			Key:          ipvs.ServiceAt(p, netip.MustParseAddrPort("192.0.2.1:80")),
			Destinations: []ipvs.Destination{{Addr: netip.MustParseAddrPort(serverA), Forward: forward, Weight: 1}},
		}
	}
	web, dns := service(ipvs.TCP, ipvs.Masq), service(ipvs.UDP, ipvs.DRoute)
	persistent, translated, marked := web, web, web
	persistent.Persistence.Timeout = 300
	translated.SNAT.Auto = true
	marked.Key = ipvs.ServiceMarked(ipvs.IPv4, 7)

	const quick, routine, rare = 8 * time.Second, 2 * time.Minute, maxRarePause
	for name, tt := range map[string]struct {
		service  ipvs.Service
		timeouts ipvs.Timeouts
		want     pauses
	}{
		"TCP":                  {web, ipvs.Timeouts{}, pauses{quick, routine, rare}},
		"UDP":                  {dns, ipvs.Timeouts{}, pauses{quick, routine, 280 * time.Second}},
		"a shorter idle time":  {web, ipvs.Timeouts{TCP: 200}, pauses{quick, routine, 180 * time.Second}},
		"persistence":          {persistent, ipvs.Timeouts{}, pauses{quick, maxPause, maxPause}},
		"snat":                 {translated, ipvs.Timeouts{}, pauses{quick, routine, routine}},
		"UDP with masq":        {service(ipvs.UDP, ipvs.Masq), ipvs.Timeouts{}, pauses{quick, 75 * time.Second, 75 * time.Second}},
		"a mark with masq":     {marked, ipvs.Timeouts{UDP: 100}, pauses{quick, 25 * time.Second, 25 * time.Second}},
		"short for TCP":        {web, ipvs.Timeouts{TCP: 59}, pauses{quick, routine, routine}},
		"short for half-close": {web, ipvs.Timeouts{TCPFin: 30}, pauses{quick, routine, routine}},
		"too short for UDP":    {dns, ipvs.Timeouts{UDP: 19}, evenly(quick)},
		"no use for that":      {web, ipvs.Timeouts{UDP: 5}, pauses{quick, routine, rare}},
	} {
		table, err := ipvs.TableOf(tt.service).Apply(ipvs.Change{Op: ipvs.SetTimeouts, Timeouts: &tt.timeouts})
		if err != nil {
			t.Fatal(err)
		}
		spent := costs{read: 100 * time.Millisecond, owner: 2 * time.Second}
		if got := new(Follower).pausesAfter(spent, 0, (*owners)(nil).of(table)); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}

func TestTranslationsLengthenNoLimit(t *testing.T) {
	persistent := ipvs.TableOf(service("tcp://192.0.2.1:80", serverA, ipvs.Masq, 300))
	if got := new(Follower).pausesAfter(costs{owner: 2 * time.Second}, 50*time.Second, (*owners)(nil).of(persistent)); got.rare != maxPause {
		t.Errorf("with persistence: %v", got)
	}
}

// TestPausesOfAMesh: the visits to all other partners lie between two rounds with an owner.
func TestPausesOfAMesh(t *testing.T) {
	const partners = 3
	f := Follower{Targets: func() int { return partners }}
	dns := ipvs.TableOf(service("udp://192.0.2.1:53", serverA, ipvs.Masq, 0))
	if got := f.pausesAfter(costs{owner: 2 * time.Second}, 0, (*owners)(nil).of(dns)); got.rare != 75*time.Second/partners {
		t.Errorf("with UDP and masq: %v", got)
	}

	f.pace.end(outcome{pauses: evenly(time.Minute)}, partners, time.Now())
	for _, want := range []time.Duration{time.Minute, time.Minute, time.Minute, minPause} {
		f.pace.end(outcome{pauses: evenly(minPause)}, partners, time.Now())
		if longest := slices.Max(f.pace.recent); longest != want {
			t.Errorf("the longest recent pause is %s, want %s", longest, want)
		}
	}
}

// TestOwnListsCountInAMesh: a director that carries connections itself also keeps its own lists within the promise.
func TestOwnListsCountInAMesh(t *testing.T) {
	spent := costs{read: 2 * time.Second, own: 3 * time.Second, owner: time.Millisecond}
	for onlyAdds, want := range map[bool]time.Duration{false: maxPause, true: 3 * time.Minute} {
		if got := (&Follower{OnlyAdds: onlyAdds}).pausesAfter(spent, 0, nil); got.routine != want || got.quick != maxPause {
			t.Errorf("only adds: %t: %v, want a routine of %v", onlyAdds, got, want)
		}
	}
}
