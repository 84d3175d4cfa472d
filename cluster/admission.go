package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

const (
	maxPending    = 64
	pendingExpiry = 10 * time.Second // since a pending node's last request
	askTimeout    = 500 * time.Millisecond
)

// A pendingNode has asked to join and is not a member yet.
type pendingNode struct {
	entry
	Reason string    `json:"reason"` // why it is not a member
	asked  time.Time // its last request
}

// answerJoin serves methodJoin.
func (m *membership) answerJoin(ctx context.Context, body []byte) ([]byte, error) {
	var request joinRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, err
	}
	return onLeader(ctx, m.base, func(ctx context.Context) ([]byte, error) {
		// The decision needs the newest committed configuration.
		if _, err := m.proposer.readIndex(ctx); err != nil {
			return nil, err
		}
		reason, err := m.admit(ctx, request)
		if err != nil {
			return nil, err
		}
		if reason != "" {
			m.setPending(pendingNode{request.entry, reason, time.Now()})
		} else {
			m.deletePending(request.ID)
		}
		return json.Marshal(joinAnswer{Waiting: reason})
	})
}

// admit adds the node as a non-voter, or returns why the node must wait. Errors
// match ErrRemoved or ErrCopied when the node must not run again.
func (m *membership) admit(ctx context.Context, request joinRequest) (reason string, err error) {
	if m.recovering() {
		return m.cfg.Node + " is recovering the cluster", nil
	}
	if s, ok := m.raft.server(request.ID); ok {
		if string(s.Address) == request.Address {
			if request.Member {
				return "", nil
			}
			// The node records its membership permanently, so first make sure that it is committed.
			return "", m.proposer.commitAll(ctx)
		}
		return m.move(ctx, s, request.entry)
	}
	// A node that was removed soon after it joined may not have recorded its membership.
	if request.Member || slices.Contains(m.removed, request.ID) {
		// The node records its removal permanently, so the removal must be committed.
		if err := m.proposer.commitAll(ctx); err != nil {
			return "", err
		}
		if _, ok := m.raft.server(request.ID); ok {
			return "", errAgain
		}
		return "", fmt.Errorf("node %s (%s): %w", request.ID, request.Name, ErrRemoved)
	}
	if m.excluded.covers(request.entry) {
		return exclusionOf(request.entry), nil
	}
	if level := m.cfg.MinLevel(); request.Level < level {
		return fmt.Sprintf("the release of %s is too old for this cluster: it supports level %d, and the log has commands of level %d; upgrade it", request.Name, request.Level, level), nil
	}
	for _, s := range m.raft.servers() {
		other := m.raft.member(s)
		sameName, sameAddress := other.Name == request.Name, other.Address == request.Address
		switch {
		case sameAddress && (sameName || other.Name == ""): // "": the member was lost before it answered a hello
			return m.replaceEmptied(ctx, s, request.entry)
		case sameAddress:
			return fmt.Sprintf("%s is the address of member %s; if that node is gone for good, run ipvs-ha members remove %s", other.Address, other.Name, other.Name), nil
		case sameName && m.requests.isAlive(ctx, other):
			return fmt.Sprintf("the name %s belongs to the node at %s, which is alive; choose another name", other.Name, other.Address), nil
		case sameName:
			return fmt.Sprintf("the name %s belongs to the member at %s, which does not answer; if that node is gone for good, run ipvs-ha members replace %s", other.Name, other.Address, other.Name), nil
		}
	}
	if reason := m.refuseThird(); reason != "" {
		return reason, nil
	}
	return m.add(ctx, request.entry)
}

// add adds a new node as a non-voter, after the node has confirmed its request.
func (m *membership) add(ctx context.Context, e entry) (reason string, err error) {
	if reason := m.confirm(ctx, e); reason != "" {
		return reason, nil
	}
	if err := m.change(ctx, func(r *raft.Raft) raft.IndexFuture {
		return r.AddNonvoter(raft.ServerID(e.ID), raft.ServerAddress(e.Address), 0, changeTimeout)
	}); err != nil {
		return "", fmt.Errorf("add %s: %w", e.Name, err)
	}
	m.book.learn(e)
	m.log.Info("node joined as non-voter", "node", e.Name, "id", e.ID, "address", e.Address)
	return "", nil
}

