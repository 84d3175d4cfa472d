package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// recoveredFrom begins the refusal of a node that has a former cluster id. Other releases compare it, so it must
// never change. The name of the refusing node follows, or the id of another one that has recovered the cluster.
const recoveredFrom = "the cluster was recovered from node"

// A supersededError says that the survivor has recovered this node's cluster, and has all that this node has committed,
// except with a lent vote.
type supersededError struct{ survivor entry }

func (e supersededError) Error() string {
	return fmt.Sprintf("%v: %s has recovered the cluster without it", ErrSuperseded, cmp.Or(e.survivor.Name, e.survivor.Address))
}

func (supersededError) Unwrap() error { return ErrSuperseded }

func superseded(survivor entry) error { return supersededError{survivor} }

// refuseFormer returns the refusal of a caller that has a former id of this node's cluster.
func (b *base) refuseFormer(rec record, from peer.Preface) string {
	remedy := "delete the caller's data directory and start it to join as a new node"
	if from.ID == rec.Peer.ID {
		remedy = "its old peer joins again by itself"
	}
	return fmt.Sprintf(recoveredFrom+" %s alone, as %s; %s", cmp.Or(rec.RecoveredBy[from.ClusterID], b.cfg.Node), rec.ClusterID, remedy)
}

// checkRefusal returns an error if err, with which t has answered, says that this node is superseded. Beacons say
// so too, but need a shared link once the survivor has another peer. A node that was still joining hears none.
func (b *base) checkRefusal(t peer.Target, clusterID string, err error) error {
	rec := b.identity.Get()
	if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), recoveredFrom) || clusterID != rec.ClusterID || rec.Recovering {
		return nil
	}
	others, _ := b.raft.otherVoters()
	if b.cfg.Pair.Wanted && len(b.raft.servers()) == 0 { // its log is still empty
		return superseded(entry{Address: t.Address})
	}
	if len(others) != 1 { // otherwise each entry that it has committed is on that voter's disk
		return nil
	}
	survivor := b.raft.member(others[0])
	byIt := t.ID == survivor.ID || strings.Contains(err.Error(), recoveredFrom+" "+survivor.ID+" ")
	if byIt && (rec.Peer.ID == survivor.ID || b.cfg.Pair.Wanted && !survivor.Witness) {
		return superseded(survivor)
	}
	return nil
}

// inherit takes the cluster's former ids from a member, so that this node too can tell a replaced half that it is one.
func (h *pairHalf) inherit(answers map[string]hello) error {
	rec := h.identity.Get()
	for _, a := range answers {
		if len(rec.Former) > 0 || len(a.Former) == 0 || a.ClusterID != rec.ClusterID {
			continue
		}
		_, err := h.identity.Update(func(r *record) error {
			if len(r.Former) == 0 { // Recover may have run meanwhile
				r.Inherit(a.ID, a.Former, a.RecoveredBy)
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("record the former ids of the cluster: %w", err)
		}
		break
	}
	return nil
}

// otherClusters returns those of others that belong in State.OtherClusters. A superseded peer leaves its old cluster at once, so it does not count.
func (b *base) otherClusters(others []string) []string {
	rec := b.identity.Get()
	if peer, err := netip.ParseAddrPort(rec.Peer.Address); err == nil && len(rec.Former) > len(rec.RecoveredBy) {
		return slices.DeleteFunc(others, func(ip string) bool { return ip == peer.Addr().String() })
	}
	return others
}

// markSuperseded makes the next New set the node's files aside, if err, with which it has ended, says so.
func (b *base) markSuperseded(err error) error {
	var by supersededError
	if !errors.As(err, &by) {
		return err
	}
	if b.identity.Get().Loan.Held != 0 {
		err = fmt.Errorf("%w, and lacks the changes that this node has accepted alone", err)
	}
	if _, failed := b.identity.Update(func(r *record) error { r.Superseded, r.Peer = true, by.survivor; return nil }); failed != nil {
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
