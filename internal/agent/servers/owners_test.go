package servers

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const ownedTable = `
groups: {web: {vips: [10.9.0.101]}}
checks: {tcp: {tcp: {}}}
services: [{service: "tcp://10.9.0.101:80", checks: [tcp], destinations: [{address: "10.8.0.21:80"}]}]`

var ownedServer = netip.MustParseAddrPort("10.8.0.21:80")

func TestConnectionsCountOnTheOwner(t *testing.T) {
	const web = slot.ID(1)
	all := map[string]api.Connections{"d1": {Open: 90, Receiving: 1}, "d2": {Open: 2}, "d3": {Open: 70}} // stale copies, and a kernel that lags
	for name, tt := range map[string]struct {
		owner, silent string
		want          api.Connections
		problem       string
	}{
		"an owner":         {owner: "d2", want: api.Connections{Node: "d2", Open: 2}},
		"a silent standby": {owner: "d2", silent: "d3", want: api.Connections{Node: "d2", Open: 2}},
		"a silent leader":  {owner: "d2", silent: "d1", want: api.Connections{Node: "d2", Open: 2}},
		"a silent owner":   {owner: "d2", silent: "d2", problem: "d2 may still use the server"},
		"no owner":         {want: api.Connections{Node: "d1", Open: 90, Receiving: 1}},
	} {
		node := nodetest.New(func(id, _ string, _ []byte) ([]byte, error) {
			if id == tt.silent {
				return nil, io.EOF
			}
			return json.Marshal(census.Counts{Groups: map[slot.ID]api.Connections{web: all[id]}, Owns: slot.Set(0).With(web, id == tt.owner)})
		})
		node.Elect("d1", "d1")
		node.Apply(t, ownedTable)
		got, err := NewInspector(node, node.Replica, nil).Connections(t.Context(), ipvs.Target{Address: ownedServer.Addr()})
		if got != tt.want || (err == nil) != (tt.problem == "") || err != nil && !strings.Contains(err.Error(), tt.problem) {
			t.Errorf("%s: %+v, %v, want %+v, %q", name, got, err, tt.want, tt.problem)
		}
	}
}

// runStandby runs the judge of d1, which is not active, and sends no probes.
func runStandby(t *testing.T, table string) (*Checker, *nodetest.Node, *role.Current) {
	node, current := nodetest.New(nil), &role.Current{}
	node.Elect("d2", "d2")
	current.Set(role.Role{CaughtUp: true, Owns: node.Apply(t, table).Slots().InUse().Groups()})
	c := NewChecker(Config{Name: "d1", Node: node, Replica: node.Replica, Role: current, Logger: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	go func() { _ = c.run(ctx) }()
	synctest.Wait()
	return c, node, current
}

func TestAnOwnerJudgesWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, node, current := runStandby(t, ownedTable)
		forever := boottime.Now() + 24*time.Hour
		for _, step := range []struct {
			name, leader, active string
			lease, lasts         time.Duration
			want                 bool
		}{
			{"a leader", "d2", "d2", forever, time.Minute, false},
			{"an election", "", "", forever, deputyAfter / 2, false},
			{"a new leader", "d3", "d3", forever, time.Second, false},
			{"a standby without a leader", "", "", 0, time.Minute, false},
			{"it gets the group", "", "", forever, time.Second, true},
			{"the other half of a pair is alone too", "", "d2", forever, time.Second, true},
			{"a leader that is barred", "d2", "", forever, time.Second, true},
			{"an active leader again", "d2", "d2", forever, 0, false},
		} {
			current.SetLease(1, step.lease)
			node.Elect(step.leader, step.active)
			time.Sleep(step.lasts)
			if synctest.Wait(); (c.Verdicts() != nil) != step.want || c.reported() != nil {
				t.Errorf("%s: own verdicts %v, and for the log %v", step.name, c.Verdicts(), c.reported())
			}
		}
	})
}

func TestAnOwnerJudgesWhileTheDisksAreFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, node, current := runStandby(t, ownedTable)
		current.SetLease(1, boottime.Now()+time.Hour)
		node.Elect("d2", "d2")
		for _, cause := range []*cluster.DiskError{{Node: "d2"}, nil} {
			node.Freeze(cause)
			time.Sleep(2 * deputyAfter)
			if synctest.Wait(); (c.Verdicts() != nil) != (cause != nil) {
				t.Errorf("with the cause %v: own verdicts %v", cause, c.Verdicts())
			}
		}
	})
}

// TestPossibleOwnersAskWhetherTheyAreCutOff: without groups with one owner, only the active director does.
func TestPossibleOwnersAskWhetherTheyAreCutOff(t *testing.T) {
	for table, want := range map[string]int{ownedTable: 1, strings.Replace(ownedTable, "groups:", "#", 1): 0} {
		synctest.Test(t, func(t *testing.T) {
			c, node, _ := runStandby(t, table)
			check, _ := node.Replica.State().Table().Checks().Find("tcp")
			target := health.TargetOf(check, ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.101:80")), ownedServer)
			for _, passing := range []bool{true, false} {
				_ = c.ask(t.Context(), func(j *judge.Judge) {
					j.Update([]health.Result{{Target: target, Check: check, Passing: passing, Share: 100}}, time.Now())
				})
				time.Sleep(time.Minute)
			}
			if len(c.questions) != want {
				t.Errorf("%d questions, want %d, for%s", len(c.questions), want, table)
			}
		})
	}
}

func TestNobodyStandsAsideForAnOwnedGroup(t *testing.T) {
	node := nodetest.New(nil)
	node.Elect("d1", "d1")
	if aside := asideFor(node.Apply(t, ownedTable).Table(), []netip.AddrPort{ownedServer}); len(aside) > 0 {
		t.Errorf("stands aside for %v", aside)
	}
}
