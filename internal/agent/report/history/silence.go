package history

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// Silence returns for how long this node has not heard a member, at least. A restart of this node does not begin that anew.
func (k *Keeper) Silence(name string) (lasted time.Duration) {
	k.store.edit(func(b *book) {
		var since, alive time.Time
		for _, e := range b.entries {
			switch {
			case e.Kind == spans.Silence && e.Node == b.node && e.Other == name && e.Ending == spans.Open:
				since = spans.Later(since, e.Start)
			case e.Kind == spans.Run && e.Node == name:
				alive = spans.Later(alive, e.End)
			}
		}

		// The others may have heard the member while this node was down, until just before their next copy.
		if !since.IsZero() {
			lasted = max(0, b.present.Sub(spans.Later(since, alive.Add(spans.CopyInterval))))
		}
	})
	return lasted
}
