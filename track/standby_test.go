package track

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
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

// TestStandbyReadiness plays steps that each last 5 s. "=CODE" expects that remark, and "=" none.
func TestStandbyReadiness(t *testing.T) {
	sights := map[string]sight{
		"runs":       {},
		"stopped":    {problem: "inactive", stopped: true},
		"crashed":    {problem: "failed", failed: true},
		"fails":      {problem: "failed", failed: true, failedStart: true},
		"retries":    {problem: "activating", failedStart: true},
		"unloadable": {problem: "not found", unloadable: fault.UnitUnloadable},
		"silent":     {problem: "inactive", stopped: true, doubt: doubt{message: "no answer"}},
		"died":       {problem: "died", died: true},
	}
	for name, steps := range map[string]string{
		"a healthy standby":                   "= own runs yield stopped =",
		"one crash":                           "own runs crashed yield =",
		"an unclean stop":                     "own runs yield crashed =",
		"a failed restart on the owner":       "own runs fails = yield =start-failed hooks-run =start-failed stopped =",
		"a failed start on the standby":       "fails =start-failed stopped =",
		"a stop ends the automatic restarts":  "own retries yield stopped =start-failed reload =start-failed hooks-run =",
		"a program that never comes up":       "own stopped yield =start-failed other-group =start-failed hooks-run =",
		"a program that ends at once, twice":  "brief = brief =start-failed hooks-run = brief =",
		"a long run in between":               "brief own runs crashed yield stopped brief =",
		"systemd is silent":                   "silent =unit-in-doubt stopped =",
		"a later start works":                 "own stopped yield own runs crashed yield =",
		"a start by hand works":               "own stopped yield runs =second-copy stopped =",
		"the hook could not run":              "own-untried stopped yield =",
		"a removed unit":                      "unloadable =unit-unloadable own yield =unit-unloadable stopped =",
		"a dead copy that systemd keeps":      "runs died =start-failed stopped =",
		"systemd cannot be asked":             "error =program-unknown stopped =",
		"a second copy that gets the VIPs":    "runs =second-copy own =",
		"a moment of success in a crash loop": "own retries blink yield stopped =start-failed",
	} {
		synctest.Test(t, func(t *testing.T) {
			h := &seeingHost{}
			show := func(s sight) { h.change(func() { h.sight, h.problem, h.err = s, s.problem, nil; h.wake.Send() }) }
			show(sights["stopped"])
			object := Object{Unit: "a.service", OwnerOnly: true, Groups: ipvs.GroupNamesOf("a")}
			tracker := New(Config{Objects: []Object{object}})
			tracker.look = func(_ Object, wake notify.Ping) looker { h.change(func() { h.wake = wake }); return h }
			run(t, tracker)
			owns := false
			for i, step := range strings.Fields(steps) {
				want, expects := strings.CutPrefix(step, "=")
				switch step {
				case "own", "own-untried":
					owns = true
					tracker.SetOwned(map[string]Start{"a": {Began: time.Now(), Ended: time.Now(), Untried: step != "own"}})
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
				got := ""
				for _, f := range tracker.Remarks() {
					got += string(f.Code)
				}
				if expects && got != want {
					t.Errorf("%s, step %d: %q, want %q", name, i+1, got, want)
				}
				if !owns && (len(tracker.Faults()) > 0 || !tracker.States(netip.Addr{})[0].Idle) {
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
