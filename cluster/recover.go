package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
)

// A Recovery makes a stopped node the only member of a new cluster, after the old cluster has
// permanently lost a majority of its voters. It keeps the node's data directory locked until Close.
//
// The new cluster has a new id. Each connection names the cluster's id, so members of the old
// cluster cannot take part in the new one.
type Recovery struct {
	ClusterID string // of the old cluster
	Node      Member // this node
	Members   []Member
	Dead      []Member // the members that the operator has named
	Others    []Member // neither this node nor dead; they must join as new nodes, with empty data directories
	LastIndex uint64   // of this node's log
	LastTerm  uint64
	Outdated  bool // see Node.Outdated

	node *Node
}

// OpenRecovery reads the data directory of a stopped node and changes nothing. dead lists the
// names or ids of all members that are permanently lost. Errors match ErrNotFound when dead contains
// an unknown member. They match ErrRefused when dead contains this node, when the members that are
// not dead still have a majority, or when this node is not a member of a cluster.
func OpenRecovery(cfg Config, dead []string) (*Recovery, error) {
	for _, name := range []string{"node.json", "raft.db"} {
		if _, err := os.Stat(filepath.Join(cfg.DataDir, name)); errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("recover: %w: data directory %s has no %s, so a cluster cannot be recovered from this node", ErrRefused, cfg.DataDir, name)
		} else if err != nil {
			return nil, fmt.Errorf("recover: %w", err)
		}
	}
	n, err := New(cfg)
	if err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}
	r := &Recovery{ClusterID: n.identity.Get().ClusterID, Outdated: n.loan().Lender, node: n}
	if err = n.openStores(); err == nil {
		err = r.checkDead(dead)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("recover: %w", err), n.Close())
	}
	return r, nil
}

// Close unlocks the data directory.
func (r *Recovery) Close() error { return r.node.Close() }

// checkDead finds the dead members in the newest configuration and sets r's lists of members.
// Raft uses the newest configuration whether it is committed or not.
func (r *Recovery) checkDead(dead []string) error {
	servers, end, err := r.node.readLog()
	if err != nil {
		return err
	}
	r.LastIndex, r.LastTerm = end.Index, end.Term
	for _, s := range servers {
		e := r.node.raft.member(s)
		r.Members = append(r.Members, Member{
			ID: e.ID, Name: cmp.Or(e.Name, e.ID), Address: e.Address,
			Voter: s.Suffrage == raft.Voter, Witness: e.Witness, Local: e.ID == r.node.id,
		})
	}
	slices.SortFunc(r.Members, func(a, b Member) int { return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID)) })
	i := slices.IndexFunc(r.Members, func(m Member) bool { return m.Local })
	if i < 0 || r.ClusterID == "" {
		return fmt.Errorf("%w: this node is not a member of a cluster", ErrRefused)
	}
	r.Node = r.Members[i]
	isDead := map[string]bool{}
	for _, nameOrID := range dead {
		m, err := r.find(nameOrID)
		if err != nil {
			return err
		}
		if m.Local {
			return fmt.Errorf("%w: %s is this node", ErrRefused, nameOrID)
		}
		isDead[m.ID] = true
	}
	voters, alive := 0, 0
	for _, m := range r.Members {
		switch {
		case isDead[m.ID]:
			r.Dead = append(r.Dead, m)
		case !m.Local:
			r.Others = append(r.Others, m)
		}
		if m.Voter {
			voters++
			if !isDead[m.ID] {
				alive++
			}
		}
	}
	if alive > voters/2 {
		return fmt.Errorf("%w: %d of %d voting nodes are not listed as dead, and they are a majority; start them, and remove the dead ones with ipvs-ha members remove", ErrRefused, alive, voters)
	}
	return nil
}

// find returns the member with that id, or the only member with that name.
func (r *Recovery) find(nameOrID string) (Member, error) {
	var found []Member
	var names []string
	for _, m := range r.Members {
		names = append(names, m.Name)
		if m.ID == nameOrID {
			return m, nil
		}
		if m.Name == nameOrID {
			found = append(found, m)
		}
	}
	switch len(found) {
	case 0:
		return Member{}, fmt.Errorf("%w %q; the members are %s", ErrNotFound, nameOrID, strings.Join(names, ", "))
	case 1:
		return found[0], nil
	}
	return Member{}, fmt.Errorf("%w: %d members are named %s; use the id", ErrRefused, len(found), nameOrID)
}

// readLog returns the newest configuration in the snapshots and the log, and their last entry. Raft must not run.
func (n *Node) readLog() (servers []raft.Server, end datadir.Mark, err error) {
	snapshots, err := n.snaps.List() // newest first
	if err != nil {
		return nil, end, fmt.Errorf("raft snapshots: %w", err)
	}
	if len(snapshots) > 0 {
		s := snapshots[0]
		servers, end = s.Configuration.Servers, datadir.Mark{Index: s.Index, Term: s.Term}
	}

	for i := end.Index + 1; i <= n.lastIndex; i++ {
		var entry raft.Log
		if err := n.raft.store.Read(i, &entry); err != nil {
			return nil, end, fmt.Errorf("raft log, entry %d: %w", i, err)
		}
		if entry.Type == raft.LogConfiguration {
			servers = raft.DecodeConfiguration(entry.Data).Servers
		}
	}
	if last, ok := n.raft.store.Mark(n.lastIndex); ok && last.Term >= end.Term {
		end = last
	}
	return servers, end, nil
}

// Run makes this node the only member of a new cluster and returns the cluster's id. All entries
// of this node's log count as committed. Entries that only other nodes have are lost. After a
// failure or a crash, the recovery can be repeated.
//
// A lease of the old cluster cannot overlap with one of the new cluster. Without the dead voters
// no leader could renew its lease, and after each start a node grants and takes a lease only once
// the longest lease that it may have granted has ended.
func (r *Recovery) Run() (clusterID string, err error) {
	n := r.node
	// Write the new id first. After a crash at this point the node has the old configuration and
	// an id that no other node accepts, so it cannot win an election.
	rec, err := n.identity.Update(func(rec *record) error { rec.Renew(); return nil })
	if err != nil {
		return "", fmt.Errorf("recover: %w", err)
	}
	if err := n.crash("renamed"); err != nil {
		return "", err
	}
	_, transport := raft.NewInmemTransport(raft.ServerAddress(n.cfg.advertised()))
	alone := raft.Configuration{Servers: []raft.Server{{
		ID: raft.ServerID(n.id), Address: raft.ServerAddress(n.cfg.advertised()),
	}}}
	log := n.raft.store.BoltStore
	if err := raft.RecoverCluster(n.raftCfg, n.cfg.FSM, log, log, n.snaps, transport, alone); err != nil {
		return "", fmt.Errorf("recover: %w", err)
	}
	return rec.ClusterID, nil
}
