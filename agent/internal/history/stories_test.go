package history

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/spans"
)

// TestStories gives a pair one step every 10 s, from second 20 on. d1 serves first, and the clock of d2 is 5 s ahead.
func TestStories(t *testing.T) {
	var d1, d2 *host
	on := func(h **host, do func(*host)) func() { return func() { do(*h) } }
	start, shutDown, powerOff := (*host).repair, (*host).shutDown, (*host).powerOff
	breaks := func(h *host) { h.broken = time.Now() }
	setBack := func(h *host) { h.skew -= time.Hour }
	for name, c := range map[string]struct {
		steps        []func()
		want, events string
	}{
		"a planned reboot": {
			[]func(){on(&d1, shutDown)},
			"d1 0.75, d2 20", "",
		},
		"a lost owner": {
			[]func(){on(&d1, powerOff)},
			"d1 0.75, nobody 19.75 (d1 stopped answering), d2 20.5", "d2 outage 19.75, d2 outage-ended 20.5",
		},
		"the survivor reboots twice": {
			[]func(){on(&d2, powerOff), on(&d1, shutDown), on(&d1, start), on(&d1, shutDown), on(&d1, start)},
			"d1 0.75, nobody 30 (d1: shut down; d2 was down or unreachable), d1 40.75, nobody 50 (d1: shut down; d2 was down or unreachable), d1 60.75",
			"d1 outage 30, d1 outage-ended 40.75, d1 outage 50, d1 outage-ended 60.75",
		},
		"the other owner is not back yet": {
			[]func(){on(&d1, powerOff), on(&d2, shutDown), on(&d1, start)},
			"d1 0.75, unknown 10, d1 40.75", "d2 outage 19.75, d2 outage-ended 20.5",
		},
		"it is back": {
			[]func(){on(&d1, powerOff), on(&d2, shutDown), on(&d1, start), on(&d2, start)},
			"d1 0.75, nobody 19.75 (d1 stopped answering: its host went down without a clean stop), d2 20.5, nobody 30 (d2: shut down; the agent of d1 was not running), d1 40.75",
			"d1 outage 30, d1 outage-ended 40.75, d2 outage 19.75, d2 outage-ended 20.5",
		},
		"a lost owner, and a standby without its program": {
			[]func(){on(&d2, breaks), on(&d1, powerOff), on(&d2, start)},
			"d1 0.75, nobody 29.75 (d1 stopped answering; d2 took over, but no program on d2), d2 40", "d2 outage 29.75, d2 outage-ended 40",
		},
		"no program on either": {
			[]func(){on(&d2, breaks), on(&d1, breaks), on(&d1, start)},
			"d1 0.75, nobody 30 (no program on d1; d2 could not take over: no program), d1 40", "d1 outage 30, d1 outage-ended 40",
		},
		"a replacement learns of its predecessor": {
			[]func(){on(&d1, breaks), on(&d1, powerOff), func() { d1.removed = true }, func() { d2.join("d1", -time.Minute) }},
			"d1 0.75, nobody 20 (no program on d1), d2 20.5", "d1 outage 20, d2 outage-ended 20.5",
		},
		"both clocks are set back": {
			[]func(){on(&d1, setBack), on(&d2, setBack), on(&d1, (*host).handOver)},
			"d1 0.75, d2 40", "",
		},
		"a boot with a clock that stays ahead": {
			[]func(){on(&d1, shutDown), func() { d1.skew = time.Hour }, on(&d1, start), on(&d1, shutDown)},
			"d1 0.75, d2 20", "",
		},
		"a power cut, and a clock that stays behind": {
			[]func(){on(&d1, powerOff), on(&d1, setBack), on(&d1, start), on(&d1, shutDown)},
			"d1 0.75, nobody 19.75 (d1 stopped answering: its host went down without a clean stop), d2 20.5", "d2 outage 19.75, d2 outage-ended 20.5",
		},
		"an outage whose owner never returns": {
			[]func(){on(&d2, breaks), on(&d1, breaks), func() {}, func() {}, func() { d1.powerOff(); d2.powerOff() }, on(&d2, start)},
			"d1 0.75, nobody 30 (no program on d1; d2 could not take over: no program), unknown 40, d2 70.75", "d1 outage 30, d2 outage-ended 70.75",
		},
		"a clock is set while the agent is stopped": {
			[]func(){on(&d2, (*host).kill), on(&d2, setBack), on(&d2, start), on(&d1, (*host).handOver)},
			"d1 0.75, d2 50", "",
		},
		"a reboot beside a clock that stays behind": {
			[]func(){on(&d2, shutDown), on(&d2, setBack), on(&d2, start), on(&d1, shutDown), on(&d1, start), on(&d2, shutDown)},
			"d1 0.75, d2 50, d1 70", "",
		},
		"a boot with a wrong clock": {
			[]func(){on(&d1, shutDown), on(&d1, setBack), on(&d1, start), func() { d1.skew = 0 }, on(&d2, (*host).handOver)},
			"d1 0.75, d2 20, d1 60", "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 0, 5*time.Second)
				d1, d2 = w.hosts[0], w.hosts[1]
				for _, step := range c.steps {
					step()
					w.run(10 * time.Second)
					for _, h := range w.up() {
						if c.events == "" && len(spans.Outages(h.periods())) > 0 {
							t.Errorf("on %s: %s", h.name, h.timeline())
						}
					}
				}
				for _, h := range w.up() {
					if got := h.timeline(); got != c.want {
						t.Errorf("on %s:\ngot  %s\nwant %s", h.name, got, c.want)
					}
				}
				if got := w.told(); got != c.events {
					t.Errorf("events:\ngot  %s\nwant %s", got, c.events)
				}
			})
		})
	}
}

// The lease shows that an owner was there, but only a connection brings the news that its program has failed.
func TestOwnerBehindAFirewall(t *testing.T) {
	for _, skews := range [][]time.Duration{{0, 0}, {0, 0, 0}} {
		for _, walled := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, skews...)
				d1, d2 := w.hosts[0], w.hosts[1]
				expect := func(atLeast bool, start float64) {
					t.Helper()
					list := spans.Outages(d2.periods())
					if len(list) != 1 || list[0].AtLeast != atLeast || d2.since(list[0].Start).Seconds() != start {
						t.Errorf("%d nodes, walled in: %t: want one outage from %v with AtLeast %t: %s\n%+v", len(skews), walled, start, atLeast, d2.timeline(), list)
					}
				}
				if d1.walled = walled; walled {
					d1.broken = time.Now()
				}
				w.run(4 * time.Second)
				d1.kill()
				w.run(5 * time.Second)
				expect(walled, 23.75)
				d1.walled, d1.broken = false, time.Time{}
				d1.start()
				w.run(20 * time.Second)
				expect(false, map[bool]float64{true: 20, false: 23.75}[walled])
			})
		}
	}
}
