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

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
)

// directors is a Cluster whose changes take a moment.
type directors struct {
	mu    sync.Mutex
	nodes []api.NodeStatus
	back  time.Time // changes fail until then

	leaderless bool
	serving    *api.Serving
}

func newDirectors(names ...string) *directors {
	d := &directors{}
	for _, name := range names {
		d.nodes = append(d.nodes, api.NodeStatus{Name: name, Role: api.RoleDirector, Eligible: true, Voter: true, Version: release.Version})
	}
	return d
}

func (d *directors) Status(context.Context) (api.Status, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.leaderless {
		return api.Status{Nodes: slices.Clone(d.nodes)}, nil
	}
	return api.Status{Leader: "d1", Serving: d.serving, Nodes: slices.Clone(d.nodes)}, nil
}

func noHold(context.Context, func()) error { return api.NewProblem(api.NotFound, "no such route") }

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
				turn := Turn{Client: d, Node: name, Timeout: time.Second, Hold: noHold}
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
		turn := Turn{Client: d, Node: "d1", Timeout: time.Second, Hold: noHold}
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

func TestNoTurnWhileTheOthersAreApart(t *testing.T) {
	apart := api.Fault{Code: "apart", Severity: api.Attention, Message: "d2 and d3 do not reach each other"}
	status := api.Status{Leader: "d1", Nodes: newDirectors("d1", "d2", "d3").nodes, Faults: []api.Fault{apart}}
	if err := (&Turn{Node: "d1"}).othersAreHealthy(status); err == nil || err.Error() != apart.Message {
		t.Errorf("obstacle: %v", err)
	}
}

func TestAShutdownDoesNotWaitForARecordedTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDirectors("d1", "d2")
		turn := Turn{Client: d, Node: "d1", Timeout: time.Second, Hold: func(ctx context.Context, held func()) error {
			if status, _ := d.Status(ctx); status.Nodes[0].Drained {
				t.Error("the drain came before the record")
			}
			held()
			<-ctx.Done()
			return nil
		}}
		ctx, interrupt := context.WithCancel(t.Context())
		if err := turn.Await(ctx, time.Minute, io.Discard); err != nil {
			t.Error(err)
		}
		interrupt()
		began := time.Now()
		d.back = began.Add(time.Hour)
		if err := turn.End(ctx); err == nil || !strings.Contains(err.Error(), "until its agent is back") || time.Since(began) > turnPause {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestANodeOutsideAClusterGetsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &directors{nodes: []api.NodeStatus{{Name: "d2", Role: api.RoleDirector}}, leaderless: true}
		if err := (&Turn{Client: d, Node: "d2", Timeout: time.Second}).Await(t.Context(), time.Minute, io.Discard); err != nil {
			t.Error(err)
		}
	})
}

func TestWaitForAnAbsentPeer(t *testing.T) {
	const limit = 2 * time.Minute
	returns := func(d *directors) { d.nodes[1].State = api.StateStandby; d.serving = nil }
	recovered := func(d *directors) { d.nodes, d.serving = d.nodes[:1], nil }
	for name, tt := range map[string]struct {
		limit, absent time.Duration
		after         func(*directors) // in a minute
		want          string           // "": the turn
		took          time.Duration
	}{
		"briefly away":        {limit: limit, absent: 5 * time.Second, after: returns, took: time.Minute},
		"long gone":           {limit: limit, absent: time.Hour, want: "d2 has been gone for 1 h"},
		"long gone, no limit": {absent: time.Hour, after: returns, took: time.Minute},
		"stays away":          {limit: limit, absent: time.Minute, want: "d2 has been gone for 2 min", took: time.Minute},
		"given up meanwhile":  {limit: limit, absent: 5 * time.Second, after: recovered, want: "d2 has left the cluster", took: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, began := newDirectors("d1", "d2"), time.Now()
				d.nodes[1].State, d.nodes[1].AbsentSeconds = api.StateUnreachable, int64(tt.absent/time.Second)
				d.serving = &api.Serving{Node: "d1", Alone: true, Seconds: 86400}
				if tt.after != nil {
					time.AfterFunc(time.Minute, func() { d.mu.Lock(); defer d.mu.Unlock(); tt.after(d) })
				}
				turn := Turn{Client: d, Node: "d1", Timeout: time.Second, MaxAbsence: tt.limit, Hold: noHold}
				err := turn.Await(t.Context(), 5*time.Minute, io.Discard)
				if took := time.Since(began); took < tt.took || took > tt.took+3*turnPause {
					t.Errorf("took %v, want %v", took, tt.took)
				}
				if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v, want %q", err, tt.want)
				}
				if err := turn.End(t.Context()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestFinishDuringShutdown(t *testing.T) {
	records := func(_ context.Context, held func()) error { held(); return nil }
	for name, tt := range map[string]struct {
		hold           func(context.Context, func()) error
		gone, shutdown time.Duration // how long the agent is away, and when the shutdown begins
		fails, drained bool
	}{
		"a restart":            {records, time.Second, time.Hour, false, false},
		"the agent stays away": {records, time.Hour, time.Hour, true, true},
		"the agent still runs": {records, 0, 0, false, true},
		"a late shutdown":      {records, time.Hour, time.Second, false, true},
		"nobody would undrain": {noHold, time.Hour, 0, true, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newDirectors("d1", "d2")
			turn := Turn{Client: d, Node: "d1", Timeout: time.Second, Hold: tt.hold}
			if err := turn.Await(t.Context(), time.Hour, io.Discard); err != nil {
				t.Fatal(err)
			}
			ran := time.Now()
			d.back = ran.Add(tt.gone)
			err := turn.Finish(t.Context(), func() bool { return time.Since(ran) >= tt.shutdown }, io.Discard)
			if (err != nil) != tt.fails || d.nodes[0].Drained != tt.drained {
				t.Errorf("%s: error %v, drained %v", name, err, d.nodes[0].Drained)
			}
		})
	}
}

// refusing is a Cluster that changes nothing.
type refusing struct {
	*directors
	kind api.Kind
}

func (r refusing) Configure(context.Context, string, api.MemberSettings) (api.MemberConfigured, error) {
	return api.MemberConfigured{}, api.NewProblem(r.kind, "not now")
}

func TestARefusedDrainNeedsNoUndrain(t *testing.T) {
	const wait = 10 * time.Second
	for kind, want := range map[api.Kind]time.Duration{api.Forbidden: 0, api.Refused: wait, api.NoLeader: wait} {
		synctest.Test(t, func(t *testing.T) {
			turn, began := Turn{Client: refusing{newDirectors("d1", "d2"), kind}, Node: "d1", Timeout: time.Second, Hold: noHold}, time.Now()
			err := turn.Await(t.Context(), wait, io.Discard)
			if took := time.Since(began); api.KindOf(err) != kind || took != want || strings.Contains(err.Error(), "still drained") {
				t.Errorf("%s: after %v: %v", kind, took, err)
			}
		})
	}
}
