package peers_test

import (
	"context"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/nodetest"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/peers"
	"github.com/ipvs-ha/ipvs-ha/api"
)

// TestAskActive checks that a question goes to the node that serves, whoever leads.
func TestAskActive(t *testing.T) {
	node := nodetest.New(func(id, method string, body []byte) ([]byte, error) {
		return peers.Answer(t.Context(), method, body, func(_ context.Context, question string) (string, error) {
			return question + " " + id, nil
		})
	})
	var answer string
	for _, leader := range []string{"d3", "d2", ""} {
		node.Elect(leader, "d3")
		if err := peers.AskActive(t.Context(), node, peers.Why, "to", &answer); err != nil || answer != "to d3" {
			t.Errorf("%q leads: %q, %v", leader, answer, err)
		}
	}
	if err := peers.AskActive(t.Context(), node, peers.Why, 7, &answer); err == nil || !strings.HasPrefix(err.Error(), "request why: ") {
		t.Errorf("a question of the wrong type: %v", err)
	}
	node.Elect("d2", "")
	if err := peers.AskActive(t.Context(), node, peers.Why, "to", &answer); api.KindOf(err) != api.NoLeader {
		t.Errorf("nobody serves: %v", err)
	}
}
