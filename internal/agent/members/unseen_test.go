package members

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// A blindCluster knows no owner of web, like a witness, or a director that does not hear the owner.
type blindCluster struct {
	ownedCluster
	silent  bool // d1 does not answer
	serves  func(id string) bool
	vacant  func() bool
	learned func() bool // d1 knows of its drain; nil: unless it serves
}

func (c blindCluster) State() cluster.State    { return c.Node.State() }
func (c blindCluster) GroupVacant(string) bool { return c.vacant() }

func (c blindCluster) Member(_ context.Context, m cluster.Member) api.NodeStatus {
	if m.ID == "d1" && c.silent {
		return api.NodeStatus{Role: api.RoleDirector, State: api.StateUnreachable}
	}
	web := api.GroupStatus{Name: "web", OneOwner: true, Eligible: true, Share: &api.GroupShare{}}
	if c.serves(m.ID) {
		web.Share.Serving = &api.Serving{}
	}
	drained := m.ID == "d1" && !c.serves("d1")
	if c.learned != nil {
		drained = drained && c.learned()
	}
	return api.NodeStatus{Role: api.RoleDirector, Voter: true, Drained: drained, Groups: []api.GroupStatus{web, {Name: "edge", State: api.GroupWithdrawn}}}
}

func TestDrainMustSeeGroupsLeave(t *testing.T) {
	never := func(time.Duration) bool { return false }
	for _, tt := range []struct {
		name          string
		silent        bool
		first, second string // the owners before and after 2 s
		vacant        func(time.Duration) bool
		takes         time.Duration
		want          string
	}{
		{"a silent owner", true, "d1", "d1", never, 10 * time.Second, "d1: does not answer, and may still serve"},
		{"a silent owner that the voters miss for moments", true, "d1", "d1", func(d time.Duration) bool { return d%time.Second < time.Second/2 }, 10 * time.Second, "d1: does not answer"},
		{"a silent owner that hands over", true, "d1", "d2", never, 2 * time.Second, ""},
		{"a lost standby", true, "d2", "d2", never, 0, ""},
		{"a lost director, and a vacant group", true, "", "", func(time.Duration) bool { return true }, time.Second, ""},
		{"a standby, and no owner", false, "", "", never, 0, ""},
		{"an owner without a successor", false, "d1", "", never, 10 * time.Second, "d2: has not taken over yet"},
		{"an owner that does not hear the leader", false, "d1", "d1", never, 10 * time.Second, "d1: has not learned of the drain"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			c := blindCluster{
				ownedCluster: newOwnedCluster(t, 0, false), silent: tt.silent,
				serves: func(id string) bool {
					if time.Since(began) < 2*time.Second {
						return id == tt.first
					}
					return id == tt.second
				},
				vacant: func() bool { return tt.vacant(time.Since(began)) },
			}
			c.Apply(t, `{groups: {web: {vips: [10.0.0.2]}}, services: []}`)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			got, err := New(c, c.Replica, c).Configure(ctx, "d1", api.MemberSettings{Drained: new(true)})
			took := time.Since(began).Round(time.Second)
			if err != nil || !strings.Contains(got.Unserved, tt.want) || (got.Unserved == "") != (tt.want == "") || took != tt.takes {
				t.Errorf("%s: %+v, %v, after %v", tt.name, got, err, took)
			}
		})
	}
}

func TestDrainWarnsOfADirectorThatDoesNotLearnOfIt(t *testing.T) {
	for late, warns := range map[time.Duration]bool{0: false, time.Second: false, time.Hour: true} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			c := blindCluster{
				ownedCluster: newOwnedCluster(t, 0, false), serves: func(id string) bool { return id == "d2" },
				learned: func() bool { return time.Since(began) >= late },
			}
			c.Apply(t, `{groups: {web: {vips: [10.0.0.2]}}, services: []}`)
			got, err := New(c, c.Replica, c).Configure(t.Context(), "d1", api.MemberSettings{Drained: new(true)})
			if err != nil || got.Unserved != "" || strings.Contains(got.Warning, "d1 has not learned of the drain") != warns {
				t.Errorf("it learns after %v: %+v, %v", late, got, err)
			}
		})
	}
}
