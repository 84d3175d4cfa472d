package hooks

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

func (c *commands) Deposit(ctx context.Context, _ command.Will) {
	c.wills.Add(1)
	<-ctx.Done()
	c.wills.Add(-1)
}

// fakeNode is the active director d1, whose peer is d2.
type fakeNode struct {
	peers.Node
	answer  func(ctx context.Context, id string) (bool, error)
	lent    bool // d2 has stopped, and lent its vote
	drained bool // d2 is
}

func (n *fakeNode) State() cluster.State {
	d2 := cluster.Member{ID: "2", Name: "d2", Reachable: !n.lent, Drained: n.drained, AbsentSince: time.Now()}
	return cluster.State{Active: "1", Members: []cluster.Member{{ID: "1", Name: "d1", Local: true}, d2}, Pair: cluster.PairState{Peer: "2", ChangesAlone: n.lent}}
}

func (n *fakeNode) Call(ctx context.Context, id, _ string, _ []byte) ([]byte, error) {
	result, err := n.answer(ctx, id)
	body, _ := json.Marshal(result)
	return body, err
}

func TestActiveWaitsForStandby(t *testing.T) {
	const s = time.Second
	silent := context.DeadlineExceeded
	for name, c := range map[string]struct {
		former        string
		planned, left bool
		lent          bool
		stalls        int // of this process, one during each of the first questions
		err           error
		ends, want    time.Duration
	}{
		"a transfer":                      {former: "d2", planned: true, ends: 4 * s, want: 4 * s},
		"a command that hangs":            {former: "d2", planned: true, ends: time.Hour, want: 10 * s},
		"the owner before the last":       {former: "d3", ends: 4 * s, want: 4 * s},
		"a killed agent that restarts":    {former: "d2", err: syscall.ECONNREFUSED, ends: 5 * s, want: 5 * s},
		"an agent that has said goodbye":  {former: "d2", err: syscall.ECONNREFUSED, left: true, ends: time.Hour},
		"a killed agent of unknown role":  {err: syscall.ECONNREFUSED, ends: 5 * s, want: 5 * s},
		"a restart beside a stopped peer": {err: syscall.ECONNREFUSED, lent: true, ends: time.Hour},
		"a new owner that stalls":         {former: "d2", err: syscall.ECONNREFUSED, stalls: 2, ends: 5 * s, want: 5 * s},
		"a stopped bystander":             {former: "d3", err: syscall.ECONNREFUSED, ends: time.Hour},
		"a lost host":                     {former: "d2", err: silent, ends: time.Hour, want: lostAfter + askPause},
		"a host lost after its handover":  {former: "d2", planned: true, err: silent, ends: time.Hour, want: busyFor + askPause},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, began := newHookHost(t, t.TempDir()), time.Now()
			h.cfg.Hooks.WaitForStandby, h.node.lent = 10*s, c.lent
			h.node.answer = func(ctx context.Context, _ string) (bool, error) {
				if c.stalls--; c.stalls >= 0 {
					time.Sleep(2 * lostAfter)
					return false, ctx.Err()
				}
				if time.Since(began) >= c.ends {
					return true, nil
				} else if c.err == silent {
					<-ctx.Done()
				}
				return false, c.err
			}
			h.start()
			defer h.stop()
			h.expect(name, "standby start")
			if h.hooks.Left("2"); !c.left {
				h.hooks.Undone("2", "default")
			}
			rise := api.Event{Kind: events.Active, Cause: "1", Former: c.former}
			if !c.planned {
				rise.Since = began
			}
			h.role.SetLease(slot.Default, 1<<60)
			h.events.Add(rise)
			if c.want > 0 {
				time.Sleep(c.want - time.Millisecond)
				if h.expect(name + ", too early"); h.hooks.waiting() == nil {
					t.Errorf("%s: no fault tells of the wait", name)
				}
			}
			time.Sleep(time.Millisecond)
			if h.expect(name, "active 1"); h.hooks.waiting() != nil {
				t.Errorf("%s: the fault stays", name)
			}
		})
	}
}

