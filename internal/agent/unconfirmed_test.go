package agent_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// TestUnconfirmedChangeIsTakenBack stops the leader while a change is awaiting confirmation. The next leader must
// undo the change within a second of its deadline. IPVS_HA_ROUNDS sets the number of rounds.
func TestUnconfirmedChangeIsTakenBack(t *testing.T) {
	t.Parallel()
	rounds := 2
	if text := os.Getenv("IPVS_HA_ROUNDS"); text != "" {
		var err error
		if rounds, err = strconv.Atoi(text); err != nil {
			t.Fatal(err)
		}
	}
	for round := range rounds {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			t.Parallel()
			takeBack(t)
		})
	}
}

// stalls returns a function that reports how long this process has been starved of CPU since the call.
func stalls(t *testing.T) func() time.Duration {
	const interval = 10 * time.Millisecond
	var sum atomic.Int64
	ctx, cancel := context.WithCancel(t.Context())
	var counting sync.WaitGroup
	counting.Go(func() {
		for last := time.Now(); ctx.Err() == nil; {
			select {
			case <-ctx.Done():
			case <-time.After(interval):
			}
			now := time.Now()
			sum.Add(int64(now.Sub(last) - interval))
			last = now
		}
	})
	t.Cleanup(func() { cancel(); counting.Wait() })
	return func() time.Duration { return time.Duration(sum.Load()) }
}

func takeBack(t *testing.T) {
	nodes := start(t, memkernel.New(), memkernel.New(), memkernel.New())
	var result api.WriteResult
	write := func(n *node, w api.Write) {
		await(t, "a write", func(ctx context.Context) (err error) {
			result, err = n.client.Write(ctx, w)
			return err
		})
	}
	write(nodes[0], add(web, "rr"))
	other := ipvs.ServiceMarked(ipvs.IPv4, 7)
	w := add(other, "rr")
	w.Confirm = 3
	began := time.Now()
	write(nodes[1], w)
	committed, stalled := time.Now(), stalls(t)
	status, err := nodes[0].client.Status(t.Context())
	if err != nil || !slices.ContainsFunc(status.Faults, func(f api.Fault) bool { return f.Code == "unconfirmed" }) {
		t.Errorf("status does not show the change that waits: %+v, %v", status.Faults, err)
	}
	_, err = nodes[0].client.Write(t.Context(), add(ipvs.ServiceMarked(ipvs.IPv4, 8), "rr"))
	if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "ipvs-ha confirm") {
		t.Errorf("another change: %v", err)
	}
	leader := slices.IndexFunc(nodes, func(n *node) bool { return n.name == status.Leader })
	if leader < 0 {
		t.Fatalf("%q leads", status.Leader)
	}
	nodes[leader].stop()
	next := nodes[(leader+1)%3]
	await(t, "the rollback", func(ctx context.Context) error {
		view, err := next.client.Table(ctx, true)
		if err == nil && view.Revision == result.Revision {
			err = errors.New("the change is still there")
		}
		return err
	})
	if took := time.Since(began); took < 3*time.Second || time.Since(committed)-stalled() > 4*time.Second {
		t.Errorf("taken back after %s, of which this process was stalled for %s; want 3 to 4 s", took, stalled())
	}
	view, err := next.client.Table(t.Context(), false)
	if err != nil || view.Table.Service(other) != nil || view.Table.Service(web) == nil {
		t.Errorf("table %v, %v", view.Table.Document(), err)
	}
	await(t, "the event", func(ctx context.Context) error {
		events, err := next.client.Events(ctx, api.EventQuery{})
		if err == nil && !slices.ContainsFunc(events.Events, func(e api.Event) bool { return e.Kind == "rolled-back" }) {
			err = fmt.Errorf("%+v", events.Events)
		}
		return err
	})
}

func TestRollbackAndConfirm(t *testing.T) {
	t.Parallel()
	n := start(t, memkernel.New())[0]
	var revisions []uint64
	for i := range 3 {
		w := add(ipvs.ServiceMarked(ipvs.IPv4, uint32(i+1)), "rr")
		w.By, w.Message = "ann", fmt.Sprint("service ", i+1)
		result, err := n.client.Write(t.Context(), w)
		if err != nil {
			t.Fatal(err)
		}
		revisions = append(revisions, result.Revision)
	}
	result, err := n.client.Write(t.Context(), api.Write{Rollback: &revisions[0], Message: "too many", Confirm: 0})
	if err != nil || !result.Changed || result.Difference.Deleted != 2 || holds(t, n, ipvs.ServiceMarked(ipvs.IPv4, 3)) {
		t.Fatalf("rollback: %+v, %v", result, err)
	}
	history, err := n.client.History(t.Context())
	if err != nil || len(history) != 5 {
		t.Fatalf("%+v, %v", history, err)
	}
	last := history[4]
	if last.Revision != result.Revision || last.Message != fmt.Sprintf("rollback to revision %d: too many", revisions[0]) || last.Node != "d1" || last.By == "" || time.Since(last.Time) > time.Minute {
		t.Errorf("the rollback in the history: %+v", last)
	}
	change, err := n.client.RevisionChange(t.Context(), result.Revision)
	if err != nil || len(change.Before.Services) != 2 || len(change.After.Services) != 0 {
		t.Errorf("%+v, %v", change, err)
	}
	for _, unknown := range []uint64{history[0].Revision, 77777} {
		if _, err := n.client.RevisionChange(t.Context(), unknown); api.KindOf(err) != api.NotFound {
			t.Errorf("the change of revision %d: %v", unknown, err)
		}
	}
	w := add(web, "rr")
	w.Confirm = 300
	if result, err = n.client.Write(t.Context(), w); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := n.client.Confirm(t.Context(), result.Revision); err != nil {
			t.Error(err)
		}
	}
	if result, err = n.client.Write(t.Context(), add(ipvs.ServiceMarked(ipvs.IPv4, 9), "rr")); err != nil || !result.Changed {
		t.Errorf("a change after the confirmation: %+v, %v", result, err)
	}
}
