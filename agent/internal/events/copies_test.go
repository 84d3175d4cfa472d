package events

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/peers"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
)

// mortalPeer is a node whose only peer is d2.
type mortalPeer struct {
	peers.Node
	events        *Log // of d2
	down, removed atomic.Bool
	lost          *cluster.Member // a third member
}

func (*mortalPeer) ID() string { return "1" }

func (p *mortalPeer) State() cluster.State {
	if p.removed.Load() {
		return cluster.State{}
	}
	members := []cluster.Member{{ID: "2", Name: "d2", Reachable: true}}
	if p.lost != nil {
		members = append(members, *p.lost)
	}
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
		c.Groups = func() []string { return nil }
		go func() { _ = c.Run(t.Context()) }()
		expect := func(after time.Duration, since api.Position, want string) api.Events {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			peer.down.Store(true)
			defer peer.down.Store(false)
			answer, err := c.Events(t.Context(), api.EventQuery{Node: "d2", Limit: 10, Since: since})
			got := ""
			for _, e := range answer.Events {
				got += e.Cause
			}
			if err != nil || got != want || len(answer.Silent) != 1 {
				t.Fatalf("%+v, %v; want %q of a silent node", answer, err, want)
			}
			return answer
		}
		expect(0, nil, "")
		peer.events.Add(api.Event{Cause: "a"})
		first := expect(copyInterval, nil, "a").Events[0]
		own.Add(api.Event{Cause: "a move"})
		peer.events.Add(api.Event{Cause: "b"})
		expect(copyDelay, nil, "ab")
		peer.down.Store(true)
		expect(time.Hour, api.Position{"d2": api.EventNumber(first.ID)}, "b")

		peer.removed.Store(true)
		time.Sleep(2 * copyInterval)
		if _, kept := c.copies.Load("2"); kept {
			t.Error("the events of a former member stay in memory")
		}
	})
}
