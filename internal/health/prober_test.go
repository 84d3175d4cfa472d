package health

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// commands is a Runner whose servers answer as the test dictates.
type commands struct {
	mu     sync.Mutex
	share  uint8
	err    error
	takes  time.Duration
	starts []time.Duration
	active int
	most   int // commands that have run at the same time

	epoch time.Time
}

func (c *commands) Run(ctx context.Context, _ string, _ []string, _ netip.AddrPort) (uint8, error) {
	c.mu.Lock()
	c.starts = append(c.starts, time.Since(c.epoch))
	c.active++
	c.most = max(c.most, c.active)
	takes, share, err := c.takes, c.share, c.err
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		c.active--
		c.mu.Unlock()
	}()
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-time.After(takes):
		return share, err
	}
}

// set changes the answers and returns the starts since the last call.
func (c *commands) set(share uint8, err error, takes time.Duration) []time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	starts := c.starts
	c.share, c.err, c.takes, c.starts = share, err, takes, nil
	return starts
}

// peak returns the number of commands that have run at the same time.
func (c *commands) peak() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.most
}

// execCheck has an interval of 1 s, a timeout of 500 ms and retries after 200 ms.
func execCheck(name string) ipvs.Check {
	return ipvs.Check{
		Name: name, Exec: &ipvs.ExecCheck{Run: name},
		Interval: ipvs.Duration(time.Second), Timeout: ipvs.Duration(500 * time.Millisecond), Retry: ipvs.Duration(200 * time.Millisecond),
	}
}

func targets(c ipvs.Check, n int) []Target {
	list := make([]Target, n)
	for i := range list {
		address := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, byte(i >> 8), byte(i)}), 80)
		list[i] = TargetOf(c, ipvs.ServiceKey{}, address)
	}
	return list
}

// simulate runs a prober with these commands in simulated time.
func simulate(t *testing.T, c *commands, test func(*Prober)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c.epoch = time.Now()
		p := New(Config{Seed: "d1", Commands: c})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- p.Run(ctx) }()
		test(p)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// only returns the result of the only target.
func only(t *testing.T, p *Prober) Result {
	t.Helper()
	all, _ := p.Results(0)
	if len(all) != 1 {
		t.Fatalf("%d results, want one", len(all))
	}
	return all[0]
}

func TestFallAndRise(t *testing.T) {
	c := &commands{share: 100}
	simulate(t, c, func(p *Prober) {
		check := execCheck("disk")
		p.Set(Work{Checks: ipvs.Checks{check}, Targets: targets(check, 1)})
		<-p.Changed()
		r := only(t, p)
		if !r.Passing || r.Share != 100 || !r.Check.Equal(check) {
			t.Errorf("the first success results in %+v", r)
		}
		time.Sleep(5 * time.Second)
		if starts := c.set(0, errors.New("disk full"), 0); len(starts) < 5 || len(starts) > 7 {
			t.Errorf("%d probes in 5 s, want one a second", len(starts))
		}
		changed, before := p.Changed(), time.Now()
		<-changed
		if took := time.Since(before); took > 1500*time.Millisecond {
			t.Errorf("a failure is noticed after %v, want one interval and two retries", took)
		}
		if r = only(t, p); r.Passing || r.Share != 0 || r.Reason != "disk full" || time.Since(r.Since) > time.Millisecond {
			t.Errorf("three failures result in %+v", r)
		}
		c.set(40, nil, 0)
		<-p.Changed()
		if r = only(t, p); !r.Passing || r.Share != 40 || r.Reason != "disk full" {
			t.Errorf("two successes result in %+v", r)
		}
		if starts := c.set(70, nil, 0); len(starts) != 2 {
			t.Errorf("%d successes bring the server back, want 2", len(starts))
		}
		<-p.Changed()
		if since := r.Since; only(t, p).Share != 70 || only(t, p).Since != since {
			t.Errorf("another share results in %+v", only(t, p))
		}
	})
}

// TestSilentServer checks the bound on the time until a hung server is taken out.
func TestSilentServer(t *testing.T) {
	c := &commands{share: 100}
	simulate(t, c, func(p *Prober) {
		check := execCheck("disk")
		p.Set(Work{Checks: ipvs.Checks{check}, Targets: targets(check, 1)})
		<-p.Changed()
		c.set(100, nil, time.Hour)
		changed, before := p.Changed(), time.Now()
		<-changed
		if took := time.Since(before); took > 2600*time.Millisecond {
			t.Errorf("a silent server is out after %v, want at most interval + 3 * timeout", took)
		}
		if r := only(t, p); r.Reason != "timeout after 500ms" {
			t.Errorf("the reason is %q", r.Reason)
		}
	})
}

