package history

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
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
	const s = time.Second
	breaks := func(walled, broken time.Duration, end func(*host)) func(*host) {
		return func(h *host) {
			h.walled = true
			h.run(walled)
			h.broken = time.Now()
			h.run(broken)
			end(h)
		}
	}
	yields := func(h *host) { h.resign("", "yielded"); h.leased = time.Now().Add(time.Hour) }
	for name, c := range map[string]struct {
		nodes   int
		story   func(*host)
		atLeast bool
	}{
		"it yields before the block is noticed": {2, breaks(0, s/2, yields), true},
		"it dies when the block is noticed":     {2, breaks(0, 3*s, (*host).kill), true},
		"it dies later":                         {2, breaks(20*s, 4*s, (*host).kill), true},
		"one of three dies":                     {3, breaks(0, 4*s, (*host).kill), true},
		"one of three dies later":               {3, breaks(20*s, 4*s, (*host).kill), true},
		"no firewall":                           {3, (*host).kill, false},
		"a restart":                             {2, func(h *host) { h.kill(); h.run(2 * s); h.start() }, false},
		"a return behind a firewall":            {2, func(h *host) { h.powerOff(); h.run(5 * s); h.walled = true; h.start() }, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, make([]time.Duration, c.nodes)...)
				d1, d2 := w.hosts[0], w.hosts[1]
				last := func() spans.Outage { list := spans.Outages(d2.periods()); return list[len(list)-1] }
				w.run(3 * tick)
				c.story(d1)
				if w.run(10 * s); last().AtLeast != c.atLeast {
					t.Errorf("want AtLeast %t: %s", c.atLeast, d2.timeline())
				}
				if events, _ := d2.log.Since(0); !c.atLeast && !strings.Contains(events[len(events)-1].Cause, "at most") {
					t.Errorf("events: %+v", events)
				}
				broken := d1.broken
				d1.walled = false
				if d1.keeper == nil {
					d1.start()
				}
				w.run(20 * s)
				if o := last(); o.AtLeast || c.atLeast && d2.since(o.Start) != d2.since(broken) {
					t.Errorf("the record of d1 has not corrected the outage: %s", d2.timeline())
				}
			})
		})
	}
}
