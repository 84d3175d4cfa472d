package natrules

import (
	"context"
	"log/slog"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	maxClashes = 1 << 16
	// Within these limits, the pause between two searches keeps them to about 2 % of a CPU.
	clashPause, maxClashPause = 2 * time.Second, time.Minute
)

// WatchClashes tells the rules which connections IPVS mixes up, until ctx ends; see closingChains. It searches only while
// services share a server's port. A search can take seconds, so the converge loop does not make it.
func WatchClashes(ctx context.Context, table func() ipvs.Table, changed func() <-chan struct{}, log *slog.Logger) error {
	var (
		last            ipvs.Table
		sharing, marked = map[*family]bool{}, map[*family]bool{}
		failed          error
	)
	for ctx.Err() == nil {
		next, t := changed(), table()
		if !t.Same(last) {
			if last, sharing = t, map[*family]bool{}; t.UsesSNAT() {
				sharedElements(t, func(e element) {
					for _, f := range families {
						sharing[f] = sharing[f] || e.set.Table == f.table
					}
				})
			}
		}
		if len(sharing) == 0 {
			select {
			case <-ctx.Done():
			case <-next:
			}
			continue
		}
		began := time.Now()
		err := markClashes(ctx, sharing, marked)
		if err != nil && failed == nil && ctx.Err() == nil {
			log.Warn("cannot find the connections that IPVS mixes up; the end of one may shorten the other's timeout", "error", err)
		}
		failed = err
		notify.Sleep(ctx, quiet.UntilBeat(clashPause)+min(50*time.Since(began), maxClashPause-clashPause).Truncate(clashPause))
	}
	return nil
}

// markClashes makes one search for the families in sharing. It keeps in marked which of them have had a clash.
func markClashes(ctx context.Context, sharing, marked map[*family]bool) error {
	found, err := conntrack.Clashes(ctx, maxClashes)
	if err != nil {
		return err
	}
	keys := nft.Contents{}
	for _, f := range families {
		if marked[f] && sharing[f] {
			keys[f.clashes] = nil
		}
	}
	clear(marked)
	for _, c := range found {
		if f := familyOf(ipvs.FamilyOf(c.Client.Addr())); sharing[f] {
			keys[f.clashes], marked[f] = append(keys[f.clashes], []byte(endpoint(c.Client)+endpoint(c.Server))), true
		}
	}
	return refill(keys, 3*maxClashPause)
}
