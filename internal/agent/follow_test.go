package agent_test

import (
	"context"
	"errors"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// TestFollowOtherNodes follows the events of a failover through the third node.
func TestFollowOtherNodes(t *testing.T) {
	t.Parallel()
	nodes := startConfigured(t, defaultTimings, memkernel.New(), memkernel.New(), memkernel.New())
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	client, next := nodes[2].client, ""
	seen, query := map[string]bool{}, api.EventQuery{}
	done := errors.New("done")
	err := client.FollowEvents(ctx, &query, func(e api.Event) error {
		if seen[e.ID] {
			t.Errorf("%+v comes twice", e)
		}
		seen[e.ID] = true
		switch {
		case e.Kind != "active":
			return nil
		case e.Node == next:
			return done
		}
		next = "d1"
		if e.Node == next {
			next = "d2"
		}
		await(t, "transfer to "+next, func(ctx context.Context) error { return client.Transfer(ctx, next) }) // it may not be eligible yet
		return nil
	})
	if !errors.Is(err, done) {
		t.Fatalf("waiting for the event of %s: %v", next, err)
	}
	later, err := client.Events(ctx, api.EventQuery{Since: query.Since})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range later.Events {
		if seen[e.ID] {
			t.Errorf("%+v is not after %s", e, query.Since)
		}
	}
}
