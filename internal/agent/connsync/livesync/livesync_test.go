package livesync

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestPaths(t *testing.T) {
	multicast, late := ipvs.Sync{Transport: ipvs.SyncMulticast}, ipvs.Sync{NoPrompt: true}
	for name, c := range map[string]struct {
		iface     string
		sync      ipvs.Sync
		d2        host
		transport string
		captures  bool
		broken    bool
		problem   string
	}{
		"no interface":       {"lo", ipvs.Sync{}, host{}, "cluster", true, false, ""},
		"multicast works":    {"eth0", ipvs.Sync{}, host{}, "multicast", false, false, ""},
		"deaf":               {"eth0", ipvs.Sync{}, host{deaf: true}, "cluster", true, false, ""},
		"deaf without auto":  {"eth0", multicast, host{deaf: true}, "multicast", false, true, "does not hear the multicast on eth0"},
		"firewall":           {"eth0", ipvs.Sync{}, host{firewalled: true}, "cluster", true, true, "firewall"},
		"down":               {"eth0", ipvs.Sync{}, host{down: true}, "multicast", false, true, "connection refused"},
		"frozen":             {"lo", ipvs.Sync{}, host{frozen: true}, "cluster", true, true, ""},
		"not prompt":         {"eth0", late, host{}, "cluster", true, false, "sync.prompt is off"},
		"not prompt, frozen": {"lo", late, host{frozen: true}, "cluster", true, true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, c.iface, c.sync)
				h := l.hosts["d2"]
				h.deaf, h.firewalled, h.down, h.frozen = c.d2.deaf, c.d2.firewalled, c.d2.down, c.d2.frozen
				l.start()
				time.Sleep(5 * time.Second)
				p := l.path("d2")
				if p.Transport != c.transport || p.Broken != c.broken || !strings.Contains(p.Problem, c.problem) || (l.Fault() != nil) != c.broken {
					t.Errorf("%+v; fault: %v", p, l.Fault())
				}
				if measured := c.problem == "" && !c.broken; (p.DelayMS > 0) != measured || (p.Problem == "") != measured || l.CanFlush("d2") != measured {
					t.Errorf("%+v; can flush: %t", p, l.CanFlush("d2"))
				}
				linked := !c.d2.down && !c.d2.frozen
				if got, want := h.receiver.Senders()["d1"], (Peer{Serves: linked, Works: linked && !c.broken}); got != want || l.Works("d2") != want.Works {
					t.Errorf("d2 was told %+v, want %+v", got, want)
				}
				l.do(func() {
					if (l.captured != nil) != c.captures || (l.nudges == 0) != c.sync.NoPrompt || l.nudges > 15 {
						t.Errorf("capturing: %t; %d nudges without traffic", l.captured != nil, l.nudges)
					}
				})
				if c.sync.NoPrompt {
					return
				}
				l.open(3)
				time.Sleep(nudgeEvery + time.Millisecond)
				if l.lacks("d3") > 0 || !c.broken && l.lacks("d2") > 0 {
					t.Errorf("d2 lacks %d connections, d3 %d", l.lacks("d2"), l.lacks("d3"))
				}
			})
		})
	}
}

// TestIdleDirectorRests: it sends few probes unless multicast needs them, its paths count as working all the time, and
// the next connection travels as fast as any.
func TestIdleDirectorRests(t *testing.T) {
	const idle = 4 * maxRest
	for iface, every := range map[string]time.Duration{"lo": maxRest, "eth0": beat} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, iface, ipvs.Sync{})
			l.start()
			synctest.Wait()
			l.do(func() { l.nudges = 0 })
			for range idle / nudgeEvery {
				time.Sleep(nudgeEvery)
				synctest.Wait()
				receiver := l.hosts["d2"].receiver
				if !l.CanFlush("d2") || l.path("d2").DelayMS == 0 || !receiver.Senders()["d1"].Works || !receiver.Heard(every) {
					t.Fatalf("%s: the idle path seems not to work: %+v", iface, l.path("d2"))
				}
			}
			l.do(func() {
				if want := int(idle / every); l.nudges != want {
					t.Errorf("%s: %d nudges in %v, want %d", iface, l.nudges, idle, want)
				}
			})
			for phase := time.Duration(0); phase < maxRest; phase += 230 * time.Millisecond {
				time.Sleep(maxRest + phase)
				l.open(1)
				time.Sleep(nudgeEvery)
				synctest.Wait()
				if l.lacks("d2") > 0 {
					t.Fatalf("%s: a connection after a silence of %v is late", iface, maxRest+phase)
				}
				var nudges int
				l.do(func() { nudges = l.nudges })
				time.Sleep(beat)
				synctest.Wait()
				l.do(func() {
					if l.nudges == nudges {
						t.Errorf("%s: no probe follows the traffic after a silence of %v", iface, maxRest+phase)
					}
				})
			}
		})
	}
}

