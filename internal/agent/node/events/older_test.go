package events

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

type olderMember struct {
	peers.Node
	events []api.Event
}

func (olderMember) State() cluster.State { return cluster.State{} }

func (m olderMember) Call(context.Context, string, string, []byte) ([]byte, error) {
	return json.Marshal(m.events)
}

// An older release names tracked objects with their queries. An operator's link looks the same.
func TestOnlyAReasonKeepsItsQuery(t *testing.T) {
	const reason = "see http://10.9.0.5:8080/ticket?id=7"
	written := []api.Event{{Cause: "http://127.0.0.1:81/alive?key=x fails: refused"}, {Cause: "ann drained d1: " + reason, Reason: reason}}
	added, restored := &Log{log: slog.New(slog.DiscardHandler)}, &Log{}
	added.Add(written[0])
	added.Add(written[1])
	restored.restore(written)
	asked, err := NewCollector(olderMember{events: written}, added).memberEvents(t.Context(), cluster.Member{ID: "d2", Reachable: true}, Request{})
	if err != nil {
		t.Fatal(err)
	}
	for way, got := range map[string][]api.Event{"added": added.last(-1, 2), "restored": restored.last(-1, 2), "of a member": asked} {
		if len(got) != 2 || got[0].Cause != "http://127.0.0.1:81/alive fails: refused" || got[1].Cause != written[1].Cause || got[1].Reason != reason {
			t.Errorf("%s: %+v", way, got)
		}
	}
}