// TestLimit checks that commands beyond the limit are late and do not fail, and that none runs
// twice.
func TestLimit(t *testing.T) {
	c := &commands{share: 100, takes: 400 * time.Millisecond}
	simulate(t, c, func(p *Prober) {
		check := execCheck("disk")
		p.Set(Work{Checks: ipvs.Checks{check}, Targets: targets(check, 400)})
		time.Sleep(time.Minute)
		all, _ := p.Results(0)
		for _, r := range all {
			if !r.Passing {
				t.Fatalf("%v fails: %s", r.Target, r.Reason)
			}
		}
		if len(all) != 400 || c.peak() != maxCommands {
			t.Errorf("%d results, %d commands at once; want 400 and %d", len(all), c.peak(), maxCommands)
		}
		if s := p.Status(); s.Waiting < 100 || s.Stretch != 1 || s.Targets != 400 {
			t.Errorf("the status is %+v, want many that wait and no stretch", s)
		}
	})
}

func TestChangedChecks(t *testing.T) {
	c := &commands{share: 100}
	simulate(t, c, func(p *Prober) {
		check := execCheck("disk")
		list := targets(check, 1)
		set := func(c ipvs.Check) <-chan struct{} {
			changed := p.Changed()
			p.Set(Work{Checks: ipvs.Checks{c}, Targets: list})
			return changed
		}
		<-set(check)
		first := only(t, p)

		check.Timeout *= 2
		<-set(check)
		if r := only(t, p); r.Since != first.Since || r.Check.Timeout != check.Timeout || len(c.set(100, nil, 0)) != 1 {
			t.Errorf("another timeout results in %+v, want the old state at once", r)
		}

		c.set(0, errors.New("no such disk"), 0)
		check.Exec = &ipvs.ExecCheck{Run: "dsik"}
		changed := set(check)
		time.Sleep(100 * time.Millisecond)
		if r := only(t, p); !r.Passing || r.Check.Exec.Run != "disk" {
			t.Errorf("before the new definition has decided, the result is %+v", r)
		}
		<-changed
		if r := only(t, p); r.Passing || r.Check.Exec.Run != "dsik" || len(c.set(100, nil, 0)) != 3 {
			t.Errorf("after the new definition has decided, the result is %+v", r)
		}
	})
}

func TestRemovedTargets(t *testing.T) {
	c := &commands{share: 100, takes: 300 * time.Millisecond}
	simulate(t, c, func(p *Prober) {
		check := execCheck("disk")
		list := targets(check, 10)
		for range 100 { // while probes are running
			p.Set(Work{Checks: ipvs.Checks{check}, Targets: list})
			time.Sleep(70 * time.Millisecond)
			p.Set(Work{Checks: ipvs.Checks{check}, Targets: list[5:]})
			time.Sleep(130 * time.Millisecond)
		}
		if all, _ := p.Results(0); len(all) != 5 {
			t.Errorf("%d results, want 5", len(all))
		}
		if c.peak() > 10 {
			t.Errorf("%d commands at once for 10 targets", c.peak())
		}
		p.Set(Work{})
		time.Sleep(time.Second)
		if all, _ := p.Results(0); len(all) != 0 || p.Status().Targets != 0 {
			t.Errorf("without targets, there are %d results and the status is %+v", len(all), p.Status())
		}
	})
}

func TestPace(t *testing.T) {
	c := &commands{share: 100}
	simulate(t, c, func(p *Prober) {
		check := execCheck("disk")
		work := Work{Checks: ipvs.Checks{check}, Targets: targets(check, 1)}
		p.Set(work)
		<-p.Changed()
		work.Pace = 10
		p.Set(work)
		time.Sleep(time.Minute)
		if starts, all := c.set(100, nil, 0), must(p.Results(0)); len(starts) != 1 || len(all) != 0 {
			t.Errorf("a standby runs %d commands and has %d results", len(starts)-1, len(all))
		}
		work.Pace = 1
		changed, before := p.Changed(), time.Now()
		p.Set(work)
		<-changed
		if took := time.Since(before); took > time.Second+slot {
			t.Errorf("the first probe of an active director comes after %v, want within one interval", took)
		}
	})
}

