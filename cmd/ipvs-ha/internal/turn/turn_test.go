package turn

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
)

// directors is a Cluster whose changes take a moment.
type directors struct {
	mu    sync.Mutex
	nodes []api.NodeStatus
	back  time.Time // changes fail until then
}

func newDirectors(names ...string) *directors {
	d := &directors{}
	for _, name := range names {
		d.nodes = append(d.nodes, api.NodeStatus{Name: name, Role: api.RoleDirector, Eligible: true})
	}
	return d
}

func (d *directors) Status(context.Context) (api.Status, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return api.Status{Leader: "d1", Nodes: slices.Clone(d.nodes)}, nil
}

func (d *directors) Configure(_ context.Context, node string, s api.MemberSettings) (api.MemberConfigured, error) {
	time.Sleep(time.Millisecond)
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Now().Before(d.back) {
		return api.MemberConfigured{}, errors.New("no agent")
	}
	d.nodes[slices.IndexFunc(d.nodes, func(n api.NodeStatus) bool { return n.Name == node })].Drained = *s.Drained
	return api.MemberConfigured{}, nil
}

func TestOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := []string{"d1", "d2", "d3"}
		d := newDirectors(names...)
		var interrupted atomic.Int32
		var wg sync.WaitGroup
		for _, name := range names {
			wg.Go(func() {
				turn := Turn{Client: d, Node: name, Timeout: time.Second}
				if err := turn.Await(t.Context(), time.Hour, io.Discard); err != nil {
					t.Error(err)
				}
				if interrupted.Add(1) > 1 {
					t.Errorf("%s has its turn together with another node", name)
				}
				time.Sleep(10 * time.Second)
				interrupted.Add(-1)
				if err := turn.End(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
	})
}

func TestEndWaitsForTheAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDirectors("d1", "d2")
		turn := Turn{Client: d, Node: "d1", Timeout: time.Second}
		ctx, interrupt := context.WithCancel(t.Context())
		if err := turn.Await(ctx, time.Minute, io.Discard); err != nil {
			t.Error(err)
		}
		interrupt()
		d.back = time.Now().Add(returnTime * 3 / 2)
		if err := turn.End(ctx); err == nil || !strings.Contains(err.Error(), "d1 is still drained") {
			t.Errorf("the agent stays away: %v", err)
		}
		if err := turn.End(ctx); err != nil || d.nodes[0].Drained {
			t.Errorf("the agent returns: %v, drained: %t", err, d.nodes[0].Drained)
		}
	})
}

func TestOnlyAFitReplicaIsNoObstacle(t *testing.T) {
	for _, tt := range []struct {
		primary   string
		obstacles []string
		healthy   bool
	}{
		{api.PrimaryNo, []string{"not the primary"}, true},
		{api.PrimaryNo, []string{"not the primary", "not yet caught up"}, false},
		{api.PrimaryUnknown, []string{"no result"}, false},
	} {
		other := api.NodeStatus{Name: "d2", Role: api.RoleDirector, Primary: tt.primary, Obstacles: tt.obstacles}
		if err := (&Turn{Node: "d1"}).othersAreHealthy(api.Status{Leader: "d1", Nodes: []api.NodeStatus{other}}); (err == nil) != tt.healthy {
			t.Errorf("%q: %v", tt.obstacles, err)
		}
	}
}

// TestNoTurnWhileAlone has a peer that is back and leads, but could not take over yet.
func TestNoTurnWhileAlone(t *testing.T) {
	status := api.Status{Leader: "d2", Serving: &api.Serving{Node: "d1", Alone: true}, Nodes: newDirectors("d1", "d2").nodes}
	if err := (&Turn{Node: "d1"}).othersAreHealthy(status); err == nil || !strings.Contains(err.Error(), "d1 serves alone") {
		t.Errorf("obstacle: %v", err)
	}
}
