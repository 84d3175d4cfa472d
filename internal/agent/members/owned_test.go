package members

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// An ownedCluster has the group web, which moves from d1 to d2 at a given time. d2 leads.
type ownedCluster struct {
	fakeCluster
	moves   time.Time
	primary bool // web follows one, and that is d1
}

func newOwnedCluster(t *testing.T, moves time.Duration, primary bool) ownedCluster {
	c := ownedCluster{fakeCluster{Node: nodetest.New(nil)}, time.Now().Add(moves), primary}
	c.Elect("d1", "d1")
	c.Apply(t, `{groups: {web: {vips: [10.0.0.2]}, edge: {vips: [10.0.0.3], everywhere: true}}, services: []}`)
	c.Elect("d1", "d2")
	return c
}

func (c ownedCluster) State() cluster.State {
	state := c.Node.State()
	if state.Groups = []cluster.GroupState{{Name: "web", Owner: "d2"}}; time.Now().Before(c.moves) {
		state.Groups[0].Owner = "d1"
	}
	return state
}

func (c ownedCluster) Member(ctx context.Context, m cluster.Member) api.NodeStatus {
	n := c.fakeCluster.Member(ctx, m)
	web := api.GroupStatus{Name: "web", OneOwner: true, Eligible: true, Share: &api.GroupShare{}}
	if c.State().Groups[0].Owner == m.ID {
		web.Share.Serving = &api.Serving{}
	}
	if c.primary && m.ID == "d1" {
		web.Share.Primary = api.PrimaryYes
	} else if c.primary {
		web.Eligible, web.Share.Primary, web.Share.Obstacles = false, api.PrimaryNo, []string{"not the primary"}
	}
	n.Role, n.Groups = api.RoleDirector, []api.GroupStatus{web, {Name: "edge", State: api.GroupWithdrawn}}
	return n
}

func TestDrainWaitsForOwnedGroups(t *testing.T) {
	const stays = "group web: no other director can take over:\n  "
	for _, tt := range []struct {
		moves   time.Duration
		primary bool
		takes   time.Duration
		want    string
	}{
		{2 * time.Second, false, 2 * time.Second, ""},
		{time.Hour, false, 10 * time.Second, stays + "d2: has not taken over yet\n  d3: has not taken over yet"},
		{time.Hour, true, 0, stays + "d2: not the primary\n  d3: not the primary"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, began := newOwnedCluster(t, tt.moves, tt.primary), time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			got, err := New(c, c.Replica, c).Configure(ctx, "d1", api.MemberSettings{Drained: new(true)})
			if took := time.Since(began).Round(time.Second); err != nil || got.StillActive != "" || got.Unserved != tt.want || took != tt.takes {
				t.Errorf("%+v: %+v, %v, after %v", tt, got, err, took)
			}
		})
	}
}

func TestTransferGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOwnedCluster(t, time.Hour, false)
		c.warm = time.Now().Add(10 * time.Second)
		ms := New(c, c.Replica, c)
		for group, want := range map[string]string{"edge": "is an anycast group", "wbe": `no group "wbe"; these can be transferred: default, web`} {
			if err := ms.TransferGroup(t.Context(), group, "d3"); err == nil || !strings.Contains(err.Error(), want) || c.State().Active != "d2" {
				t.Errorf("%s: %v", group, err)
			}
		}
		if err := ms.TransferGroup(t.Context(), "web", "d3"); err != nil || time.Now().Before(c.warm) {
			t.Errorf("to a director that is learning the connections: %v", err)
		}
	})
}

func TestKeptGroupsShareTheirReasons(t *testing.T) {
	const want = "groups a, c: no other director can take over:\n  d2: cold\ngroup b: no other director can take over:\n  d2: drained\n"
	if got := describeKept(map[string]string{"a": "d2: cold", "b": "d2: drained", "c": "d2: cold"}); got != want {
		t.Errorf("got %q", got)
	}
}