// TestRestHidesNoFault: the beats of a standby whose daemon gets nothing do not make its path look healthy.
func TestRestHidesNoFault(t *testing.T) {
	for traffic, within := range map[int]time.Duration{0: maxRest + deafAfter, 1: beat + deafAfter} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, "lo", ipvs.Sync{})
			l.start()
			l.do(func() { l.hosts["d2"].firewalled = true })
			l.open(traffic)
			time.Sleep(within + time.Millisecond)
			if l.Works("d2") || !l.Works("d3") {
				t.Errorf("%d connections: d2 works: %t, d3: %t", traffic, l.Works("d2"), l.Works("d3"))
			}
			time.Sleep(brokenAfter)
			if p := l.path("d2"); !p.Broken || !strings.Contains(p.Problem, "its firewall") {
				t.Errorf("%d connections: %+v", traffic, p)
			}
		})
	}
}

// TestRestEndsWithARefusal: a standby that could not use messages works again only when it has confirmed a new probe.
func TestRestEndsWithARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "lo", ipvs.Sync{})
		l.start()
		h := l.hosts["d2"]
		l.do(func() { h.unplugged = true })
		time.Sleep(2*beat + nudgeEvery)
		l.do(func() { h.unplugged, h.firewalled = false, true })
		time.Sleep(deafAfter)
		if l.Works("d2") {
			t.Error("a probe from before the refusal stands for the path")
		}
		l.do(func() { h.firewalled = false })
		time.Sleep(beat)
		if !l.Works("d2") {
			t.Errorf("the path has not returned: %+v", l.path("d2"))
		}
	})
}

// TestNudgesRestWhileTrafficFillsMessages: only the probes go on, and the last records wait no longer than otherwise.
func TestNudgesRestWhileTrafficFillsMessages(t *testing.T) {
	const span = 5 * time.Second
	for name, c := range map[string]struct {
		severalBuffers bool
		every          time.Duration // between two nudges
	}{
		"one buffer":      {false, beat},
		"several buffers": {true, nudgeEvery},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, "lo", ipvs.Sync{})
				l.severalBuffers = c.severalBuffers
				l.start()
				time.Sleep(time.Millisecond) // no message coincides with a tick
				l.do(func() { l.nudges = 0 })

				for range span / (10 * time.Millisecond) {
					l.fill()
					time.Sleep(10 * time.Millisecond)
				}
				l.do(func() {
					if want := int(span / c.every); l.nudges != want {
						t.Errorf("%d nudges in %v, want %d", l.nudges, span, want)
					}
				})
				if path := l.path("d2"); path.Broken {
					t.Errorf("the path under traffic: %+v", path)
				}

				for offset := time.Duration(0); offset < nudgeEvery; offset += 7 * time.Millisecond {
					time.Sleep(beat + offset)
					l.fill()
					time.Sleep(nudgeEvery)
					synctest.Wait()
					if lacks := l.lacks("d2"); lacks > 0 {
						t.Errorf("%v after the last full message, the standby lacks %d connections", nudgeEvery, lacks)
					}
				}
			})
		})
	}
}

// TestRestDelaysNothing: neither a planned move nor new settings wait for the next tick.
func TestRestDelaysNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "lo", ipvs.Sync{})
		var changed notify.Change
		l.cfg.Changed = changed.Next
		l.cfg.Master = func() (master ipvs.Daemon) {
			l.do(func() { master = l.master })
			return master
		}
		l.start()
		time.Sleep(time.Millisecond)
		began := time.Now()
		if flushed := l.Flush(t.Context(), "d2"); !flushed || time.Since(began) > 0 {
			t.Errorf("flushed: %t, after %v", flushed, time.Since(began))
		}
		l.do(func() { l.master = ipvs.Daemon{} })
		changed.Tell()
		synctest.Wait()
		if paths := l.Paths(); paths != nil {
			t.Errorf("paths without a master daemon: %+v", paths)
		}
	})
}

// TestMulticastFailsAndReturns: the stream replaces it within 2 s, and the standby is told to compare.
func TestMulticastFailsAndReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "eth0", ipvs.Sync{})
		l.start()
		l.do(func() {
			if l.hosts["d2"].gaps == 0 || l.hosts["d3"].gaps == 0 {
				t.Error("a new link has asked for no comparison")
			}
			l.hosts["d2"].gaps, l.hosts["d3"].gaps = 0, 0
		})
		for _, deaf := range []bool{true, false} {
			l.do(func() { l.hosts["d2"].deaf = deaf })
			time.Sleep(2*time.Second - nudgeEvery)
			l.open(1)
			time.Sleep(nudgeEvery + time.Millisecond)
			if p := l.path("d2"); l.lacks("d2") > 0 || (p.Transport == "cluster") != deaf || l.path("d3").Transport != "multicast" {
				t.Errorf("deaf: %t: lacks %d; %+v", deaf, l.lacks("d2"), l.Paths())
			}
		}
		l.do(func() {
			if d2, d3 := l.hosts["d2"].gaps, l.hosts["d3"].gaps; d2 == 0 || d2 > 2 || d3 != 0 || l.captured != nil {
				t.Errorf("%d and %d comparisons, want 1 or 2, and 0; capturing: %t", d2, d3, l.captured != nil)
			}
		})
	})
}

