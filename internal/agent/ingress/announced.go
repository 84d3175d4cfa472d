package ingress

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// maxAnnounceWait is a little longer than the limit on ARP frames can delay a few VIPs.
const maxAnnounceWait = 1500 * time.Millisecond

// ProveAnnounced calls prove when this host has announced the VIPs of its slots, but does not wait long. Until then the
// neighbours send to the former owner, which would stop relaying if it became the next one.
func ProveAnnounced(ctx context.Context, p Path, slots slot.Set, prove func() error) error {
	ctx, cancel := context.WithTimeout(ctx, maxAnnounceWait)
	defer cancel()

	for {
		awaitAnnounced(ctx, p, slots)

		// The VIPs may arrive only during the proof, which would be stale after a wait for them.
		if err := prove(); err != nil || ctx.Err() != nil || p.Status().Unannounced&slots == 0 {
			return err
		}
	}
}

func awaitAnnounced(ctx context.Context, p Path, slots slot.Set) {
	for changed := p.Changed(); p.Status().Unannounced&slots != 0; changed = p.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
