package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// The values of bootstrap.seen.
const (
	seenUnknown int32 = iota // no round of hellos has ended
	seenNone                 // no reachable peer has a cluster
	seenSome                 // a reachable peer has a cluster
)

// A bootstrap forms a new cluster out of nodes that have none. See bootstrapVote for why this happens only once.
type bootstrap struct {
	*base
	seen atomic.Int32 // whether a peer has a cluster; written by the peer loop
}

// step takes one step towards a new cluster and returns why this node is still
// waiting. peers are the hellos of all reachable peers, none of which has a cluster. before is
// this node's vote at the time the peers were asked.
//
// The node with the lowest id becomes the coordinator, unless another node already is. Of two
// coordinators, the one with the higher id withdraws. Each step starts from the record on disk
// and fresh hellos, so a crash between two steps only costs time.
func (b *bootstrap) step(ctx context.Context, before *bootstrapVote, peers []hello) (waiting string, err error) {
	rec := b.identity.Get()
	if rec.BootstrapVote != nil && rec.BootstrapVote.Coordinator != b.id {
		if before == nil || *before != *rec.BootstrapVote {
			// The coordinator may have sent its hello before this node voted. In that case, a
			// hello without the proposal does not prove a withdrawal.
			return "waiting to bootstrap: this node has voted for node " + rec.BootstrapVote.Coordinator, nil
		}
		if waiting := b.awaitCoordinator(*rec.BootstrapVote, peers); waiting != "" {
			return waiting, nil
		}
		rec = b.identity.Get()
	}
	if abstention := b.abstention(rec); b.cfg.Expect == 0 || abstention != "" {
		if rec.BootstrapVote != nil { // this node was a coordinator under an earlier configuration
			if err := b.withdrawVote(*rec.BootstrapVote); err != nil {
				return "", err
			}
		}
		if abstention != "" {
			return "no cluster answers at the join addresses, and this node forms no new one: " + abstention, nil
		}
		return "no cluster answers at the join addresses, and this node does not bootstrap one (expect: 0)" + b.cfg.startOthers(), nil
	}
	others, conflict := b.bootstrapPeers(peers)
	if conflict != "" {
		return conflict, nil
	}
	coordinator := slices.IndexFunc(others, hello.coordinates)
	switch {
	case rec.BootstrapVote != nil: // this node is the coordinator
		if coordinator >= 0 && others[coordinator].ID < b.id {
			return waitingFor(others[coordinator]), b.withdrawVote(*rec.BootstrapVote)
		}
	case coordinator >= 0:
		return waitingFor(others[coordinator]), nil
	}
	if len(others)+1 < b.cfg.Expect {
		if reasons := abstentions(peers); reasons != "" {
			return "waiting to bootstrap: " + reasons, nil
		}
		return fmt.Sprintf("waiting to bootstrap: %d of %d nodes reachable: %s",
			len(others)+1, b.cfg.Expect, strings.Join(append(names(others), b.cfg.Node), ", ")) + b.cfg.startOthers(), nil
	}
	if rec.BootstrapVote == nil {
		if len(others) > 0 && others[0].ID < b.id {
			return waitingFor(others[0]), nil
		}
		if rec, err = b.coordinate(); err != nil {
			return "", err
		}
		if rec.BootstrapVote.Coordinator != b.id {
			return "waiting for another node to bootstrap the cluster", nil
		}
	}
	return b.collectVotes(ctx, *rec.BootstrapVote, others)
}

func waitingFor(coordinator hello) string {
	return "waiting for " + coordinator.Name + " to bootstrap the cluster"
}

// awaitCoordinator returns the reason to wait for v's coordinator. If the coordinator has
// withdrawn its proposal, awaitCoordinator withdraws the vote and returns "".
func (b *bootstrap) awaitCoordinator(v bootstrapVote, peers []hello) string {
	i := slices.IndexFunc(peers, func(h hello) bool { return h.ID == v.Coordinator })
	if i < 0 {
		return fmt.Sprintf("waiting to bootstrap: this node has voted for node %s at %s, which does not answer; "+
			"if that node is lost for good and no cluster exists, delete this node's data directory", v.Coordinator, v.Address)
	}
	if !withdrawn(v, peers[i]) {
		return waitingFor(peers[i])
	}
	if err := b.withdrawVote(v); err != nil {
		return err.Error()
	}
	return ""
}

// withdrawVote deletes the vote v from the record, unless the record already names a cluster.
func (b *bootstrap) withdrawVote(v bootstrapVote) error {
	_, err := b.identity.Update(func(r *record) error {
		if r.ClusterID == "" && r.BootstrapVote != nil && r.BootstrapVote.ClusterID == v.ClusterID {
			r.BootstrapVote = nil
		}
		return nil
	})
	return err
}

