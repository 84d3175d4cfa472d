package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// ReleaseLease tells the other members that the node of cfg, whose process has ended while it led, no longer uses its
// lease. They then elect a successor without waiting for a lease that may be stretched. The caller must have made
// sure that the host has stopped serving. ReleaseLease fails if the node is running, and does nothing if it did not
// lead. Members that miss the message wait until the lease ends.
func ReleaseLease(ctx context.Context, cfg Config) error {
	var rec record
	data, err := os.ReadFile(filepath.Join(cfg.DataDir, datadir.IdentityName))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(data, &rec)
	}
	if err != nil || !rec.Led() {
		return err
	}
	n, err := New(cfg) // its lock keeps the next run from starting meanwhile
	if err != nil {
		return err
	}
	// A copy of the data directory on another host must not speak for the original.
	if n.identity.Get().Led() && !n.copies.displaced() {
		err = n.lease.releaseLast(ctx, n.disk)
	}
	return errors.Join(err, n.Close())
}

// releaseLast releases the leases of all terms so far. The record may lack the last election, but raft's term does not.
func (l *leaseRunner) releaseLast(ctx context.Context, d *datadir.Disk) (err error) {
	if l.raft.store, err = datadir.OpenStore(d, false); err != nil {
		return err
	}
	term, err := l.raft.store.Term()
	if err != nil {
		return err
	}
	l.sendReleaseTo(ctx, l.book.list(), lease.Release{Term: term, Sent: l.cfg.Now(), Why: "its agent has ended"})
	l.requests.CloseIdle()
	return nil
}
