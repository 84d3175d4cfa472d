package track

import (
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestOwnerOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &fakeHost{problem: "gone"}
		tracker := New(Config{Objects: []Object{{File: "/run/up", Check: ipvs.Check{Interval: interval}, OwnerOnly: true, Groups: ipvs.GroupNamesOf("a", "b")}}})
		tracker.look = func(Object, notify.Ping) looker { return h }
		expect := run(t, tracker)
		ended := func() Start { return Start{Began: time.Now(), Ended: time.Now()} }

		tracker.SetOwned(map[string]Start{"default": ended()})
		time.Sleep(time.Minute)
		if expect("the owner of another group", ""); h.looks > 0 || !tracker.States(netip.Addr{})[0].Idle {
			t.Errorf("%d looks, %+v", h.looks, tracker.States(netip.Addr{}))
		}
		tracker.SetOwned(map[string]Start{"a": {}})
		if counts(tracker, 10*time.Second) || tracker.Proofs(Audience{})[0].Failure == "" {
			t.Errorf("while active runs: %v, %v", tracker.Faults(), tracker.Proofs(Audience{}))
		}
		tracker.SetOwned(map[string]Start{"a": ended()})
		if counts(tracker, 3900*time.Millisecond) || !counts(tracker, time.Second) {
			t.Fatal("the program does not get 4 s for its start")
		}
		if f := tracker.Faults()[0]; f.Worked || f.CountsFor("b") || !f.CountsFor("a") {
			t.Errorf("a failed start: %+v", f)
		}

		h.change(func() { h.problem = "" })
		tracker.SetOwned(map[string]Start{"a": ended()})
		expect("a second start", "")
		h.change(func() { h.problem = "gone" })
		if !counts(tracker, 3*time.Second) || !tracker.Faults()[0].Worked {
			t.Errorf("a crash: %v", tracker.Faults())
		}
		h.change(func() { h.problem = "" })
		time.Sleep(2300 * time.Millisecond)
		h.change(func() { h.problem = "gone" })
		tracker.SetOwned(map[string]Start{"a": ended()})
		if counts(tracker, 3*time.Second) {
			t.Error("a success from before a restart ends the time for the start")
		}
		tracker.SetOwned(nil)
		expect("a standby", "")
	})
}

func TestOwnershipWakesNobodyWithoutOwnerOnly(t *testing.T) {
	tracker := New(Config{Objects: []Object{{File: "/run/up"}}})
	changed := tracker.Changed()
	tracker.SetOwned(map[string]Start{"default": {}})
	select {
	case <-changed:
		t.Error("the readers are woken")
	default:
	}
}

func TestUnwantedObjects(t *testing.T) {
	for i, c := range []struct {
		object   Object
		unwanted bool
	}{
		{Object{Process: "a"}, false},
		{Object{Process: "a", Counted: true, Min: 2, Max: 8}, false},
		{Object{Process: "a", Counted: true}, true},
		{Object{Check: ipvs.Check{TCP: &ipvs.TCPCheck{}}, Invert: true}, true},
	} {
		if got := newEntry(c.object, &past{}).failing.Unwanted; got != c.unwanted {
			t.Errorf("object %d: unwanted: %t", i, got)
		}
	}
}

// failedUnit is a looker for a unit whose start has failed.
type failedUnit struct{ polled }

func (failedUnit) lastSight() sight { return sight{failedStart: true} }

func TestFailedStartIsNoLongerStarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := New(Config{Objects: []Object{{Unit: "a.service", OwnerOnly: true}}})
		tracker.look = func(Object, notify.Ping) looker {
			return failedUnit{func() (string, error) { return "it failed to start", nil }}
		}
		run(t, tracker)
		for _, c := range []struct {
			start Start
			want  string
		}{{Start{}, "a.service is still starting"}, {Start{Ended: time.Now().Add(time.Second)}, "it failed to start"}} {
			tracker.SetOwned(map[string]Start{"default": c.start})
			time.Sleep(time.Second)
			synctest.Wait()
			if p := tracker.Proofs(Audience{})[0]; p.Failure != c.want || p.Starting != c.start.Ended.IsZero() {
				t.Errorf("%+v, want %s", p, c.want)
			}
		}
	})
}

func TestProgramThatIsNeitherStartedNorCheckedHasNoProof(t *testing.T) {
	for _, c := range []struct{ untried, passesOnce, want bool }{{true, false, true}, {true, true, false}, {false, false, false}} {
		synctest.Test(t, func(t *testing.T) {
			tracker := New(Config{Objects: []Object{{File: "/run/up", Check: ipvs.Check{Interval: interval}, OwnerOnly: true}}})
			began := time.Now()
			tracker.look = func(Object, notify.Ping) looker {
				return polled(func() (string, error) {
					if c.passesOnce && time.Since(began) < time.Second {
						return "", nil
					}
					return "", errors.New("no answer")
				})
			}
			run(t, tracker)
			tracker.SetOwned(map[string]Start{"default": {Began: began, Ended: began, Untried: c.untried}})
			time.Sleep(time.Minute)
			if p := tracker.Proofs(Audience{})[0]; p.Unstarted != c.want || (p.Failure != "") != c.want {
				t.Errorf("%+v: %+v", c, p)
			}
		})
	}
}

func TestUnstartedProgramHasNoProofUntilItPasses(t *testing.T) {
	tracker := New(Config{Objects: []Object{{File: "/run/up", OwnerOnly: true}}})
	began := time.Now().Add(-time.Minute)
	tracker.SetOwned(map[string]Start{"default": {Began: began, Ended: began, Untried: true}})
	tracker.setUnknown(tracker.entries[0], "no checker")

	tracker.record(tracker.entries[0], attempt{sight: sight{problem: "gone"}, began: time.Now()})
	if p := tracker.Proofs(Audience{})[0]; !p.Unstarted || p.Failure == "" {
		t.Errorf("after a failed attempt that will be retried: %+v", p)
	}
	tracker.SetOwned(map[string]Start{"default": {Began: began, Ended: time.Now()}})
	if p := tracker.Proofs(Audience{})[0]; !p.Starting {
		t.Errorf("after the hook has run: %+v", p)
	}
	tracker.record(tracker.entries[0], attempt{began: time.Now(), decisive: true})
	if p := tracker.Proofs(Audience{})[0]; p.Failure != "" {
		t.Errorf("after a passed attempt: %+v", p)
	}
}
