package cluster

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/beacon"
)

const (
	// recoveredFrom begins the refusal of a node that has a former cluster id. Other releases compare it,
	// so it must never change.
	recoveredFrom = "the cluster was recovered from node"
	// rivalLeases is for how many leases a rival counts after its last beacon.
	rivalLeases = 10
)

// supersededBy returns an error that matches ErrSuperseded if the node with that id, which has recovered this node's
// cluster, is the other half of its pair. This node has then committed nothing that the other lacks.
func (b *base) supersededBy(id string) error {
	rec := b.identity.Get()
	if other, two := b.otherHalf(); !two || other.ID != id || rec.Peer.ID != id || rec.Recovering {
		return nil
	}
	return fmt.Errorf("%w: %s has recovered the cluster without it", ErrSuperseded, rec.Peer.Name)
}

// checkRefusal returns an error if err, with which the node with that id has answered, says that this node is
// superseded. Beacons say so too, but may no longer come to this address once the survivor has another peer.
func (b *base) checkRefusal(id, clusterID string, err error) error {
	if errors.Is(err, ErrRefused) && strings.Contains(err.Error(), recoveredFrom) && clusterID == b.identity.Get().ClusterID {
		return b.supersededBy(id)
	}
	return nil
}

// checkSuperseded returns an error if the peer has recovered the cluster without this node. It also notices a rival:
// a peer that is a cluster of its own, as this node is. Either may have changes that the other lacks.
func (r *pairRunner) checkSuperseded(now time.Duration, m beacon.Message) error {
	rec := r.identity.Get()
	if m.From != rec.Peer.ID || m.ClusterID == rec.ClusterID {
		return nil
	}
	if m.FormerID == rec.ClusterID {
		if err := r.supersededBy(m.From); err != nil {
			return err
		}
	}
	// A peer that this node has superseded stops as soon as it hears so.
	gives := slices.Contains(rec.Former, m.ClusterID) && !m.HearsPeer
	if others, _ := r.raft.otherVoters(); len(others) == 0 && !gives && r.pair.meetRival(now) {
		r.log.Error("this node and its peer are two clusters; one of them serves until you choose, see ipvs-ha status", "peer", rec.Peer.Name)
		r.cfg.OnChange()
	}
	return nil
}

// meetRival suspends the majority lease, which each rival grants itself. The rules of a pair then choose the owner.
// It reports whether the rival is new.
func (p *pairOwner) meetRival(now time.Duration) (met bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	met, p.rivalUntil = now >= p.rivalUntil, now+rivalLeases*p.length
	if p.majority != 0 {
		p.majority, p.permit = 0, p.machine.Until()
		p.push()
	}
	return met
}

// otherClusters returns those of others that belong in State.OtherClusters. A superseded peer leaves its old cluster at once, so it does not count.
func (b *base) otherClusters(others []string) []string {
	rec := b.identity.Get()
	if peer, err := netip.ParseAddrPort(rec.Peer.Address); err == nil && len(rec.Former) > 0 {
		return slices.DeleteFunc(others, func(ip string) bool { return ip == peer.Addr().String() })
	}
	return others
}

// markSuperseded makes the next New set the node's files aside, if err, with which it has ended, says so.
func (b *base) markSuperseded(err error) error {
	if !errors.Is(err, ErrSuperseded) {
		return err
	}
	if _, failed := b.identity.Update(func(r *record) error { r.Superseded = true; return nil }); failed != nil {
		return fmt.Errorf("%v, but cannot record that: %w", err, failed)
	}
	return err
}

// rejoining returns c for a node that was superseded by the node at that address, and has not joined since. Whatever
// its configuration says, it asks there, and does not bootstrap a cluster alone.
func (c Config) rejoining(survivor string) Config {
	if c.Join = append(slices.Clip(c.Join), survivor); c.Expect == 1 {
		c.Expect = 0
	}
	return c
}
