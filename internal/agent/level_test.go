package agent_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// withMember starts a member of the cluster of nodes at a different level, as if it ran a different release. The
// returned function stops it.
func withMember(t *testing.T, dir string, nodes []*node, level int) (stop func()) {
	t.Helper()
	machine := fsm.New(nil)
	n, err := cluster.New(cluster.Config{
		Cluster: "test", Node: "old", Witness: true, DataDir: dir, Level: level, Profile: configs.Cluster{Timing: unhurried}.Timings(),
		Address: configs.Dev(dir).Cluster.Address, Port: 17400, GossipPort: 17401, Join: []string{nodes[0].address.String()},
		FSM: machine, MaxCommand: fsm.MaxCommandSize, Applied: func() uint64 { return machine.State().Index() },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	stopped := false
	stop = func() {
		if !stopped {
			stopped = true
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
	}
	t.Cleanup(stop)
	for _, other := range nodes {
		await(t, "the member to be reachable from "+other.name, func(ctx context.Context) error {
			members, err := other.client.Members(ctx)
			for _, m := range members {
				if m.Name == "old" && m.Reachable && m.Voter {
					return err
				}
			}
			return fmt.Errorf("members %+v, %v", members, err)
		})
	}
	return stop
}

// TestLevelIsRaisedWhenAllSupportIt checks that a table with health checks is refused while a
// member does not understand it, and that tables without them are not.
func TestLevelIsRaisedWhenAllSupportIt(t *testing.T) {
	t.Parallel()
	nodes := start(t, memkernel.New(), memkernel.New())
	dir := t.TempDir()
	stop := withMember(t, dir, nodes, 0)
	withChecks := api.Write{Replace: &ipvs.Document{Services: []ipvs.Service{{Key: web, Scheduler: "rr", NoVIP: true, Checks: "tcp"}}}}
	refused := func(remedy string) {
		t.Helper()
		await(t, "the remedy "+remedy, func(ctx context.Context) error {
			_, err := nodes[1].client.Write(ctx, withChecks)
			if api.KindOf(err) != api.Refused {
				t.Fatalf("error %v, want a refusal", err)
			}
			if !strings.Contains(err.Error(), remedy) {
				return err
			}
			return nil
		})
	}
	refused("old runs an older release: upgrade it")
	if _, err := nodes[0].client.Write(t.Context(), add(web, "rr")); err != nil {
		t.Errorf("a write without health checks: %v", err)
	}
	if history, err := nodes[0].client.History(t.Context()); err != nil || len(history) > 0 {
		t.Errorf("a history that one member does not know: %+v, %v", history, err)
	}
	unconfirmed := add(ipvs.ServiceMarked(ipvs.IPv4, 7), "rr")
	unconfirmed.Confirm = 300
	if _, err := nodes[0].client.Write(t.Context(), unconfirmed); api.KindOf(err) != api.Refused {
		t.Errorf("a write that waits for its confirmation: %v", err)
	}
	stop()
	refused("ipvs-ha members remove old")
	withMember(t, dir, nodes, fsm.MaxLevel)
	await(t, "the upgrade to be known", func(ctx context.Context) error {
		_, err := nodes[1].client.Write(ctx, withChecks)
		return err
	})
	view, err := nodes[0].client.Table(t.Context(), false)
	if err != nil || view.Table.Service(web).Checks != "tcp" {
		t.Errorf("%v, %v", view.Table.Document(), err)
	}
}
