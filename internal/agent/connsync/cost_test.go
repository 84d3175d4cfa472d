package connsync

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
)

// TestStandbyLearnsTheCost: the standby gets the CPU time of the stream that it means, and not the time of waiting.
func TestStandbyLearnsTheCost(t *testing.T) {
	const waiting = 100 * time.Millisecond
	var owner Sync
	standby := Sync{node: nodetest.New(func(_, method string, body []byte) ([]byte, error) {
		return peers.Answer(t.Context(), method, body, owner.StreamCost)
	})}
	ask := standby.askCost(peers.ConnectionStream, peers.TranslationStream)

	if err := owner.costs.measure(peers.ConnectionStream, func() error { time.Sleep(waiting); return nil }); err != nil {
		t.Fatal(err)
	}
	if err := owner.costs.measure(peers.TranslationStream, func() error { return context.Canceled }); !errors.Is(err, context.Canceled) {
		t.Errorf("the error of a stream: %v", err)
	}

	if cost, err := ask(t.Context(), "d2", false); err != nil || cost >= waiting || cost != owner.costs.last[peers.ConnectionStream] {
		t.Errorf("the connections: %v, %v", cost, err)
	}
	if cost, err := ask(t.Context(), "d2", true); err == nil {
		t.Errorf("an incomplete stream has cost %v", cost)
	}
}

// TestListsStayWithinTheBudget adds up all lists of an owner, in units of what one standby may cost it.
func TestListsStayWithinTheBudget(t *testing.T) {
	const outside = `{groups: {a: {vips: [10.9.0.101]}}, services: [{service: "tcp://10.9.0.101:80"}, {service: "tcp://10.9.0.100:80"}]}`
	for _, text := range []string{threeGroups, outside} {
		table := tableOf(t, text)
		for standbys := 1; standbys < 7; standbys++ {
			used := 2 / float64(listsOfGroups(table, standbys)) // for the meshes of all others, and for its own
			if !onlyGroups(table) {
				used += float64(standbys) / float64(listsOfDefault(table))
			}
			if used > float64(standbys)+1e-9 {
				t.Errorf("%s: %d standbys cost as much as %.2f may", text, standbys, used)
			}
		}
	}
}
