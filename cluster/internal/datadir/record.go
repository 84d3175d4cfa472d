package datadir

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/grouplease"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/loan"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/twin"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// A Record is the content of node.json: the identity and the promises of a node. A change is
// on disk before the node acts on it or tells another node.
type Record struct {
	ID        string `json:"id"`                   // this node, 16 hex digits
	Cluster   string `json:"cluster"`              // the cluster's name when the directory was created
	ClusterID string `json:"cluster_id,omitempty"` // "" until this node belongs to a cluster
	// Former lists the ids that the cluster had before it was recovered. Half of a pair also has those from before it joined.
	Former []string `json:"former,omitempty"`
	// RecoveredBy has the id of the recovering node for each of Former, unless that was this node.
	RecoveredBy map[string]string `json:"recovered_by,omitempty"`
	// Home tells a copy of this directory from the original.
	Home twin.Home `json:"home,omitzero"`
	// Member is true once this node is a voter, or the leader has confirmed that it is in the
	// committed configuration. From then on, a committed configuration without this node means
	// that it was removed.
	Member  bool `json:"member,omitempty"`
	Removed bool `json:"removed,omitempty"`
	Copied  bool `json:"copied,omitempty"` // another node is running with a copy of this directory
	// Promised is the longest lease that this run of the node may grant as a voter.
	Promised time.Duration `json:"promised,omitempty"`
	// FormerPromised is the longest lease that an earlier run may have granted. It is 0 once
	// that lease has ended, and when it is not longer than Promised.
	FormerPromised time.Duration `json:"former_promised,omitempty"`
	// Binding says to whom the long promises may have gone.
	Binding lease.Binding `json:"binding,omitzero"`
	// GroupNote says the same about the leases of groups.
	GroupNote grouplease.Note `json:"group_note,omitzero"`
	// BootstrapVote is this node's only vote for the bootstrap of a cluster.
	BootstrapVote *BootstrapVote `json:"pledge,omitempty"`
	// Servers is the cluster's first configuration. Only the bootstrap coordinator has it. The
	// write that sets it together with ClusterID creates the cluster.
	Servers []Entry `json:"servers,omitempty"`
	// Revision counts the writes to this record since raft.db was created. See stamp.
	Revision uint64 `json:"revision,omitempty"`
	// Reached is an earlier position of raft's log. A log that ends before it has lost votes or
	// acknowledged entries.
	Reached Position `json:"reached,omitzero"`
	// Level is the lowest cluster.Config.Level that can read the directory. It has no snapshot of a lower level.
	Level int `json:"level,omitempty"`
	// Peer is the other half of a pair, while its rules apply. See cluster.pairHalf.
	Peer Entry `json:"peer,omitzero"`
	// PairLeases are what the next run must know before it hears the peer.
	PairLeases PairLeases `json:"pair_leases,omitzero"`
	// Loan says whether this node or Peer may commit changes without the other.
	Loan loan.State `json:"loan,omitzero"`
	// Recovering means that this node has left its peer behind, but raft has not removed it yet. See cluster.Node.Recover.
	Recovering bool `json:"recovering,omitempty"`
	// Superseded means that the peer has left this node behind. See setAside.
	Superseded bool `json:"superseded,omitempty"`
	// Survivor is the address of that peer, in the record of the new node.
	Survivor string `json:"survivor,omitempty"`
	// PairLease is the longer lease of the two. The next run must wait as long for the peer's beacons.
	PairLease time.Duration `json:"pair_lease,omitempty"`
}

// A Position is raft's term and the index of the newest committed entry.
type Position struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// An Entry identifies a node.
type Entry struct {
	ID       string `json:"id"`
	Name     string `json:"name,omitempty"`
	Address  string `json:"address"` // ip:port
	Witness  bool   `json:"witness,omitempty"`
	Level    int    `json:"level,omitempty"`    // see cluster.Config.Level
	MACs     string `json:"macs,omitempty"`     // see cluster.Config.MACs
	Version  string `json:"version,omitempty"`  // see cluster.Config.Version
	Declares string `json:"declares,omitempty"` // see cluster.Config.Declares
	Declared int64  `json:"declared,omitempty"` // since when the node has said that, in Unix milliseconds by its own clock

	Stretch time.Duration `json:"stretch,omitempty"` // see Profile.Stretch
	Pair    bool          `json:"pair,omitempty"`    // see cluster.PairConfig.Wanted
}

// A BootstrapVote is a node's vote for the cluster that a coordinator proposes.
type BootstrapVote struct {
	Coordinator string `json:"founder"` // id
	Address     string `json:"address"` // of the coordinator
	ClusterID   string `json:"cluster_id"`
}

// PairLeases differ from this node's lease during a change of profile. See pair.Machine.Recall and RecallPeer.
type PairLeases struct {
	Longest time.Duration `json:"longest"`
	Peer    time.Duration `json:"peer"`
}

// Led reports whether the node was the leader when it last ran, as far as it has recorded.
func (r Record) Led() bool { return r.ID != "" && r.Binding.Leader == r.ID && !r.Superseded }

// Inherit takes the history of the cluster from the member with the id from.
func (r *Record) Inherit(from string, former []string, recoveredBy map[string]string) {
	r.Former, r.RecoveredBy = slices.Clone(former[max(0, len(former)-maxFormer):]), map[string]string{}
	for _, id := range r.Former {
		r.RecoveredBy[id] = cmp.Or(recoveredBy[id], from)
	}
}

const maxFormer = 16 // ids in Record.Former

// Renew gives the cluster a new id, which the other members do not have.
func (r *Record) Renew() {
	r.Former = append(slices.Clone(r.Former), r.ClusterID)
	r.Former = r.Former[max(0, len(r.Former)-maxFormer):]
	r.RecoveredBy = maps.Clone(r.RecoveredBy)
	maps.DeleteFunc(r.RecoveredBy, func(id, _ string) bool { return !slices.Contains(r.Former, id) })
	r.ClusterID, r.Member, r.BootstrapVote, r.Servers, r.Loan = RandomID(), true, nil, nil, loan.State{}
}
