package turn

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestTurnWithAFollowingProgram(t *testing.T) {
	unready := func(group string) api.Fault {
		return api.Fault{Code: string(fault.StartFailed), Groups: ipvs.GroupNamesOf(group), Unready: true}
	}
	for name, c := range map[string]struct {
		active, web string
		other       api.Fault
		own         string
		waits       bool
	}{
		"the owner":                      {"d1", "d2", unready("default"), api.TrackedPassing, true},
		"the owner of that group":        {"d2", "d1", unready("web"), api.TrackedPassing, true},
		"the owner of another group":     {"d1", "d2", unready("web"), api.TrackedPassing, false},
		"a standby":                      {"d2", "d2", unready("default"), api.TrackedIdle, false},
		"an owner whose program is down": {"d1", "d1", unready("default"), api.TrackedFailing, false},
		"a second copy":                  {"d1", "d1", api.Fault{Code: string(fault.SecondCopy)}, api.TrackedPassing, false},
		"the new owner's start":          {"d2", "d2", api.Fault{Code: string(fault.Starting)}, api.TrackedIdle, true},
	} {
		s := withWeb(c.web, api.GroupShare{}, api.GroupShare{})
		for i, n := range s.Nodes {
			s.Nodes[i].State = map[bool]string{true: api.StateActive, false: api.StateStandby}[n.Name == c.active]
		}
		s.Nodes[0].Track = []api.Tracked{{OwnerOnly: true, State: c.own}}
		s.Nodes[1].Faults = []api.Fault{c.other}
		if err := (&Turn{Node: "d1"}).othersAreHealthy(s); (err != nil) != c.waits {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTurnWaitsUntilTheProgramHasRunElsewhere(t *testing.T) {
	for name, c := range map[string]struct {
		own   string
		dies  bool
		works bool
	}{
		"it stays up":         {api.TrackedPassing, false, true},
		"it ends after 3 s":   {api.TrackedPassing, true, false},
		"it did not run here": {api.TrackedIdle, true, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newDirectors("d1", "d2")
			d.nodes[0].Track = []api.Tracked{{OwnerOnly: true, State: c.own}}
			defer time.AfterFunc(3*time.Second, func() {
				d.mu.Lock()
				defer d.mu.Unlock()
				d.nodes[1].Eligible = !c.dies
			}).Stop()
			turn := Turn{Client: d, Node: "d1", Timeout: 30 * time.Second, Hold: noHold}
			if err := turn.Await(t.Context(), time.Minute, io.Discard); (err == nil) != c.works {
				t.Errorf("%s: %v", name, err)
			}
			if err := turn.End(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}
