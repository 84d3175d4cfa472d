package events

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// mortalPeer is a node whose only peer is d2.
type mortalPeer struct {
	peers.Node
	events        *Log // of d2
	down, removed atomic.Bool
}

func (*mortalPeer) ID() string { return "1" }

func (p *mortalPeer) State() cluster.State {
	if p.removed.Load() {
		return cluster.State{}
	}
	members := []cluster.Member{{ID: "2", Name: "d2", Reachable: true}}
	return cluster.State{Members: members}
}

func (p *mortalPeer) Call(ctx context.Context, id, method string, body []byte) ([]byte, error) {
	if p.down.Load() || id != "2" {
		return nil, errors.New("no answer")
	}
	return peers.Answer(ctx, method, body, NewCollector(nil, p.events).Own)
}

func TestEventsOutliveTheirMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		own, peer := NewLog("d1", nil, log), &mortalPeer{events: NewLog("d2", nil, log)}
		c := NewCollector(peer, own)
		dir := t.TempDir()
		file := c.OpenCopies(dir)
		expect := func(since api.Position, want string) api.Events {
			t.Helper()
			_ = c.Copy(t.Context(), cluster.Member{ID: "2", Name: "d2"}, 0)
			peer.down.Store(true)
			defer peer.down.Store(false)
			answer, err := c.Events(t.Context(), api.EventQuery{Node: "d2", Limit: 10, Since: since})
			got := ""
			for _, e := range answer.Events {
				got += e.Cause
			}
			if err != nil || got != want || len(answer.Silent) != len(peer.State().Members) {
				t.Fatalf("%+v, %v; want %q of a silent node", answer, err, want)
			}
			return answer
		}
		expect(nil, "")
		peer.events.Add(api.Event{Kind: Started, Cause: "a"})
		first := expect(nil, "a").Events[0]
		own.Add(api.Event{Cause: "a move"})
		peer.events.Add(api.Event{Kind: Stopping, Cause: "b"})
		expect(nil, "ab")
		peer.down.Store(true)
		expect(api.Position{"d2": api.EventNumber(first.ID)}, "b")

		peer.removed.Store(true)
		stopped, stop := context.WithCancel(t.Context())
		stop()
		_ = file.Run(stopped)
		time.Sleep(time.Second)
		peer.events, c = NewLog("d2", nil, log), NewCollector(peer, own)
		c.OpenCopies(dir)
		expect(nil, "ab")

		peer.removed.Store(false)
		peer.events.Add(api.Event{Kind: Started, Cause: "c"})
		expect(nil, "abc")
		if answer, _ := c.Events(t.Context(), api.EventQuery{Node: "d2", Limit: 10}); len(answer.Events) != 3 {
			t.Errorf("with a new host of that name: %+v, want the events of both", answer)
		}
	})
}
