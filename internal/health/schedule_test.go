package health

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestFirstStart(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		phase := rapid.Uint64().Draw(t, "phase")
		period := time.Duration(rapid.Int64Range(1, int64(100*time.Hour)).Draw(t, "period"))
		at := time.Duration(rapid.Int64Range(0, int64(1000*time.Hour)).Draw(t, "at"))
		first := firstStart(phase, period, at)
		if first < at || first-at > period {
			t.Fatalf("the first start from %v is %v", at, first)
		}
		if again := firstStart(phase, period, first); again != first {
			t.Fatalf("%v is a start, but the first from it is %v", first, again)
		}
		if next := firstStart(phase, period, first+1); next != first+period {
			t.Fatalf("%v comes after %v", next, first)
		}
	})
}

// TestPhases checks that targets are spread evenly, and that two directors are out of step.
func TestPhases(t *testing.T) {
	const targets, parts = 10000, 20
	count, same := [parts]int{}, 0
	for i := range targets {
		address := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 80)
		target := Target{Check: "web", Address: address}
		part := firstStart(phaseOf(target, "d1"), parts, 0)
		count[part]++
		if part == firstStart(phaseOf(target, "d2"), parts, 0) {
			same++
		}
	}
	for part, n := range append(count[:], same) {
		if n < targets/parts*3/4 || n > targets/parts*5/4 {
			t.Errorf("part %d has %d of %d targets", part, n, targets)
		}
	}
}

// TestStretch simulates 100 probes with an interval of a second, on a host that starts a limited number
// of them a second.
func TestStretch(t *testing.T) {
	l := load{stretch: 1}
	now, due := time.Minute, make([]time.Duration, 100)
	for i := range due {
		due[i] = now + time.Duration(i)*10*time.Millisecond
	}
	run := func(windows, perSecond int, delay time.Duration) float64 {
		for end := now + time.Duration(windows)*loadWindow; now < end; {
			i := slices.Index(due, slices.Min(due))
			now = max(now+time.Second/time.Duration(perSecond), due[i]+delay)
			period := time.Duration(float64(time.Second) * l.stretch)
			l.started(due[i], now, period)
			due[i] += period * ((now-due[i])/period + 1)
		}
		return l.stretch
	}
	if s := run(100, 1000, 300*time.Millisecond); s != 1 {
		t.Errorf("with as many starts as wanted, all of them late, the stretch is %v", s)
	}
	for _, pause := range []time.Duration{2 * time.Second, time.Minute} {
		now += pause
		if s := run(1, 1000, 0); s != 1 {
			t.Errorf("after a stall of %s, the stretch is %v", pause, s)
		}
	}
	if s := run(20, 40, 0); s < 2.3 || s > 3.5 {
		t.Errorf("with 40 %% of the wanted starts, the stretch is %v", s)
	}
	if s := run(40, 1000, 0); s != 1 {
		t.Errorf("after 40 windows without late starts the stretch is %v", s)
	}
}

// TestSpread checks that a period change does not bunch the probes.
func TestSpread(t *testing.T) {
	const targets = 2000
	l := &loop{prober: New(Config{}), load: load{stretch: 1}, work: Work{Pace: 1}}
	def := &definition{check: ipvs.Check{Interval: ipvs.Duration(time.Second)}}
	probes := make([]*probe, targets)
	for i := range probes {
		probes[i] = &probe{def: def, phase: phaseOf(Target{Check: fmt.Sprint(i)}, "")}
		probes[i].at = l.soon(probes[i], 0)
	}
	for second := range 30 {
		switch second {
		case 5:
			l.load.stretch = 1.25
		case 15:
			l.load.stretch /= 1.1
		case 20:
			l.load.stretch = 1
		}
		starts := 0
		for _, p := range probes {
			for p.at < time.Duration(second+1)*time.Second {
				p.began = p.at
				p.at = l.next(p, p.at)
				starts++
			}
		}
		if starts > targets*11/10 {
			t.Errorf("%d probes start in second %d, want about %d", starts, second, targets)
		}
	}
}

// TestRepeatedResult: after a change to a faster pace, a first failure does not repeat the former
// success. A new active director would take it as proof that a dead server is alive.
func TestRepeatedResult(t *testing.T) {
	prober := New(Config{})
	l := &loop{prober: prober, load: load{stretch: 1}, work: Work{Pace: 1}}
	p := &probe{def: prober.define(ipvs.Check{TCP: &ipvs.TCPCheck{}, Fall: 3})}
	l.count(answer{probe: p, grant: full}, 0)
	_, last := prober.Results(0)
	p.repeats = true
	for i := range 2 {
		l.count(answer{probe: p, err: context.DeadlineExceeded}, time.Duration(i+1)*time.Second)
		if list, _ := prober.Results(last); len(list) > 0 {
			t.Fatalf("failure %d reports %+v", i+1, list)
		}
	}
	l.count(answer{probe: p, err: context.DeadlineExceeded}, 3*time.Second)
	if list, _ := prober.Results(last); len(list) != 1 || list[0].Passing {
		t.Errorf("the last failure reports %+v", list)
	}
}
