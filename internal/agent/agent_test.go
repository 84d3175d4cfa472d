package agent_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

func TestMain(m *testing.M) {
	// The parallel tests mostly wait, so more of them fit than there are processors. The command line overrides this.
	if err := flag.Set("test.parallel", "10"); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m,
		// Raft does not finish a transfer that is in progress at its shutdown.
		goleak.IgnoreTopFunction("github.com/hashicorp/raft.(*deferError).Error"),
		// See stuck-transfer in cluster/raft.md.
		goleak.IgnoreTopFunction("github.com/hashicorp/raft.(*Raft).leadershipTransfer"),
		goleak.IgnoreTopFunction("github.com/hashicorp/raft.(*Raft).leaderLoop.func2"),
		// Memberlist does not wait for its probes.
		goleak.IgnoreTopFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"),
		goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).sendPingAndWaitForAck"), // probe by TCP
	)
}

const patience = time.Minute

// node is an agent in a test cluster, with its kernel.
type node struct {
	name    string
	address netip.Addr // of its cluster port
	kernel  *memkernel.Kernel
	open    *atomic.Uint32 // connections to each destination in the kernel
	client  *apiclient.Client
	socket  string // of its API
	stop    func()
}

// start starts the directors d1, d2, ... on loopback addresses, one for each kernel. A nil
// kernel starts a witness.
func start(t testing.TB, kernels ...*memkernel.Kernel) []*node {
	t.Helper()
	return startConfigured(t, func(*configs.Config) {}, kernels...)
}

// startConfigured is start with a change to each node's configuration.
func startConfigured(t testing.TB, change func(*configs.Config), kernels ...*memkernel.Kernel) []*node {
	t.Helper()
	testenv.Need(t, testenv.Slow)
	var nodes []*node
	for i, cfg := range configure(t, len(kernels)) {
		change(&cfg)
		opts := agent.Options{Version: "v1"}
		open := new(atomic.Uint32)
		if kernels[i] == nil {
			cfg.Role = configs.Witness
		} else {
			opts.Kernel = busyKernel{kernels[i], open}
		}
		n := run(t, cfg, opts)
		n.kernel, n.open = kernels[i], open
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		await(t, n.name+" to know the whole cluster", func(ctx context.Context) error { return n.settled(ctx, len(nodes)) })
	}
	return nodes
}

// unhurried are timings with which a busy machine does not lose its leader in the middle of a test. LeaderLease is the
// longest that Heartbeat allows, and the first election of each test waits for Heartbeat.
var unhurried = timing.Profile{
	Lease: time.Second, LeaderLease: 1500 * time.Millisecond, Heartbeat: 2300 * time.Millisecond, Election: 2300 * time.Millisecond, Transport: 30 * time.Second,
	Stretch: 2500 * time.Millisecond, // as by default; a leader without it gives up after one late renewal
}

// defaultTimings is for startConfigured.
func defaultTimings(cfg *configs.Config) { cfg.Cluster.Timing = timing.Profile{} }

// configure returns the configurations of the directors d1, d2, ... of one cluster. configs.Dev gives each a loopback
// address of its own, so tests can run at the same time. Single nodes and benchmarks have the default timings.
func configure(t testing.TB, count int) []configs.Config {
	list, join := make([]configs.Config, count), make([]string, count)
	for i := range list {
		cfg := configs.Dev(t.TempDir())
		join[i] = cfg.Cluster.Address.String()
		cfg.Node, cfg.Cluster.Name = fmt.Sprintf("d%d", i+1), "test"
		cfg.Cluster.Join, cfg.Cluster.Expect = join, count
		cfg.Cluster.Port, cfg.Cluster.GossipPort = 17400, 17401
		if _, isTest := t.(*testing.T); isTest && count > 1 {
			cfg.Cluster.Timing = unhurried
		}
		list[i] = cfg
	}
	return list
}

// run runs an agent until it is stopped or the test ends.
func run(t testing.TB, cfg configs.Config, opts agent.Options) *node {
	opts.Logger = slog.New(slog.NewTextHandler(newTestLog(t), nil)).With("on", cfg.Node)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- agent.Run(ctx, cfg, opts) }()
	n := &node{name: cfg.Node, address: cfg.Cluster.Address, client: apiclient.NewClient("unix://" + cfg.API.Socket), socket: cfg.API.Socket}
	n.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("%s ended with %v", cfg.Node, err)
		}
	})
	t.Cleanup(n.stop)
	return n
}

