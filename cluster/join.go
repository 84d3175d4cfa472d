package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// A joinRequest asks the leader to add a node, or to update its address. The answer also
// tells a former member that it was removed.
type joinRequest struct {
	entry
	Member bool `json:"member"` // the node has been a member before
}

// A joinAnswer is the leader's answer to a joinRequest.
type joinAnswer struct {
	Waiting string `json:"waiting,omitempty"` // why the node is not a member yet; "" when it is
}

// A joiner makes this node a member of a cluster, and detects when it has been removed.
type joiner struct {
	*base
	bootstrap *bootstrap
	members   *membership

	reason atomic.Pointer[string] // see waiting
	asking atomic.Pointer[string] // id of the cluster that this node is asking to join; nil: none
	forced atomic.Bool            // ask the leader in the next round, even if this node is settled
	// found says that a peer had a cluster in the last round.
	found atomic.Bool
}

// founding returns State.Founding for this node's record.
func (j *joiner) founding(rec record) bool {
	takesPart := j.cfg.Expect > 0 && j.abstention(rec) == ""
	return rec.ClusterID == "" && takesPart && (rec.BootstrapVote != nil || !j.found.Load())
}

// startOthers is appended to a reason for waiting when starting more nodes would help.
func (c Config) startOthers() string {
	ports := fmt.Sprint("port ", c.Port)
	if c.GossipPort != 0 {
		ports = fmt.Sprintf("ports %d and %d", c.Port, c.GossipPort)
	}
	return "; start the other nodes, and open " + ports + ", TCP and UDP, in all firewalls; if that does not help, run: ipvs-ha doctor"
}

// waiting returns why this node is not a member, or "" when it is.
func (j *joiner) waiting() string { return *j.reason.Load() }

func (j *joiner) setWaiting(reason string) { j.reason.Store(&reason) }

// settled reports whether this node is a member at its current address and knows a leader.
func (j *joiner) settled() bool {
	s, ok := j.raft.server(j.id)
	return ok && string(s.Address) == j.cfg.advertised() && j.raft.leader().ID != ""
}

// step takes one step towards membership and returns why this node is still waiting.
// peers are the hellos of all reachable peers, and refused is why a member
// refuses this node. before is this node's bootstrap vote at the time the peers were
// asked.
func (j *joiner) step(ctx context.Context, before *bootstrapVote, peers []hello, refused string) (waiting string, err error) {
	rec := j.identity.Get()
	clusters := map[string]bool{}
	for _, h := range peers {
		if h.ClusterID != "" {
			clusters[h.ClusterID] = true
		}
	}
	j.found.Store(len(clusters) > 0)
	switch {
	case rec.ClusterID == "" && len(clusters) == 0:
		return j.bootstrap.step(ctx, before, peers)
	case rec.ClusterID == "" && len(clusters) > 1:
		return fmt.Sprintf("%d different clusters named %s are reachable; this node joins none of them", len(clusters), j.cfg.Cluster), nil
	}
	waiting, err = j.join(ctx, rec, peers)
	if s, member := j.raft.server(j.id); member && string(s.Address) == j.cfg.advertised() {
		waiting = ""
		if j.raft.leader().ID == "" {
			waiting = refused
		}
	}
	return waiting, err
}

// join sends a joinRequest to the leader that the peers name. Errors match ErrRemoved or
// ErrCopied when this node must not run again.
func (j *joiner) join(ctx context.Context, rec record, peers []hello) (waiting string, err error) {
	if j.raft.isLeader() {
		return j.members.updateOwnAddress(ctx), nil
	}
	leader := entry{}
	clusterID := rec.ClusterID
	for _, h := range peers {
		if h.ClusterID == "" || rec.ClusterID != "" && h.ClusterID != rec.ClusterID || h.Leader == nil {
			continue
		}
		if leader.ID == "" || h.Leader.ID == h.ID {
			leader, clusterID = *h.Leader, h.ClusterID
		}
	}
	if leader.ID == "" {
		return j.explainLeaderless(rec, peers), nil
	}
	if leader.ID == j.id {
		return "", nil
	}
	j.asking.Store(&clusterID)
	defer j.asking.Store(nil)
	waiting, err = j.ask(ctx, leader)
	switch {
	case errors.Is(err, ErrRemoved):
		_, saveErr := j.identity.Update(func(r *record) error { r.Removed = true; return nil })
		return "", errors.Join(fmt.Errorf("cluster %s: %w; to join again as a new node, run ipvsadm -C and delete the data directory %s", j.cfg.Cluster, ErrRemoved, j.cfg.DataDir), saveErr)
	case errors.Is(err, ErrCopied):
		_, saveErr := j.identity.Update(func(r *record) error { r.Copied = true; return nil })
		return "", errors.Join(fmt.Errorf("cluster %s: %w", j.cfg.Cluster, err), saveErr)
	case err != nil:
		return fmt.Sprintf("cannot join through %s: %v", cmp.Or(leader.Name, leader.Address), err), nil
	}
	if waiting == "" && !rec.Member {
		if _, err := j.identity.Update(func(r *record) error { r.Member = true; return nil }); err != nil {
			return "", err
		}
	}
	return waiting, nil
}

// ask sends a joinRequest to the leader.
func (j *joiner) ask(ctx context.Context, leader entry) (waiting string, err error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	body, err := json.Marshal(joinRequest{entry: j.self, Member: j.wasMember()})
	if err != nil {
		return "", err
	}
	data, err := j.requests.Do(ctx, leader.ID, leader.Address, peer.Request{Method: methodJoin, Body: body})
	if err != nil {
		return "", err
	}
	var answer joinAnswer
	if err := json.Unmarshal(data, &answer); err != nil {
		return "", fmt.Errorf("answer to join: %w", err)
	}
	return answer.Waiting, nil
}

// confirm serves methodConfirmJoin: the leader is about to add this node. From then on this
// node accepts raft's connections from members of that cluster.
func (j *joiner) confirm(clusterID string) error {
	if asking := j.asking.Load(); asking == nil || *asking != clusterID {
		return fmt.Errorf("%w: this node has not asked to join", ErrRefused)
	}
	_, err := j.identity.Update(func(r *record) error {
		if r.ClusterID != "" && r.ClusterID != clusterID {
			return fmt.Errorf("%w: this node belongs to another cluster", ErrRefused)
		}
		r.ClusterID = clusterID
		return nil
	})
	return err
}

// recheck makes this node ask the leader soon whether it is still a member.
func (j *joiner) recheck() {
	j.forced.Store(true)
	j.wakePeers.Send()
}

// markMember sets record.Member once this node is a voter, even if the configuration is not
// committed: the first configuration is never rolled back, and a later one makes a node a
// voter only after a committed configuration has named it.
func (j *joiner) markMember() error {
	if j.identity.Get().Member {
		return nil
	}
	if s, ok := j.raft.server(j.id); !ok || s.Suffrage != raft.Voter {
		return nil
	}
	_, err := j.identity.Update(func(r *record) error { r.Member = true; return nil })
	return err
}
