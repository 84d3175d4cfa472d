package track

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestStatesHideArguments(t *testing.T) {
	tracker := New(Config{Objects: []Object{{Check: ipvs.Check{Exec: &ipvs.ExecCheck{Run: `["/bin/check","secret"]`}}}}})
	e := tracker.entries[0]
	for _, step := range []struct {
		do   func()
		want State
	}{
		{func() {}, State{Unknown: "the state of command /bin/check is unknown: it has no result yet"}},
		{func() { tracker.set(e, e.failure("exit status 1")) }, State{Failing: "command /bin/check fails: exit status 1", NeverPassed: true}},
		{func() { tracker.set(e, "") }, State{}},
		{func() { tracker.set(e, "again") }, State{Failing: "again"}},
	} {
		step.do()
		step.want.Kind, step.want.Name = "exec", "/bin/check"
		if got := tracker.States(netip.Addr{}); len(got) != 1 || got[0] != step.want {
			t.Errorf("%+v, want %+v", got, step.want)
		}
	}
}
