package members

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// copiedName is a cluster in which d2 has restarted as d1.
type copiedName struct{ fakeCluster }

func (c copiedName) State() cluster.State {
	state := c.fakeCluster.State()
	state.Members[1].Name = "d1"
	return state
}

// justStarted is a node whose raft does not run yet.
type justStarted struct{ fakeCluster }

func (justStarted) State() cluster.State { return cluster.State{} }

func TestAnAgentThatHasJustStartedCallsNoNameWrong(t *testing.T) {
	c := justStarted{fakeCluster{Node: nodetest.New(nil)}}
	_, err := New(c, c.Replica, c).Configure(t.Context(), "d1", api.MemberSettings{Drained: new(false)})
	if api.KindOf(err) != api.NoLeader {
		t.Errorf("undrain: %v", err)
	}
}

func TestConfigureDoesNotGuess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := copiedName{fakeCluster{Node: nodetest.New(nil)}}
		c.Elect("d3", "d3")
		ms := New(c, c.Replica, c)
		for _, s := range []api.MemberSettings{{Drained: new(true)}, {Preference: new(70)}} {
			for _, node := range []string{"d1", "d2"} { // the second is an id
				_, err := ms.Configure(t.Context(), node, s)
				if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "another name") || c.Replica.State().Index() != 0 {
					t.Errorf("%s, %+v: %v", node, s, err)
				}
			}
		}
		if _, err := ms.Configure(t.Context(), "d1", api.MemberSettings{Drained: new(false)}); err != nil {
			t.Error(err)
		}
		if _, err := ms.Configure(t.Context(), "d3", api.MemberSettings{Preference: new(70)}); err != nil {
			t.Error(err)
		}
	})
}