// replaceEmptied replaces a member whose data directory was emptied: the node has the
// member's name and address, but a new id.
func (m *membership) replaceEmptied(ctx context.Context, old raft.Server, e entry) (reason string, err error) {
	if reason := m.confirm(ctx, e); reason != "" {
		return reason, nil
	}
	m.log.Warn("a member's data directory was emptied; removing the member's old id",
		"node", e.Name, "address", e.Address, "old", old.ID, "new", e.ID)
	if err := m.removeServer(ctx, old.ID); err != nil {
		return "", fmt.Errorf("replace %s: %w", e.Name, err)
	}
	return m.add(ctx, e)
}

// move updates a member's address. An error matches ErrCopied when the member still answers
// at the old address: two processes are then running with copies of one data directory.
func (m *membership) move(ctx context.Context, s raft.Server, e entry) (reason string, err error) {
	helloCtx, cancel := context.WithTimeout(ctx, m.requests.timeout)
	defer cancel()
	if _, err := m.requests.hello(helloCtx, e.ID, string(s.Address)); hasAnswered(err) {
		m.log.Error("two nodes are running with copies of one data directory; the second node must stop", "node", e.Name, "id", e.ID, "first", s.Address, "second", e.Address)
		return "", fmt.Errorf("%w: node %s is already running at %s, so the node at %s must stop; delete its data directory", ErrCopied, e.ID, s.Address, e.Address)
	}
	if !m.requests.answers(ctx, e) {
		return fmt.Sprintf("the leader cannot reach this node at its new address %s", e.Address), nil
	}
	if err := m.change(ctx, func(r *raft.Raft) raft.IndexFuture {
		if s.Suffrage == raft.Voter {
			return r.AddVoter(s.ID, raft.ServerAddress(e.Address), 0, changeTimeout)
		}
		return r.AddNonvoter(s.ID, raft.ServerAddress(e.Address), 0, changeTimeout)
	}); err != nil {
		return "", fmt.Errorf("move %s: %w", e.Name, err)
	}
	m.book.learn(e)
	m.log.Info("member moved", "node", e.Name, "id", e.ID, "old", s.Address, "new", e.Address)
	return "", nil
}

// confirm asks the node at e.Address to confirm that it is e, has never been a member, and
// wants to join this cluster. It returns the reason for a failure, or "".
func (m *membership) confirm(ctx context.Context, e entry) (reason string) {
	ctx, cancel := context.WithTimeout(ctx, m.requests.timeout)
	defer cancel()
	clusterID := m.identity.Get().ClusterID
	h, err := m.requests.helloTo(ctx, e.ID, e.Address, peer.Request{Method: methodConfirmJoin, Body: []byte(clusterID)})
	switch {
	case err != nil:
		return fmt.Sprintf("the leader cannot reach this node at %s: %v", e.Address, err)
	case h.Name != e.Name || h.Member || h.ClusterID != clusterID:
		return fmt.Sprintf("another node answers at %s", e.Address)
	}
	return ""
}

// setPending adds or updates a pending node. Once maxPending nodes are pending, new ones are ignored.
func (m *membership) setPending(p pendingNode) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.pending, func(_ string, p pendingNode) bool { return time.Since(p.asked) > pendingExpiry })
	if _, known := m.pending[p.ID]; !known {
		m.log.Warn("a node is waiting to join", "node", p.Name, "id", p.ID, "address", p.Address, "reason", p.Reason)
		if len(m.pending) >= maxPending {
			return
		}
	}
	m.pending[p.ID] = p
}

func (m *membership) deletePending(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.pending, id)
}

// listPending returns the pending nodes, sorted by name. Only the leader has any.
func (m *membership) listPending() []pendingNode {
	m.mu.Lock()
	defer m.mu.Unlock()
	var list []pendingNode
	for _, p := range m.pending {
		if time.Since(p.asked) <= pendingExpiry && m.raft.isLeader() {
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b pendingNode) int { return strings.Compare(a.Name+a.ID, b.Name+b.ID) })
	return list
}
