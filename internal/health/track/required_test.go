package track

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

func TestARequiredObjectBarsOnceItHasPassed(t *testing.T) {
	type step struct {
		problem string
		err     error
		bars    bool
	}
	dir := t.TempDir()
	for _, agent := range []struct {
		name, file string
		atStart    bool
		steps      []step
	}{
		{"the first", "/a", false, []step{
			{problem: "gone"},
			{},
			{problem: "gone", bars: true},
			{err: errors.New("no result")},
			{problem: "gone", bars: true},
		}},
		{"after a restart", "/a", true, []step{{problem: "gone", bars: true}, {}}},
		{"without results", "/a", true, []step{{err: errors.New("no result")}}},
		{"with another object", "/b", false, []step{{problem: "gone"}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			host := &fakeHost{problem: agent.steps[0].problem, err: agent.steps[0].err}
			tracker := New(Config{Objects: []Object{{File: agent.file, Required: true}}, DataDir: dir})
			tracker.look = func(Object, notify.Ping) looker { return host }
			bars := func() bool {
				return slices.ContainsFunc(tracker.Faults(), func(f fault.Fault) bool { return f.Bars(time.Now(), false) })
			}
			if bars() != agent.atStart {
				t.Errorf("%s, before the first result: %+v", agent.name, tracker.Faults())
			}

			run(t, tracker)
			for i, s := range agent.steps {
				host.change(func() { host.problem, host.err = s.problem, s.err })
				time.Sleep(time.Minute)
				synctest.Wait()
				if bars() != s.bars {
					t.Errorf("%s, step %d: %+v", agent.name, i, tracker.Faults())
				}
			}
		})
	}
}

func TestARequiredCheckThatIsHeldBackDoesNotBar(t *testing.T) {
	tracker := New(Config{Objects: []Object{{File: "/a", Required: true}}})
	tracker.record(tracker.entries[0], attempt{decisive: true, heldBack: true})
	if list := tracker.Faults(); len(list) != 1 || list[0].Required {
		t.Errorf("%+v", list)
	}
}
