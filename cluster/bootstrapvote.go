package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
)

// A bootstrapVote is a node's promise to join the cluster that one node, the coordinator,
// is about to bootstrap, and no other. A coordinator proposes a cluster by voting for itself.
//
// The cluster exists as soon as the coordinator has written the cluster id to its own
// record, which requires the votes of Expect nodes, its own included. Two clusters would need
// two such sets of votes. With fewer than 2 x Expect nodes the sets share a node, and a node
// has one vote. A vote is on disk before it is sent.
//
// A node may withdraw its vote only when the proposed cluster can never exist. The
// coordinator itself must say so, from disk, in answer to a question asked after the vote was
// cast: it has no cluster and no longer proposes this one. Cluster ids are random and never
// reused, so a withdrawn proposal stays withdrawn.
type bootstrapVote = datadir.BootstrapVote

// A bootstrapVoteRequest asks a node for its vote.
type bootstrapVoteRequest struct {
	bootstrapVote
	Expect int `json:"expect"`
}

// voteFor sets the vote in r, or returns why r cannot vote for v.
func voteFor(r *record, v bootstrapVote) error {
	switch {
	case r.ClusterID != "":
		return fmt.Errorf("%w: this node has a cluster", ErrRefused)
	case r.BootstrapVote == nil, r.BootstrapVote.ClusterID == v.ClusterID:
	case r.BootstrapVote.Coordinator == r.ID && v.Coordinator < r.ID:
		// This node withdraws its own proposal in favor of a coordinator with a lower id. The nodes that have
		// voted for this node see the withdrawal in its next hello.
	default:
		return fmt.Errorf("%w: this node has voted for node %s at %s", ErrRefused, r.BootstrapVote.Coordinator, r.BootstrapVote.Address)
	}
	r.BootstrapVote = &v
	return nil
}

// withdrawn reports whether the hello h, sent by v's coordinator, says that the proposed
// cluster will never exist.
func withdrawn(v bootstrapVote, h hello) bool {
	return h.ID == v.Coordinator && h.ClusterID != v.ClusterID && (h.Vote == nil || h.Vote.ClusterID != v.ClusterID)
}

// coordinates reports whether the node that sent h is collecting bootstrap votes.
func (h hello) coordinates() bool {
	return h.ClusterID == "" && h.Vote != nil && h.Vote.Coordinator == h.ID
}

// answerVote serves methodBootstrapVote.
func (b *bootstrap) answerVote(body []byte) error {
	var request bootstrapVoteRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return err
	}
	if b.cfg.Expect != request.Expect {
		return fmt.Errorf("%w: this node expects %d nodes, the coordinator %d", ErrRefused, b.cfg.Expect, request.Expect)
	}
	if why := b.abstention(b.identity.Get()); why != "" {
		return fmt.Errorf("%w: %s", ErrRefused, why)
	}
	if b.seen.Load() != seenNone {
		return fmt.Errorf("%w: a peer may already have a cluster", ErrRefused)
	}
	_, err := b.identity.Update(func(r *record) error { return voteFor(r, request.bootstrapVote) })
	if err != nil {
		return err
	}
	return b.crash("voted")
}

// chooseVoters returns the first configuration, which has want voters. The coordinator comes
// first, then directors, then witnesses, each sorted by id. It fails when all chosen nodes are
// witnesses, or when two have the same name or address.
func chooseVoters(nodes []entry, coordinator string, want int) ([]entry, error) {
	rank := func(e entry) int {
		switch {
		case e.ID == coordinator:
			return 0
		case !e.Witness:
			return 1
		}
		return 2
	}
	nodes = slices.SortedFunc(slices.Values(nodes), func(a, b entry) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.ID, b.ID))
	})[:want]
	if !slices.ContainsFunc(nodes, func(e entry) bool { return !e.Witness }) {
		return nil, errors.New("all nodes are witnesses; at least one must be a director")
	}
	for i, a := range nodes {
		for _, b := range nodes[:i] {
			switch {
			case a.Name == b.Name:
				return nil, fmt.Errorf("two nodes are named %s: %s and %s", a.Name, a.Address, b.Address)
			case a.Address == b.Address:
				return nil, fmt.Errorf("%s and %s have the same address, %s", a.Name, b.Name, a.Address)
			}
		}
	}
	return nodes, nil
}
