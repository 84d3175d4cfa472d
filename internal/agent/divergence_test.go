package agent_test

import (
	"context"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// skipEntries gives a stopped node the snapshot of a release that has understood no log entry.
func skipEntries(t *testing.T, dir string) {
	t.Helper()
	store, err := raft.NewFileSnapshotStore(dir, 1, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	list, err := store.List()
	if err != nil || len(list) == 0 {
		t.Fatalf("no snapshot after the level has risen: %v", err)
	}
	meta, machine := list[0], fsm.New(nil)
	machine.Apply(&raft.Log{Index: meta.Index, Data: []byte("unknown")})
	state, err := machine.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	_, transport := raft.NewInmemTransport("")
	sink, err := store.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, transport)
	if err == nil {
		err = state.Persist(sink)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestDivergedPair has no majority, so the difference lasts until an operator repairs it.
func TestDivergedPair(t *testing.T) {
	t.Parallel()
	var cfg configs.Config // of d2
	nodes := startConfigured(t, func(c *configs.Config) { cfg = *c }, memkernel.New(), memkernel.New())
	right, wrong := nodes[0], nodes[1]
	w := add(web, "rr")
	w.Changes[0].Service.Checks = "tcp" // raises the level
	await(t, "the write", func(ctx context.Context) error { _, err := wrong.client.Write(ctx, w); return err })
	wrong.stop()
	skipEntries(t, cfg.DataDir)
	wrong.kernel = memkernel.New()
	ended := make(chan error, 1)
	go func() { ended <- agent.Run(t.Context(), cfg, agent.Options{Kernel: wrong.kernel, Version: "v2"}) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	awaitStatus := func(eligible bool, want ...string) {
		t.Helper()
		await(t, fmt.Sprint("the faults ", want), func(ctx context.Context) error {
			s, err := right.client.Status(ctx)
			if err != nil {
				return err
			}
			var have []string
			for _, f := range s.NeedsAttention() {
				have = append(have, fmt.Sprint(f.Code, f.Nodes))
			}
			noted := slices.ContainsFunc(s.Faults, func(f api.Fault) bool { return f.Code == "versions" })
			if !slices.Equal(have, want) || !s.Nodes[0].Eligible || s.Nodes[1].Eligible != eligible || s.Nodes[1].Version != "v2" || !noted {
				return fmt.Errorf("%+v", s)
			}
			return nil
		})
	}
	awaitStatus(false, "disputed[d1]", "diverged[d2]")
	if _, err := wrong.client.Table(t.Context(), false); api.KindOf(err) != api.Refused {
		t.Errorf("a read of the wrong table: %v", err)
	}
	if err := right.client.RepairMember(t.Context(), "d2", "d1"); err != nil {
		t.Fatal(err)
	}
	awaitStatus(true)
	await(t, "the repaired kernel", func(context.Context) error {
		if !holds(t, wrong, web) {
			return fmt.Errorf("no %s", web)
		}
		return nil
	})
}