// TestAgain checks that results are reported again, even if the prober sees only the last of several
// Work values.
func TestAgain(t *testing.T) {
	c := &commands{share: 100}
	simulate(t, c, func(p *Prober) {
		check := execCheck("disk")
		work := Work{Checks: ipvs.Checks{check}, Targets: targets(check, 1)}
		p.Set(work)
		<-p.Changed()
		_, last := p.Results(0)
		standby := work
		standby.Pace, work.Again = 10, 1
		p.Set(standby)
		p.Set(work)
		time.Sleep(time.Minute)
		if again, _ := p.Results(last); len(again) != 1 {
			t.Errorf("%d results, want that of the only target again", len(again))
		}
	})
}

// TestSameWork checks that the prober does not see the same work twice: the caller may call Set for
// each entry of a log.
func TestSameWork(t *testing.T) {
	p, check := New(Config{}), execCheck("disk")
	work := Work{Checks: ipvs.Checks{check}, Targets: targets(check, 2)}
	p.Set(work)
	p.work.Store(nil) // as Run does
	p.Set(work)
	if p.work.Load() != nil {
		t.Error("the prober gets the same work again")
	}
	work.Targets = work.Targets[:1]
	p.Set(work)
	if p.work.Load() == nil {
		t.Error("the prober does not get fewer targets")
	}
}

// TestWaitingBehindRemovedTargets: a target that waits for its turn behind removed ones gets it.
func TestWaitingBehindRemovedTargets(t *testing.T) {
	prober := New(Config{Commands: &commands{share: 100}})
	check := execCheck("disk")
	l := &loop{prober: prober, epoch: time.Now(), load: load{stretch: 1}, definitions: map[string]*definition{}, probes: map[Target]*probe{}, commands: gate{limit: 1}}
	list := targets(check, 3)
	l.apply(Work{Checks: ipvs.Checks{check}, Targets: list})
	first := l.probes[list[0]]
	for _, target := range list {
		p := l.probes[target]
		l.idle.remove(p)
		p.busy, p.asked = true, p.def
		if p != first {
			l.commands.waiting = append(l.commands.waiting, p)
		}
	}
	l.commands.running = 1
	l.apply(Work{Checks: ipvs.Checks{check}, Targets: list[2:]})
	l.finish(answer{probe: first, grant: full})
	if last := l.probes[list[2]]; last.busy || last.index < 0 {
		t.Error("the last target waits for ever")
	}
}

func must(r []Result, _ uint64) []Result { return r }

func TestNoResult(t *testing.T) {
	c := &commands{share: 100}
	simulate(t, c, func(p *Prober) {
		check := execCheck("disk")
		p.Set(Work{Checks: ipvs.Checks{check}, Targets: targets(check, 3)})
		time.Sleep(2 * time.Second)
		c.set(0, fmt.Errorf("start the command: %w", ErrNoResult), 0)
		time.Sleep(time.Minute)
		for _, r := range must(p.Results(0)) {
			if !r.Passing {
				t.Errorf("an error of this host is a failure of the server: %s", r.Reason)
			}
		}
		if m := p.Status().Missing; len(m) != 1 || m[0].Targets != 3 || m[0].Reason != "start the command: no result" {
			t.Errorf("the status has %+v", m)
		}
		c.set(100, nil, 0)
		time.Sleep(2 * time.Second)
		if m := p.Status().Missing; len(m) != 0 {
			t.Errorf("the status still has %+v", m)
		}
	})
}

func TestResultsSince(t *testing.T) {
	r := newResults()
	list := targets(execCheck("disk"), 3)
	for _, target := range list {
		r.set(&Result{Target: target})
	}
	all, last := r.since(0)
	if len(all) != 3 {
		t.Errorf("%d results at the beginning, want 3", len(all))
	}
	r.set(&Result{Target: list[1], Passing: true})
	r.set(&Result{Target: list[0], Passing: true})
	changed, last := r.since(last)
	if len(changed) != 2 || changed[0].Target != list[1] || changed[1].Target != list[0] {
		t.Errorf("the changed results are %+v", changed)
	}
	if changed, _ = r.since(last); len(changed) != 0 {
		t.Errorf("without a change, there are %d changed results", len(changed))
	}
}

// panicking is a Runner with a bug.
type panicking struct{}

func (*panicking) Run(_ context.Context, _ string, args []string, _ netip.AddrPort) (uint8, error) {
	return uint8(len(args[0])), nil
}
