package newvips

import (
	"context"
	"time"
)

// secondScan is the pause before the second scan: keepalived may delete its services just after it has given up the VIP.
const secondScan = time.Second

// restoreServices scans the kernel twice whenever a VIP that has waited starts, until ctx ends. The other program may have
// deleted the services as it stopped, and clients would be refused until the next periodic scan.
func (g *Gate) restoreServices(ctx context.Context) {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.rescan:
			again = time.After(secondScan)
		case <-again:
		}

		if err := g.c.Scan(ctx); err != nil { // the status reports what stays wrong
			g.c.Logger.Debug("the scan after the start of a VIP has failed", "error", err)
		}
	}
}
