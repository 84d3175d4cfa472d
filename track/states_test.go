package track

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestStatesHideArguments(t *testing.T) {
	tracker := New(Config{Objects: []Object{{Check: ipvs.Check{Exec: &ipvs.ExecCheck{Run: `["/bin/check","secret"]`}}}}})
	e := tracker.entries[0]
	for _, step := range []struct {
		do   func()
		want string
	}{
		{func() {}, "[{exec /bin/check false  the state of command /bin/check is unknown: it has no result yet}]"},
		{func() { tracker.set(e, e.failure("exit status 1"), 0) }, "[{exec /bin/check false command /bin/check fails: exit status 1 }]"},
		{func() { tracker.set(e, "", 0) }, "[{exec /bin/check false  }]"},
	} {
		step.do()
		if got := fmt.Sprint(tracker.States(netip.Addr{})); got != step.want {
			t.Errorf("%s, want %s", got, step.want)
		}
	}
}
