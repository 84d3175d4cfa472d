package agent_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// stage is a fake host that records each step of taking and leaving a role.
type stage struct {
	*memkernel.Kernel
	jammed bool // the fence shuts only when unjam is called

	mu      sync.Mutex
	steps   []string
	wished  bool // the agent wants this host to own the VIPs
	owner   bool
	soon    bool // the agent has called Prepare
	changed chan struct{}
}

func newStage() *stage { return &stage{Kernel: memkernel.New(), changed: make(chan struct{})} }

// await waits until there are as many steps as in want, compares them with want, and clears
// the record.
func (s *stage) await(t *testing.T, want ...string) {
	t.Helper()
	await(t, fmt.Sprint(want), func(context.Context) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.steps) < len(want) {
			return fmt.Errorf("steps %v", s.steps)
		}
		return nil
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if diff := cmp.Diff(want, s.steps[:min(len(s.steps), len(want))]); diff != "" {
		t.Errorf("steps (-want +got):\n%s", diff)
	}
	s.steps = nil
}

func (s *stage) note(step string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.steps = append(s.steps, step)
}

func (s *stage) StartDaemon(ctx context.Context, d ipvs.Daemon) error {
	s.note("start " + d.State.String())
	return s.Kernel.StartDaemon(ctx, d)
}

func (s *stage) StopDaemon(ctx context.Context, state ipvs.DaemonState) error {
	s.note("stop " + state.String())
	return s.Kernel.StopDaemon(ctx, state)
}

func (s *stage) Run(ctx context.Context) error { <-ctx.Done(); return nil }

func (s *stage) Set(_ []vip.Address, until time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if wishes := until > 0; wishes != s.wished {
		s.wished = wishes
		if wishes {
			s.owner = true
			step := "own"
			if s.soon {
				step = "own what is prepared"
			}
			s.steps = append(s.steps, step)
		} else {
			s.steps = append(s.steps, "yield")
			s.owner = s.jammed
		}
		s.notify()
	}
}

func (s *stage) SetRealServer(vip.RealServer) {}

func (s *stage) Prepare(time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.soon = true
	s.notify()
}

// forget clears the record.
func (s *stage) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.steps, s.soon = nil, false
}

func (s *stage) jam() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.jammed = true
}

func (s *stage) unjam() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owner, s.jammed = false, false
	s.steps = append(s.steps, "shut")
	s.notify()
}

func (s *stage) notify() {
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *stage) Status() vip.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return vip.Status{Owner: s.owner, Prepared: s.soon, Fence: vip.FenceShut}
}

func (s *stage) Uplinks() []vip.Uplink { return nil }

func (s *stage) Relay(context.Context, []vip.Uplink) error { return errors.ErrUnsupported }

func (s *stage) Receive(context.Context, []vip.Uplink) ([]vip.Uplink, error) {
	return nil, errors.ErrUnsupported
}

func (s *stage) Resigned() <-chan struct{} { return s.Changed() }

func (s *stage) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// play starts directors d1, d2, ... on stages.
func play(t *testing.T, stages ...*stage) []*node {
	t.Helper()
	var nodes []*node
	for i, cfg := range configure(t, len(stages)) {
		nodes = append(nodes, run(t, cfg, agent.Options{Kernel: stages[i], VIPs: stages[i]}))
	}
	return nodes
}

// TestVIPsThenDaemons checks that a director starts its backup daemon only after it has
// stopped accepting packets for the VIPs.
func TestVIPsThenDaemons(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	t.Parallel()
	stages := []*stage{newStage(), newStage()}
	nodes := play(t, stages...)
	leader := func() (at int) {
		await(t, "leader", func(ctx context.Context) error {
			status, err := nodes[0].client.Status(ctx)
			if err != nil {
				return err
			}
			at = slices.IndexFunc(nodes, func(n *node) bool { return n.name == status.Leader })
			if at < 0 || !stages[at].Status().Owner {
				return fmt.Errorf("leader %q", status.Leader)
			}
			return nil
		})
		return at
	}
	await(t, "two voters", func(ctx context.Context) error {
		members, err := nodes[0].client.Members(ctx)
		if err != nil || len(members) != 2 || !members[0].Voter || !members[1].Voter {
			return fmt.Errorf("members %+v, error %v", members, err)
		}
		status, err := nodes[0].client.Status(ctx)
		if err != nil {
			return err
		}
		for i, n := range nodes { // the leader may change until all have caught up
			want := ipvs.Backup
			if n.name == status.Leader {
				want = ipvs.Master
			}
			daemons, err := stages[i].Daemons(ctx)
			if err != nil || len(daemons) != 1 || daemons[0].State != want {
				return fmt.Errorf("daemons of %s: %v, error %v", n.name, daemons, err)
			}
			if !status.Nodes[i].Eligible { // otherwise the transfer is refused
				return fmt.Errorf("%+v", status.Nodes[i])
			}
		}
		return nil
	})
	former := leader()
	next := 1 - former
	for _, s := range stages {
		s.forget()
	}
	if err := nodes[former].client.Transfer(t.Context(), nodes[next].name); err != nil {
		t.Fatal(err)
	}
	stages[next].await(t, "start master", "own what is prepared", "stop backup")
	stages[former].await(t, "yield", "start backup", "stop master")

	stages[next].jam()
	nodes[former].stop() // without it there is no majority
	stages[next].await(t, "yield")
	await(t, "no leader", func(ctx context.Context) error {
		if status, err := nodes[next].client.Status(ctx); err != nil || status.Leader != "" {
			return fmt.Errorf("leader %q, error %v", status.Leader, err)
		}
		return nil
	})
	stages[next].unjam()
	stages[next].await(t, "shut", "start backup")
}
