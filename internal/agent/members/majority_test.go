package members

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// A seatedCluster has the members d1, d2 and so on, one for each letter: v votes, n does not, w is a voting witness,
// x is a voter that is down, and r one that has just returned.
type seatedCluster struct {
	fakeCluster
	seats func() string
	pair  bool
}

func (c seatedCluster) State() cluster.State {
	state := c.Node.State()
	if state.Members = nil; c.pair {
		state.Pair.Peer = "d2"
	}
	for i, seat := range c.seats() {
		name := fmt.Sprint("d", i+1)
		state.Members = append(state.Members, cluster.Member{ID: name, Name: name, Voter: seat != 'n', Witness: seat == 'w', Reachable: seat != 'x' && seat != 'r'})
	}
	return state
}

func (c seatedCluster) Member(_ context.Context, m cluster.Member) api.NodeStatus {
	if c.seats()[m.Name[1]-'1'] == 'x' {
		return api.NodeStatus{State: api.StateUnreachable}
	}
	return api.NodeStatus{State: api.StateStandby}
}

func TestDrainWarnsOfTheMajority(t *testing.T) {
	const moveTime = 2 * time.Second
	for name, tt := range map[string]struct {
		seats, moved string // before and after moveTime
		pair, hold   bool
		drains       string
		warning      string // of the last drain
		took         time.Duration
	}{
		"one of three":         {seats: "vvv", drains: "d2"},
		"two of five":          {seats: "vvvvvnn", drains: "d2 d3"},
		"half of a pair":       {seats: "vv", pair: true, drains: "d2"},
		"two voters that hold": {seats: "vv", hold: true, drains: "d2"},
		"a voter has returned": {seats: "vvr", drains: "d2"},
		"non-voters":           {seats: "vvvvvnnn", drains: "d2 d6 d7 d8"},
		"a vote moves":         {seats: "vvvvvnn", moved: "vnvvvvn", drains: "d2 d3 d4", took: moveTime},
		"no vote moves":        {seats: "vvvvvnn", drains: "d2 d3 d4", warning: "(d2, d3, d4), the cluster would lose the majority", took: voteTime},
		"the spare is drained": {seats: "vvvvvn", drains: "d6 d2 d3 d4", warning: "2 of 5 votes would remain; keep 1 of the drained running"},
		"two of three":         {seats: "vvv", drains: "d2 d3", warning: "if you stopped the drained directors (d2, d3), the cluster would lose the majority"},
		"two voters":           {seats: "vv", drains: "d2", warning: "(d2), the cluster would lose the majority"},
		"a voter is down":      {seats: "vvx", hold: true, drains: "d2", warning: "first start d3"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			c := seatedCluster{fakeCluster{Node: nodetest.New(nil)}, func() string {
				if tt.moved != "" && time.Since(began) >= moveTime {
					return tt.moved
				}
				return tt.seats
			}, tt.pair}
			c.Elect("d1", "d1")
			ms := New(c, c.Replica, c)
			ms.Hold = tt.hold
			var got api.MemberConfigured
			for node := range strings.FieldsSeq(tt.drains) {
				if got.Warning != "" {
					t.Errorf("%s: a warning before the drain of %s: %s", name, node, got.Warning)
				}
				var err error
				if got, err = ms.Configure(t.Context(), node, api.MemberSettings{Drained: new(true)}); err != nil || got.StillActive != "" {
					t.Fatalf("%s: %+v, %v", name, got, err)
				}
			}
			if !strings.Contains(got.Warning, tt.warning) || (got.Warning == "") != (tt.warning == "") || time.Since(began) != tt.took {
				t.Errorf("%s: %q after %v, want %q after %v", name, got.Warning, time.Since(began), tt.warning, tt.took)
			}
		})
	}
}

// TestDrainOfTheLastDirector checks that a drain does not wait for what only an operator can change, and says what that is.
func TestDrainOfTheLastDirector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := seatedCluster{fakeCluster{Node: nodetest.New(nil)}, func() string { return "vv" }, true}
		c.Elect("d1", "d1")
		ms, drain := New(c, c.Replica, c), api.MemberSettings{Drained: new(true)}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if _, err := ms.Configure(ctx, "d2", drain); err != nil {
			t.Fatal(err)
		}

		began := time.Now()
		got, err := ms.Configure(ctx, "d1", drain)
		if took := time.Since(began); err != nil || got.StillActive == "" || took != lastMoveTime {
			t.Errorf("%+v, %v after %v", got, err, took)
		}
		if want := "both directors are drained, so one of them keeps the VIPs; before you stop d1, run: ipvs-ha undrain d2"; got.Warning != want {
			t.Errorf("warning %q, want %q", got.Warning, want)
		}
	})
}

// TestDrainOfALostDirector checks that a drain waits for the end of a long lease, although the heir is drained too.
func TestDrainOfALostDirector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := seatedCluster{fakeCluster{Node: nodetest.New(nil)}, func() string { return "xvw" }, false}
		c.Elect("d2", "d1")
		ms, drain := New(c, c.Replica, c), api.MemberSettings{Drained: new(true)}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if _, err := ms.Configure(ctx, "d2", drain); err != nil {
			t.Fatal(err)
		}

		defer time.AfterFunc(2*lastMoveTime, func() { c.Elect("d2", "d2") }).Stop()
		if got, err := ms.Configure(ctx, "d1", drain); err != nil || got.StillActive != "" {
			t.Errorf("%+v, %v", got, err)
		}
	})
}
