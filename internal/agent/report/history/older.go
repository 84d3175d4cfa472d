package history

import (
	"context"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// fetchOlder is fetch for a member whose release keeps no record. Its events stand in for its spans, but they expire, so
// this node also records since when the member says that it has served.
func (k *Keeper) fetchOlder(ctx context.Context, m cluster.Member) error {
	if err := k.Collector.Copy(ctx, m, 0); err != nil || m.Witness {
		return err
	}
	// Without an answer, the events still stand, and the next exchange asks again.
	status, _ := peers.Call[api.NodeStatus](ctx, k.Node, m.ID, peers.Status, nil)
	k.store.edit(func(b *book) {
		b.report(m.Name, api.DefaultGroup, status.Serving)
		for _, g := range status.Groups {
			if g.Share != nil {
				b.report(m.Name, g.Name, g.Share.Serving)
			}
		}
	})
	return nil
}

// report begins or prolongs the span for a tenure of another node. serving is nil if it has none.
func (b *book) report(node, group string, serving *api.Serving) {
	if serving == nil {
		return
	}
	start := b.present.Add(-time.Duration(serving.Seconds) * time.Second)
	for _, e := range b.entries {
		own := e.Kind == spans.Reported && strings.HasPrefix(e.ID, b.run)
		if own && e.Other == node && e.Group == group && start.Sub(e.Start).Abs() <= spans.Accuracy {
			b.prove(e, b.present)
			return
		}
	}
	b.add(spans.Span{Kind: spans.Reported, Other: node, Group: group, Start: start, End: b.present, Ending: spans.Closed, Causes: []string{serving.Cause}})
}
