package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// ReleaseLease tells the other members that the node of cfg, whose process has ended, no longer uses the leader's lease
// or that of any group. Its successors then need not wait for leases that may be stretched. The caller must have made
// sure that the host has stopped serving. ReleaseLease fails if the node is running, and does nothing if it cannot have
// had a lease. Members that miss a message wait until that lease ends.
func ReleaseLease(ctx context.Context, cfg Config) error {
	var rec record
	data, err := os.ReadFile(filepath.Join(cfg.DataDir, datadir.IdentityName))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(data, &rec)
	}
	if err != nil || !mayHaveLed(rec, cfg) && !askedForGroups(rec) {
		return err
	}
	n, err := New(cfg) // its lock keeps the next run from starting meanwhile
	if err != nil {
		return err
	}
	// A copy of the data directory on another host must not speak for the original.
	if !n.copies.displaced() {
		err = n.lease.releaseLast(ctx, n.disk)
	}
	return errors.Join(err, n.Close())
}

// mayHaveLed reports whether the last run may have had the leader's lease. Without stretching, it records no leader.
func mayHaveLed(rec record, cfg Config) bool {
	return rec.Led() || cfg.Profile.Stretch == 0 && rec.Member && !rec.Superseded && !cfg.Witness
}

func askedForGroups(rec record) bool { return rec.GroupNote.Run != 0 && !rec.Superseded }

// releaseLast releases the groups of the last run, and the leader's leases of all terms so far. The record may lack the
// last election, but raft's term does not. A later run has another id and later terms, so a late message spares it.
func (l *leaseRunner) releaseLast(ctx context.Context, d *datadir.Disk) (err error) {
	rec, members := l.identity.Get(), l.book.list()
	defer l.requests.CloseIdle()
	var groups sync.WaitGroup
	defer groups.Wait()
	if askedForGroups(rec) {
		body, _ := (&groupMessage{kind: groupAsk, ask: rec.GroupNote.LastAsk(l.cfg.Now())}).append(nil) // it names no id
		groups.Go(func() { l.tellAll(ctx, members, peer.Request{Method: methodGroupLease, Body: body}) })
	}
	if !mayHaveLed(rec, l.cfg) {
		return nil
	}
	if l.raft.store, err = datadir.OpenStore(d, false); err != nil {
		return err
	}
	term, err := l.raft.store.Term()
	if err != nil {
		return err
	}
	l.tellAll(ctx, members, releaseRequest(lease.Release{Term: term, Sent: l.cfg.Now(), Why: "its agent has ended"}))
	return nil
}

// shutTimeout is how long a stopping node waits for its fences to shut.
const shutTimeout = time.Second

// releaseKept releases the leases that a stopping node could not hand over, each when its fence is shut.
func (l *leaseRunner) releaseKept() {
	if others, _ := l.raft.otherVoters(); len(others) == 0 || l.cfg.Profile.Lease == 0 || l.crash("release") != nil {
		return
	}
	ctx, cancel := context.WithTimeout(l.work, shutTimeout)
	defer cancel()
	var last lease.Status
	l.groups.step(func() {
		l.groups.leases.Close()
		l.machine.Close()
		l.owner.Record(Tenure{Ended: l.now(), Fall: lease.Stopped}) // ends the permit of half of a pair
		last = l.machine.Status()
	})
	if now := l.cfg.Now(); last.PromisedTo == l.id && now < last.PromisedUntil && l.owner.Release(ctx, "") == nil {
		l.sendRelease(lease.Release{Term: last.Term, Sent: now, Why: "its agent has stopped"})
	}
	wanted := func(*lease.Machine) bool { return l.groups.leases.Wants() != 0 }
	for readLease(l, wanted) && notify.Sleep(ctx, transferInterval) {
	}
}