func TestOwnerOnlyOrdersPlannedMoves(t *testing.T) {
	const s, ownerOnly = time.Second, "track: [{process: dnsmasq, owner_only: true}]\n"
	planned, handedOver := api.Event{Former: "d2", Planned: true}, api.Event{Former: "d2"}
	for name, c := range map[string]struct {
		keys       string
		rise       api.Event
		drained    bool
		ends, want time.Duration
	}{
		"a planned move":        {keys: ownerOnly, rise: planned, ends: 4 * s, want: 4 * s},
		"a command that hangs":  {keys: ownerOnly, rise: planned, ends: time.Hour, want: 10 * s},
		"a drain and a fault":   {keys: ownerOnly, rise: handedOver, drained: true, ends: 4 * s, want: 4 * s},
		"a fault":               {keys: ownerOnly, rise: handedOver, ends: 4 * s},
		"a lost owner":          {keys: ownerOnly, rise: api.Event{Former: "d2", Since: time.Unix(1, 0)}, drained: true, ends: 4 * s},
		"a written 0":           {keys: ownerOnly + "hooks: {wait_for_standby: 0}", rise: planned, ends: 4 * s},
		"a written off":         {keys: ownerOnly + "hooks: {wait_for_standby: off}", rise: planned, ends: 4 * s},
		"a written time":        {keys: ownerOnly + "hooks: {wait_for_standby: 2s}", rise: planned, ends: 4 * s, want: 2 * s},
		"another group's check": {keys: "track: [{process: dnsmasq, owner_only: true, groups: [a]}]", rise: planned, ends: 4 * s},
		"an ordinary check":     {keys: "track: [{process: dnsmasq}]", rise: planned, ends: 4 * s},
	} {
		written, err := configs.Parse([]byte("node: d1\ncluster: {name: lb, address: 10.9.0.11, expect: 1}\nvip: {interface: eth0}\n"+c.keys), name)
		if err != nil {
			t.Fatal(err)
		}

		synctest.Test(t, func(t *testing.T) {
			h, began := newHookHost(t, t.TempDir()), time.Now()
			h.cfg.Track, h.cfg.Hooks.WaitForStandby, h.cfg.Hooks.NoWait = written.Track, written.Hooks.WaitForStandby, written.Hooks.NoWait
			h.node.drained = c.drained
			h.node.answer = func(context.Context, string) (bool, error) { return time.Since(began) >= c.ends, nil }
			h.start()
			defer h.stop()
			h.expect(name, "standby start")

			c.rise.Kind, c.rise.Cause = events.Active, "1"
			h.role.SetLease(slot.Default, 1<<60)
			h.events.Add(c.rise)
			if c.want > 0 {
				time.Sleep(c.want - time.Millisecond)
				if h.expect(name + ", too early"); h.hooks.waiting() == nil {
					t.Errorf("%s: no fault tells of the wait", name)
				}
			}

			time.Sleep(time.Millisecond)
			if h.expect(name, "active 1"); h.hooks.waiting() != nil {
				t.Errorf("%s: the fault stays", name)
			}
		})
	}
}

// TestLeaveWithoutStandby: with standby_first: false, a stopping owner has nothing to wait for, and says so at once.
func TestLeaveWithoutStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHookHost(t, t.TempDir())
		h.cfg.Track, h.cfg.Hooks.SkipStandby = []configs.Tracked{{Process: "dnsmasq", OwnerOnly: true}}, true
		var told atomic.Bool
		h.node.answer = func(context.Context, string) (bool, error) { told.Store(true); return true, nil }
		h.start()
		defer h.stop()
		h.add(events.Active, "1")
		time.Sleep(time.Minute)

		began := time.Now()
		if h.hooks.Leave(t.Context(), func() {}); time.Since(began) > 0 || !told.Load() {
			t.Errorf("it took %v; the peer was told: %t", time.Since(began), told.Load())
		}
	})
}

func TestWaitEndsWithTheRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHookHost(t, t.TempDir())
		h.cfg.Hooks.WaitForStandby = 10 * time.Second
		h.node.answer = func(context.Context, string) (bool, error) { return false, nil }
		h.start()
		defer h.stop()
		h.expect("the start", "standby start")
		h.add(events.Active, "1")
		if time.Sleep(time.Second); h.hooks.undone("default") {
			t.Error("an owner says that it will start nothing")
		}
		h.add(events.Standby, "2")
		time.Sleep(time.Minute)
		if h.expect("a tenure without a command"); !h.hooks.undone("default") {
			t.Error("the next owner would wait")
		}
	})
}