// TestFrozenStandby: its queue is bounded, it delays no other, and afterwards it is told to compare.
func TestFrozenStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "lo", ipvs.Sync{})
		l.hosts["d2"].frozen = true
		l.start()
		for range 3 {
			l.open(maxQueued / 2)
			time.Sleep(nudgeEvery + time.Millisecond)
			if l.lacks("d3") > 0 {
				t.Fatalf("d3 lacks %d connections", l.lacks("d3"))
			}
		}
		l.do(func() { l.hosts["d2"].frozen = false })
		time.Sleep(stall + 3*beat)
		if p := l.path("d2"); p.Broken || p.DelayMS == 0 || p.Dropped < 3*maxQueued/2 {
			t.Errorf("%+v", p)
		}
		l.do(func() {
			if h := l.hosts["d2"]; h.gaps == 0 || len(h.clients) > 0 {
				t.Errorf("%d comparisons, %d late records", h.gaps, len(h.clients))
			}
		})
	})
}

func TestFlush(t *testing.T) {
	for _, iface := range []string{"lo", "eth0"} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, iface, ipvs.Sync{})
			l.start()
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			for range 40 { // more than there are tokens
				if l.open(5); !l.Flush(ctx, "d2") || l.lacks("d2") > 0 {
					t.Fatalf("%s: d2 lacks %d connections after a flush", iface, l.lacks("d2"))
				}
				synctest.Wait()
			}
			l.do(func() { l.hosts["d2"].firewalled = true })
			if l.open(1); l.Flush(ctx, "d2") {
				t.Errorf("%s: a flush succeeded although nothing arrived", iface)
			}
		})
	}
}

// TestTranslations: they take the link also beside multicast, and Confirm waits until they are applied.
func TestTranslations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "eth0", ipvs.Sync{})
		taken := map[string]int{}
		for name, h := range l.hosts {
			h.receiver.Translations = func(records []byte) {
				time.Sleep(time.Millisecond)
				l.do(func() { taken[name] += len(records) })
			}
		}
		l.hosts["d3"].down = true
		l.start()
		for i := range 300 { // more than there are marks
			l.SendTranslations([]byte{1, 2})
			confirmed := l.Confirm(t.Context(), "d2")
			l.do(func() { confirmed = confirmed && taken["d2"] == 2*(i+1) })
			if !confirmed || l.path("d2").Transport != "multicast" {
				t.Fatalf("message %d is not confirmed, or not applied; %+v", i, l.path("d2"))
			}
		}
		if l.Confirm(t.Context(), "d3") {
			t.Error("a director that is down has confirmed")
		}
		l.do(func() { l.hosts["d3"].down, l.hosts["d2"].gaps = false, 0 })
		time.Sleep(2 * beat)
		l.do(func() {
			if l.hosts["d3"].gaps == 0 || l.hosts["d2"].gaps != 0 {
				t.Error("only the director that was down must compare")
			}
		})
		l.Gap()
		time.Sleep(2 * beat)
		l.do(func() {
			if l.hosts["d2"].gaps != 1 {
				t.Errorf("%d comparisons after lost events", l.hosts["d2"].gaps)
			}
		})
	})
}

// TestReach: Works would still be true for a moment after the standby has become deaf.
func TestReach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "eth0", ipvs.Sync{Transport: ipvs.SyncMulticast})
		l.start()
		reach := func(id string) (reached bool, took time.Duration) {
			// With more probes, their numbers could come round to the last confirmed one, which is not confirmed again.
			ctx, cancel := context.WithTimeout(t.Context(), 5*reachEvery)
			defer cancel()
			began := time.Now()
			return l.Reach(ctx, id), time.Since(began)
		}

		l.do(func() { l.hosts["d2"].deaf = true })
		if reached, _ := reach("d2"); reached {
			t.Error("a deaf standby is reached")
		}
		if reached, took := reach("d3"); !reached || took >= reachEvery {
			t.Errorf("the other one: %t after %v", reached, took)
		}

		time.AfterFunc(reachEvery*3/2, func() { l.do(func() { l.hosts["d2"].deaf = false }) })
		if reached, took := reach("d2"); !reached || took >= 3*reachEvery {
			t.Errorf("after its repair: %t after %v", reached, took)
		}
	})
}

// TestConfirmWaitsForTheDaemon: the heir must have the records in its kernel, and not only in the daemon's socket.
func TestConfirmWaitsForTheDaemon(t *testing.T) {
	for behind, want := range map[time.Duration]time.Duration{0: 0, 7 * time.Millisecond: 7 * time.Millisecond, time.Hour: maxDaemonWait} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, "eth0", ipvs.Sync{})
			l.hosts["d2"].behind = behind
			l.hosts["d2"].receiver.Translations = func([]byte) {}
			l.start()

			began := time.Now()
			if confirmed := l.Confirm(t.Context(), "d2"); !confirmed || time.Since(began) != want {
				t.Errorf("with a daemon that is %v behind: confirmed: %t, after %v, want %v", behind, confirmed, time.Since(began), want)
			}
		})
	}
}
