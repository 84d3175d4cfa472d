package peers_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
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

func TestCall(t *testing.T) {
	node := nodetest.New(func(_, method string, body []byte) ([]byte, error) {
		if method != peers.Status {
			return nil, errors.New(peers.Unknown(method).Error()) // as it arrives
		}
		return fmt.Appendf(nil, `[%q, "and"]`, body), nil
	})
	for request, want := range map[any]string{nil: "", 7: "7"} {
		if got, err := peers.Call[[]string](t.Context(), node, "d2", peers.Status, request); err != nil || got[0] != want {
			t.Errorf("%v: %q, %v; want the body %q", request, got, err, want)
		}
	}
	if got, err := peers.Call[[]int](t.Context(), node, "d2", peers.Status, nil); got != nil || err == nil || peers.IsUnknown(err) {
		t.Errorf("an answer of the wrong type: %v, %v", got, err)
	}
	if _, err := peers.Call[any](t.Context(), node, "d2", peers.Status, func() {}); err == nil {
		t.Error("a request without a JSON form is sent")
	}
	if _, err := peers.Call[any](t.Context(), node, "d2", "newer", nil); err == nil || !peers.IsUnknown(err) {
		t.Errorf("an unknown request: %v", err)
	}
}