// bootstrapPeers returns the peers that take part in bootstrap, sorted by id. If a peer
// expects a different number of voters, it returns this conflict instead.
func (b *bootstrap) bootstrapPeers(peers []hello) (others []hello, conflict string) {
	for _, h := range peers {
		switch {
		case h.Expect == 0:
		case h.Expect != b.cfg.Expect:
			return nil, fmt.Sprintf("cannot bootstrap: %s has expect: %d, this node %d; make them equal", h.Name, h.Expect, b.cfg.Expect)
		default:
			others = append(others, h)
		}
	}
	slices.SortFunc(others, func(a, b hello) int { return strings.Compare(a.ID, b.ID) })
	return others, ""
}

// coordinate makes this node a coordinator, unless it has already voted for another node.
func (b *bootstrap) coordinate() (record, error) {
	rec, err := b.identity.Update(func(r *record) error {
		if r.BootstrapVote == nil {
			r.BootstrapVote = &bootstrapVote{Coordinator: b.id, Address: b.cfg.advertised(), ClusterID: datadir.RandomID()}
		}
		return nil
	})
	if err != nil {
		return rec, err
	}
	return rec, b.crash("coordinating")
}

// collectVotes asks all other nodes to vote for v, and creates the cluster if Expect nodes
// vote for v in this round.
func (b *bootstrap) collectVotes(ctx context.Context, v bootstrapVote, others []hello) (waiting string, err error) {
	body, err := json.Marshal(bootstrapVoteRequest{bootstrapVote: v, Expect: b.cfg.Expect})
	if err != nil {
		return "", err
	}
	refusals := make([]error, len(others))
	var wg sync.WaitGroup
	for i, h := range others {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, b.requests.timeout)
			defer cancel()
			_, refusals[i] = b.requests.Do(ctx, h.ID, h.Address, peer.Request{Method: methodBootstrapVote, Body: body})
		})
	}
	wg.Wait()
	voted := []entry{b.self}
	var reasons []string
	for i, h := range others {
		if refusals[i] == nil {
			voted = append(voted, h.entry)
		} else {
			reasons = append(reasons, h.Name+": "+refusals[i].Error())
		}
	}
	if len(voted) < b.cfg.Expect {
		return fmt.Sprintf("waiting to bootstrap: %d of %d votes; %s", len(voted), b.cfg.Expect, strings.Join(reasons, "; ")), nil
	}
	servers, err := chooseVoters(voted, b.id, b.cfg.Expect)
	if err != nil {
		return "cannot bootstrap: " + err.Error(), nil
	}
	// This write creates the cluster, unless this node has since withdrawn its proposal.
	rec, err := b.identity.Update(func(r *record) error {
		if r.ClusterID != "" || r.BootstrapVote == nil || *r.BootstrapVote != v {
			return errAgain
		}
		r.ClusterID, r.Servers = v.ClusterID, servers
		return nil
	})
	switch {
	case errors.Is(err, errAgain):
		return "waiting for another node to bootstrap the cluster", nil
	case err != nil:
		return "", err
	}
	if err := b.crash("created"); err != nil {
		return "", err
	}
	b.log.Info("cluster bootstrapped", "cluster", b.cfg.Cluster, "id", rec.ClusterID, "voters", len(servers))
	return "", b.initRaft()
}

// initRaft gives raft the first configuration if this node has created the cluster and raft's
// log is empty.
func (b *bootstrap) initRaft() error {
	rec, r := b.identity.Get(), b.raft.Load()
	if len(rec.Servers) == 0 || r.LastIndex() > 0 {
		return nil
	}
	var configuration raft.Configuration
	for _, s := range rec.Servers {
		configuration.Servers = append(configuration.Servers, raft.Server{
			ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Address),
		})
		b.book.learn(s)
	}
	if err := r.BootstrapCluster(configuration).Error(); err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	return b.crash("bootstrapped")
}

// accept makes this node a member of the cluster that it voted for. Its coordinator has
// created that cluster: raft connects from there. It returns the reason for a refusal, or "".
func (b *bootstrap) accept(clusterID string) string {
	_, err := b.identity.Update(func(r *record) error {
		switch {
		case r.ClusterID == clusterID && clusterID != "":
			return nil
		case r.ClusterID != "" || r.BootstrapVote == nil || r.BootstrapVote.ClusterID != clusterID:
			return fmt.Errorf("this node is not part of cluster %q yet", clusterID)
		}
		// Raft connects only to servers in its configuration, so this node is one of the
		// first voters.
		r.ClusterID, r.Member = clusterID, true
		return nil
	})
	if err != nil {
		return err.Error()
	}
	return ""
}

func names(list []hello) []string {
	var names []string
	for _, h := range list {
		names = append(names, h.Name)
	}
	return names
}
