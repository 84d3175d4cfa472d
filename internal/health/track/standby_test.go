package track

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

type seeingHost struct {
	fakeHost
	sight sight
}

func (h *seeingHost) lastSight() (s sight) {
	h.change(func() { s = h.sight })
	return s
}

// TestStandbyReadiness plays steps that each last 5 s. "=CODE" expects that remark, and "=" none. In "start", the hook
// brings the program up. "restart" replaces the agent, and "upgrade" does so without a record. The hook is a script
// until "plain-hook".
func TestStandbyReadiness(t *testing.T) {
	sights := map[string]sight{
		"runs":    {},
		"stopped": {problem: "inactive", stopped: true},
		"crashed": {problem: "failed", failed: true},
		"fails":   {problem: "failed", failed: true, failedStart: true},
		"waits":   {problem: "auto-restart"},
		"retries": {problem: "activating", failedStart: true},
		"missing": {problem: "not found", stopped: true, idle: restMissing},
		"masked":  {problem: "masked", stopped: true, idle: restMasked},
		"invalid": {problem: "bad setting", stopped: true, idle: restInvalid},
		"silent":  {problem: "inactive", stopped: true, doubt: doubt{message: "no answer"}},
		"died":    {problem: "died", idle: restDead},
	}
	for name, steps := range map[string]string{
		"a healthy standby":                   "= own runs yield stopped =",
		"one crash":                           "own runs crashed yield =",
		"an unclean stop":                     "own runs yield crashed =",
		"a failed restart on the owner":       "own runs fails = yield =start-failed stopped =",
		"a failed start on the standby":       "fails =idle-unit restart =idle-unit stopped =",
		"a stop ends the automatic restarts":  "own retries yield stopped =start-failed reload =start-failed hooks-run =",
		"a program that never comes up":       "own stopped yield =start-failed other-group =start-failed hooks-run =",
		"a program that ends at once, twice":  "brief = brief =start-failed hooks-run = brief =",
		"a long run in between":               "brief own runs crashed yield stopped brief =",
		"systemd is silent":                   "silent =unit-in-doubt stopped =",
		"a later start works":                 "own stopped yield own runs crashed yield =",
		"a start by hand works":               "own stopped yield runs =second-copy stopped =",
		"the hook could not run":              "own-untried stopped yield =",
		"a removed unit":                      "missing =unit-unloadable own yield =unit-unloadable,start-failed stopped =",
		"a dead copy that systemd keeps":      "runs died =start-failed stopped =",
		"systemd cannot be asked":             "error =program-unknown stopped =",
		"a second copy that gets the VIPs":    "runs =second-copy own =",
		"a moment of success in a crash loop": "own retries blink yield stopped =start-failed",

		"a failure at each boot":                            "fails start yield stopped = fails restart =idle-unit",
		"a failure at the boot, and a hook that cannot run": "fails own-untried yield =idle-unit",
		"a failure at the boot, and again as the owner":     "fails own yield =start-failed",
		"a failed start outlasts a boot":                    "own fails yield stopped-by-boot =start-failed hooks-run = restart =",
		"the same if the unit is enabled":                   "own fails yield restart =start-failed hooks-run =idle-unit",
		"the owner loses its power":                         "own stopped restart =start-failed",
		"a hook that resets the unit":                       "own fails yield-and-reset =start-failed",
		"two early ends around a restart":                   "brief restart = brief =start-failed",
		"a long run that ends in a power loss":              "brief start stopped-by-boot brief =",
		"a restart that fails after the move":               "start waits yield = fails =start-failed restart =start-failed stopped =",
		"systemd goes on with that restart":                 "start waits yield retries stopped =start-failed",
		"the repair of that restart":                        "start waits yield retries hooks-run =idle-unit",
		"the hook cancels that restart":                     "start waits yield stopped = fails =idle-unit",
		"that restart works":                                "start waits yield runs fails =idle-unit",
		"a start after a crash and the move":                "start crashed yield fails =idle-unit",
		"a program that misses the VIPs":                    "start yield waits retries =idle-unit",
		"a hook that makes the unit":                        "missing =unit-unloadable start yield missing = restart = masked =unit-masked",
		"a hook that unmasks it":                            "masked start yield masked = restart = invalid =unit-unloadable",
		"a hook that corrects it":                           "invalid start yield invalid =",
		"a hook that restarts it":                           "died =start-failed start yield died =",
		"such a hook fails later":                           "missing start yield missing own yield =start-failed restart =start-failed hooks-run =",
		"a unit that is removed after a start":              "start yield missing =unit-unloadable",
		"an operator installs it on the owner":              "missing own stopped runs yield stopped = missing =unit-unloadable",
		"an operator restarts it on the owner":              "died own runs yield died =start-failed",
		"an owner whose program already ran":                "runs restart own yield missing =idle-unit restart =idle-unit start yield missing =",
		"that owner loses its power":                        "runs restart own missing-by-boot =idle-unit",
		"that owner's unit is removed later":                "runs restart own yield stopped missing =unit-unloadable",
		"that owner's program dies":                         "runs restart own yield died =start-failed",
		"an upgraded standby":                               "missing upgrade =idle-unit restart =idle-unit masked =unit-masked",
		"its start fails":                                   "missing upgrade own yield =unit-unloadable,start-failed",
		"an upgrade with a plain start":                     "plain-hook missing upgrade =unit-unloadable",
		"a plain start of a running unit":                   "plain-hook runs restart own masked-by-boot =unit-masked",
		"the script gives way to a plain start":             "runs restart own plain-hook yield missing =unit-unloadable",
		"a new host":                                        "missing new-host =unit-unloadable",
		"a check that is added to a used host":              "untracked upgrade missing tracked restart =unit-unloadable",
		"its unit is removed later":                         "upgrade = missing =unit-unloadable",
	} {
		synctest.Test(t, func(t *testing.T) {
			h := &seeingHost{}
			show := func(s sight) { h.change(func() { h.sight, h.problem, h.err = s, s.problem, nil; h.wake.Send() }) }
			show(sights["stopped"])
			object := Object{Unit: "a.service", OwnerOnly: true, Groups: ipvs.GroupNamesOf("a")}
			var tracker *Tracker
			stop, dir := func() {}, t.TempDir()
			var plain atomic.Bool
			tracked := true
			restart := func(usedBefore bool) {
				stop()
				synctest.Wait()
				c := Config{DataDir: dir, UsedBefore: usedBefore, MayPrepare: func(Object) bool { return !plain.Load() }}
				if tracked {
					c.Objects = []Object{object}
				}
				tracker = New(c)
				tracker.look = func(_ Object, wake notify.Ping) looker { h.change(func() { h.wake = wake }); return h }
				ctx, cancel := context.WithCancel(t.Context())
				stop = cancel
				go func(tracker *Tracker) { _ = tracker.Run(ctx) }(tracker)
			}
			restart(false)
			defer func() { stop(); synctest.Wait() }()
			synctest.Wait()
			owns := false
			for i, step := range strings.Fields(steps) {
				want, expects := strings.CutPrefix(step, "=")
				switch step {
				case "own", "own-untried":
					owns = true
					tracker.SetOwned(map[string]Start{"a": {Began: time.Now(), Ended: time.Now(), Untried: step != "own"}})
				case "start":
					owns = true
					began := time.Now()
					tracker.SetOwned(map[string]Start{"a": {Began: began}})
					show(sights["stopped"])
					time.Sleep(time.Second)
					show(sights["runs"])
					tracker.SetOwned(map[string]Start{"a": {Began: began, Ended: time.Now()}})
				case "restart", "stopped-by-boot", "missing-by-boot", "masked-by-boot":
					owns = false
					if state, boots := strings.CutSuffix(step, "-by-boot"); boots {
						stop()
						synctest.Wait()
						show(sights[state])
					}
					restart(true)
				case "upgrade", "new-host":
					dir = t.TempDir()
					restart(step == "upgrade")
				case "plain-hook":
					plain.Store(true)
				case "tracked", "untracked":
					tracked = step == "tracked"
				case "yield-and-reset":
					owns = false
					tracker.SetOwned(nil)
					time.Sleep(100 * time.Millisecond)
					show(sights["stopped"])
				case "yield":
					owns = false
					tracker.SetOwned(nil)
				case "hooks-run":
					tracker.ForgetFailedStarts("a")
				case "other-group":
					tracker.ForgetFailedStarts("b")
				case "reload":
					object.AtOnce = true
					tracker.Set([]Object{object})
				case "error":
					h.change(func() { h.err = errors.New("no bus"); h.wake.Send() })
				case "brief":
					tracker.SetOwned(map[string]Start{"a": {Began: time.Now(), Ended: time.Now()}})
					show(sights["runs"])
					time.Sleep(700 * time.Millisecond)
					show(sights["stopped"])
					time.Sleep(time.Second)
					tracker.SetOwned(nil)
				case "blink":
					show(sights["runs"])
					time.Sleep(100 * time.Millisecond)
					show(sight{problem: "activating"})
				default:
					if s, found := sights[step]; found {
						show(s)
					} else if !expects {
						t.Fatalf("no step %q", step)
					}
				}
				time.Sleep(5 * time.Second)
				synctest.Wait()
				var codes []string
				for _, f := range tracker.Remarks() {
					codes = append(codes, string(f.Code))
				}
				if got := strings.Join(codes, ","); expects && got != want {
					t.Errorf("%s, step %d: %q, want %q", name, i+1, got, want)
				}
				if !owns && (len(tracker.Faults()) > 0 || slices.ContainsFunc(tracker.States(netip.Addr{}), func(s State) bool { return !s.Idle })) {
					t.Errorf("%s, step %d: the standby has %v, %+v", name, i+1, tracker.Faults(), tracker.States(netip.Addr{}))
				}
			}
		})
	}
}

func TestProgramMayLingerAfterItsStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := New(Config{Objects: []Object{{Process: "dhcpd", OwnerOnly: true}}})
		tracker.look = func(Object, notify.Ping) looker { return &fakeHost{} }
		run(t, tracker)
		tracker.SetOwned(map[string]Start{"default": {Began: time.Now(), Ended: time.Now()}})
		time.Sleep(time.Minute)
		tracker.SetOwned(nil)
		time.Sleep(2900 * time.Millisecond)
		early := tracker.Remarks()
		time.Sleep(200 * time.Millisecond)
		if late := tracker.Remarks(); len(early) != 0 || len(late) != 1 {
			t.Errorf("before 3 s: %v; afterwards: %v", early, late)
		}
	})
}

func TestInvertedUnitGetsNoNote(t *testing.T) {
	for _, invert := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			tracker := New(Config{Objects: []Object{{Unit: "a.target", Invert: invert}}})
			tracker.look = func(Object, notify.Ping) looker {
				return &seeingHost{sight: sight{doubt: doubt{message: "it groups too many units"}}}
			}
			run(t, tracker)
			time.Sleep(time.Minute)
			synctest.Wait()
			if remarks := tracker.Remarks(); (len(remarks) == 0) != invert {
				t.Errorf("invert: %t: %v", invert, remarks)
			}
		})
	}
}