func TestWillOnlyWithTheKeys(t *testing.T) {
	for _, key := range []string{"", "owner_only", "wait_for_standby"} {
		synctest.Test(t, func(t *testing.T) {
			h := newHookHost(t, t.TempDir())
			h.node.answer = func(context.Context, string) (bool, error) { return true, nil }
			h.cfg.Track = []configs.Tracked{{Process: "dnsmasq", OwnerOnly: key == "owner_only"}}
			if key == "wait_for_standby" {
				h.cfg.Hooks.WaitForStandby = time.Second
			}
			h.commands.takes = time.Second
			after := func(d time.Duration, what string, want bool) {
				if time.Sleep(d); (h.commands.wills.Load() > 0) != (want && key != "") {
					t.Errorf("%q, %s: %d wills", key, what, h.commands.wills.Load())
				}
			}
			h.start()
			h.add(events.Active, "1")
			after(time.Minute, "the owner", true)
			h.add(events.Standby, "2")
			after(time.Millisecond, "during standby", true)
			after(time.Minute, "a standby", false)
			h.add(events.Active, "3")
			h.stop()
			after(0, "stopped", false)
		})
	}
}

func TestStartEndsWithActive(t *testing.T) {
	for _, err := range []error{nil, errors.New("exit status 1"), health.ErrNoResult} {
		synctest.Test(t, func(t *testing.T) {
			h := newHookHost(t, t.TempDir())
			h.start()
			defer h.stop()
			var told atomic.Pointer[map[string]track.Start]
			go h.hooks.ReportStarts(t.Context(), func(m map[string]track.Start) { told.Store(&m) })
			synctest.Wait()
			h.commands.takes, h.commands.err = 5*time.Second, err
			h.add(events.Active, "1")
			time.Sleep(4 * time.Second)
			if s, owns := (*told.Load())["default"]; !owns || !s.Ended.IsZero() {
				t.Errorf("%v, while active runs: %v", err, *told.Load())
			}
			time.Sleep(time.Minute)
			if s := (*told.Load())["default"]; s.Ended.Sub(s.Began) != 5*time.Second {
				t.Errorf("%v, afterwards: %v", err, s)
			}
			h.add(events.Standby, "2")
			if synctest.Wait(); len(*told.Load()) > 0 {
				t.Errorf("%v, as a standby: %v", err, *told.Load())
			}
		})
	}
}

func TestLeaveDoesNotWaitForAMissingChecker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, began := newHookHost(t, t.TempDir()), time.Now()
		h.cfg.Hooks.WaitForStandby, h.commands.err = 10*time.Minute, health.ErrNoResult
		h.node.answer = func(context.Context, string) (bool, error) { t.Error("it says that standby has run"); return true, nil }
		h.start()
		defer h.stop()
		if h.hooks.Leave(t.Context(), func() {}); time.Since(began) > 2*checkerPatience {
			t.Errorf("it took %v", time.Since(began))
		}
	})
}

func TestRunAllNamesADirectorWithoutHooks(t *testing.T) {
	for has, want := range map[string]int{"": 0, "1": 2, "2": 2} {
		node := &fakeNode{answer: func(_ context.Context, id string) (bool, error) { return id == has, nil }}
		runs, _ := RunAll(t.Context(), node, api.HookRequest{})
		if len(runs) != want || want > 0 && (runs[1].Error == "" || !strings.Contains(runs[0].Error+runs[1].Error, "reload")) {
			t.Errorf("hooks on %q: %v", has, runs)
		}
	}
}

func TestRunAllKeepsActiveBack(t *testing.T) {
	for _, c := range []struct {
		err   error
		force bool
		want  string
	}{{nil, false, "21"}, {errors.New("exit status 1"), false, "2"}, {errors.New("no contact"), true, "21"}} {
		var mu sync.Mutex
		var asked string
		node := &fakeNode{answer: func(_ context.Context, id string) (bool, error) {
			mu.Lock()
			defer mu.Unlock()
			asked += id
			return true, map[string]error{"2": c.err}[id]
		}}
		runs, err := RunAll(t.Context(), node, api.HookRequest{Force: c.force})
		asked = asked[2:] // both are first asked whether they have hooks
		if err != nil || asked != c.want || len(runs) != 2 || (runs[0].Error != "") != (c.err != nil) || strings.Contains(runs[1].Error, "--force") != (asked == "2") {
			t.Errorf("%+v: asked %s: %v, %v", c, asked, runs, err)
		}
	}
}