// settled returns an error unless n has the table, reaches that many voters, and the leader has become active.
func (n *node) settled(ctx context.Context, voters int) error {
	if _, err := n.client.Table(ctx, false); err != nil {
		return err
	}
	members, err := n.client.Members(ctx)
	if err != nil || len(members) != voters || slices.ContainsFunc(members, func(m api.Member) bool { return !m.Voter || !m.Reachable }) {
		return fmt.Errorf("members %+v, %v", members, err)
	}
	events, err := n.client.Events(ctx, api.EventQuery{})
	leader := slices.IndexFunc(members, func(m api.Member) bool { return m.Leader })
	if err != nil || leader < 0 || !slices.ContainsFunc(events.Events, func(e api.Event) bool { return e.Kind == "active" && e.Node == members[leader].Name }) {
		return fmt.Errorf("members %+v, events %+v, %v", members, events.Events, err)
	}
	return nil
}

func await(t testing.TB, what string, check func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for {
		err := check(ctx)
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("timed out waiting for %s: %v", what, err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// fullStatus returns a status with a leader and the reports of all members. An agent waits only a second for those.
func (n *node) fullStatus(t *testing.T) (status api.Status) {
	t.Helper()
	await(t, "all reports", func(ctx context.Context) (err error) {
		status, err = n.client.Status(ctx)
		if err == nil && (status.Leader == "" || slices.ContainsFunc(status.Nodes, func(s api.NodeStatus) bool { return s.State == api.StateUnreachable })) {
			err = fmt.Errorf("%+v", status)
		}
		return err
	})
	return status
}

var web = ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))

func add(key ipvs.ServiceKey, scheduler string) api.Write {
	service := &ipvs.Service{Key: key, Scheduler: scheduler, NoVIP: ipvs.Negated(key.FWMark == 0)}
	return api.Write{ID: api.NewID(), Changes: []ipvs.Change{{Op: ipvs.AddService, Key: key, Service: service}}}
}

func holds(t *testing.T, n *node, key ipvs.ServiceKey) bool {
	t.Helper()
	table, err := n.kernel.Table(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return table.Service(key) != nil
}

func TestWriteIsInEveryKernel(t *testing.T) {
	t.Parallel()
	nodes := start(t, memkernel.New(), memkernel.New(), memkernel.New())
	for i, n := range nodes {
		key := ipvs.ServiceMarked(ipvs.IPv4, uint32(i+1))
		w := add(key, "rr")
		result, err := n.client.Write(t.Context(), w)
		if err != nil || len(result.Pending) > 0 {
			t.Fatalf("write through %s: %+v, %v", n.name, result, err)
		}
		for _, other := range nodes {
			if !holds(t, other, key) {
				t.Errorf("%s does not hold the write through %s when that returns", other.name, n.name)
			}
			view, err := other.client.Table(t.Context(), false)
			if err != nil || view.Revision != result.Revision || view.Table.Service(key) == nil {
				t.Errorf("%s reads revision %d, %v; want %d", other.name, view.Revision, err, result.Revision)
			}
		}
		again, err := nodes[(i+1)%3].client.Write(t.Context(), w)
		if err != nil || !again.Repeated || again.Revision != result.Revision {
			t.Errorf("a repeated write: %+v, %v; want the first answer, revision %d", again, err, result.Revision)
		}
	}
}

// TestOneNodeLacksAScheduler checks that all nodes serve the service, and that both the result of the write and the status
// name the node and the object.
func TestOneNodeLacksAScheduler(t *testing.T) {
	t.Parallel()
	without := memkernel.WithoutScheduler
	nodes := start(t, memkernel.New(without("twos")), memkernel.New(without("twos")), memkernel.New(without("twos"), without("mh")))
	if _, err := nodes[0].client.Write(t.Context(), add(web, "twos")); err == nil || !strings.Contains(err.Error(), "no director has the scheduler twos") {
		t.Fatalf("a scheduler that all lack: %v", err)
	}

	result, err := nodes[0].client.Write(t.Context(), add(web, "mh"))
	if err != nil {
		t.Fatal(err)
	}
	warns := func(w api.Warning) bool { return strings.HasPrefix(w.Message, "on d3, "+web.String()) }
	if len(result.Pending) > 0 || !slices.ContainsFunc(result.Warnings, warns) {
		t.Fatalf("%+v, want a warning about d3 and %s", result, web)
	}
	for _, n := range nodes {
		if !holds(t, n, web) {
			t.Errorf("%s does not hold the service", n.name)
		}
	}
	for _, n := range nodes[1].fullStatus(t).Nodes {
		if n.Name != "d3" {
			if len(n.Errors) > 0 {
				t.Errorf("%s has errors: %+v", n.Name, n.Errors)
			}
			continue
		}
		if len(n.Errors) != 1 || n.Errors[0].Object != web.String() || !strings.Contains(n.Errors[0].Message, "mh") {
			t.Errorf("d3's errors: %+v, want one about %s and mh", n.Errors, web)
		}
	}
}

func TestRefusalsDoNotReachTheLog(t *testing.T) {
	t.Parallel()
	nodes := start(t, memkernel.New())
	n := nodes[0]
	if _, err := n.client.Write(t.Context(), add(web, "rr")); err != nil {
		t.Fatal(err)
	}
	before, err := n.client.Table(t.Context(), false)
	if err != nil {
		t.Fatal(err)
	}
	old := uint64(1)
	bad := add(ipvs.ServiceMarked(ipvs.IPv4, 1), "rr")
	bad.IfRevision = &old
	for name, tt := range map[string]struct {
		write api.Write
		kind  api.Kind
	}{
		"unknown scheduler": {add(ipvs.ServiceMarked(ipvs.IPv4, 1), "quick"), api.Invalid},
		"exists":            {add(web, "rr"), api.Exists},
		"missing":           {api.Write{Changes: []ipvs.Change{{Op: ipvs.DeleteService, Key: ipvs.ServiceMarked(ipvs.IPv4, 1)}}}, api.NotFound},
		"old revision":      {bad, api.Conflict},
		"nothing":           {api.Write{}, api.Malformed},
	} {
		_, err := n.client.Write(t.Context(), tt.write)
		var p *api.Problem
		if !errors.As(err, &p) || p.Kind != tt.kind {
			t.Errorf("%s: %v (%s), want %s", name, err, api.KindOf(err), tt.kind)
		}
	}
	// The next revision shows whether any refused write reached the log.
	result, err := n.client.Write(t.Context(), add(ipvs.ServiceMarked(ipvs.IPv4, 2), "rr"))
	if err != nil || result.Revision != before.Revision+1 {
		t.Errorf("revision %d after %d, %v: a refused write is in the log", result.Revision, before.Revision, err)
	}
}

func TestWitnessGivesLeadershipAway(t *testing.T) {
	t.Parallel()
	nodes := start(t, memkernel.New(), memkernel.New(), nil)
	await(t, "a director to lead", func(ctx context.Context) error {
		status, err := nodes[2].client.Status(ctx)
		if err == nil && (status.Leader == "" || status.Leader == "d3") {
			err = fmt.Errorf("%q leads", status.Leader)
		}
		return err
	})
	result, err := nodes[2].client.Write(t.Context(), add(web, "rr"))
	if err != nil || len(result.Pending) > 0 {
		t.Fatalf("write through the witness: %+v, %v", result, err)
	}
	for _, n := range nodes[:2] {
		if !holds(t, n, web) {
			t.Errorf("%s does not hold the write", n.name)
		}
	}
	if err := nodes[2].client.Reconcile(t.Context()); err != nil {
		t.Errorf("reconcile through the witness: %v", err)
	}
}

// TestDrain drains the active director, and then the other one too.
func TestDrain(t *testing.T) {
	t.Parallel()
	nodes := start(t, memkernel.New(), memkernel.New(), nil)
	byName := map[string]*node{}
	for _, n := range nodes {
		byName[n.name] = n
	}
	yes, no, high := true, false, 90
	for name, kind := range map[string]api.Kind{"d9": api.NotFound, "d3": api.Refused} {
		if _, err := nodes[0].client.Configure(t.Context(), name, api.MemberSettings{Drained: &yes}); api.KindOf(err) != kind {
			t.Errorf("drain %s: %v, want %s", name, err, kind)
		}
	}
	tooHigh := 101
	if _, err := nodes[0].client.Configure(t.Context(), "d1", api.MemberSettings{Preference: &tooHigh}); api.KindOf(err) != api.Invalid {
		t.Errorf("preference 101: %v", err)
	}
	active := func() (active *node, standby *node) {
		await(t, "an active director", func(ctx context.Context) error {
			status, err := nodes[0].client.Status(ctx)
			active, standby = nil, nil
			for _, n := range status.Nodes {
				switch n.State {
				case api.StateActive:
					active = byName[n.Name]
				case api.StateStandby:
					standby = byName[n.Name]
				}
			}
			if err == nil && (active == nil || standby == nil || status.Leader != active.name) {
				err = fmt.Errorf("%+v", status)
			}
			return err
		})
		return active, standby
	}
	first, second := active()
	if configured, err := second.client.Configure(t.Context(), first.name, api.MemberSettings{Drained: &yes, Preference: &high}); err != nil || configured.StillActive != "" || !configured.Changed {
		t.Fatalf("drain the active one: %+v, %v", configured, err)
	}
	if now, _ := active(); now != second {
		t.Fatalf("%s is active after %s was drained", now.name, first.name)
	}
	// The settings survive a new table.
	if _, err := first.client.Write(t.Context(), api.Write{ID: api.NewID(), Replace: &ipvs.Document{Services: []ipvs.Service{}}}); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes[2].fullStatus(t).Nodes {
		if n.Name == first.name && (n.Eligible || !n.Drained || n.Preference != high || !strings.Contains(fmt.Sprint(n.Obstacles), "drained by the operator")) {
			t.Errorf("status of the drained one: %+v", n)
		}
	}
	if err := second.client.Transfer(t.Context(), first.name); api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "drained by the operator") {
		t.Errorf("transfer to the drained one: %v", err)
	}
	// With both directors drained, the active one stays active.
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	configured, err := first.client.Configure(ctx, second.name, api.MemberSettings{Drained: &yes})
	if err != nil || !strings.Contains(configured.StillActive, first.name+": drained by the operator") {
		t.Errorf("drain the last: %+v, %v", configured, err)
	}
	if _, err := first.client.Configure(t.Context(), first.name, api.MemberSettings{Drained: &no}); err != nil {
		t.Fatal(err)
	}
	await(t, "the move to the one that is fit again", func(context.Context) error {
		if now, _ := active(); now != first {
			return fmt.Errorf("%s is active", now.name)
		}
		return nil
	})
	for _, changed := range []bool{true, false} {
		if configured, err := first.client.Configure(t.Context(), second.name, api.MemberSettings{Drained: &no}); err != nil || configured.Changed != changed {
			t.Fatalf("undrain: %+v, %v", configured, err)
		}
	}
	if now, _ := active(); now != first {
		t.Errorf("%s is active after it was undrained", now.name)
	}
}

// TestStopLeavesTheKernelAlone checks that the table and the master daemon survive the agent.
// A backup daemon may run too, because the director has given up its role.
func TestStopLeavesTheKernelAlone(t *testing.T) {
	t.Parallel()
	nodes := start(t, memkernel.New())
	n := nodes[0]
	if _, err := n.client.Write(t.Context(), add(web, "rr")); err != nil {
		t.Fatal(err)
	}
	await(t, "the master daemon", func(ctx context.Context) error {
		daemons, err := n.kernel.Daemons(ctx)
		if err == nil && len(daemons) != 1 {
			err = fmt.Errorf("daemons %v", daemons)
		}
		return err
	})
	n.stop()
	daemons, err := n.kernel.Daemons(t.Context())
	if !holds(t, n, web) || err != nil || len(daemons) == 0 || daemons[0].State != ipvs.Master {
		t.Errorf("after the stop: table held %t, daemons %v, %v", holds(t, n, web), daemons, err)
	}
}
