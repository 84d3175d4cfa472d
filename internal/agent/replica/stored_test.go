package replica

import (
	"context"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// leaderless is a restarted member whose log has commands that raft has not applied.
type leaderless struct {
	rewound
	commands [][]byte
	term     uint64 // of all commands
	recovery string
	leader   string
}

func (n *leaderless) State() cluster.State {
	return cluster.State{ClusterID: "c", Recovery: n.recovery, Leader: n.leader}
}

func (*leaderless) Divergence() *cluster.Divergence { return nil }

func (*leaderless) ReadIndex(context.Context) (uint64, error) { return 0, cluster.ErrNoLeader }

func (n *leaderless) Log() (uint64, func(uint64, *raft.Log) error) {
	return uint64(len(n.commands)), func(index uint64, entry *raft.Log) error {
		*entry = raft.Log{Index: index, Term: n.term, Type: raft.LogCommand, Data: n.commands[index-1]}
		return nil
	}
}

// proposals keeps the commands of a node.
type proposals struct {
	rewound
	list *[][]byte
}

func (n proposals) Propose(ctx context.Context, entry []byte) (uint64, []byte, error) {
	*n.list = append(*n.list, entry)
	return n.rewound.Propose(ctx, entry)
}

func TestMemberWithoutALeaderShowsItsWholeLog(t *testing.T) {
	machine, node := fsm.New(nil), &leaderless{}
	node.rewound = rewound{beside{machine: machine, d2: &cluster.Member{}}}
	table := &ipvs.Document{Services: []ipvs.Service{{Key: ipvs.ServiceMarked(ipvs.IPv4, 7)}}}
	before := New(Config{Node: proposals{node.rewound, &node.commands}, Machine: machine})
	if _, err := before.Write(t.Context(), api.Write{ID: "a", Wait: api.WaitNone, Replace: table}); err != nil {
		t.Fatal(err)
	}

	r, marked := New(Config{Node: node, Machine: fsm.New(nil)}), false
	view, err := r.Table(api.OnOutdated(t.Context(), func() { marked = true }), true)
	if err != nil || view.Table.Len() != 1 || !marked {
		t.Errorf("a stale read: %d services, marked %t, %v", view.Table.Len(), marked, err)
	}
	if r.State().Index() != 0 {
		t.Error("the kernel would get an entry that may be overwritten")
	}

	archive := NewArchive(r, "lb")
	if _, err := archive.Backup(t.Context()); api.KindOf(err) != api.NoLeader {
		t.Errorf("a backup while the others may go on: %v", err)
	}
	node.recovery = "recover"
	file, err := archive.Backup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if b, err := fsm.ReadBackup(file); err != nil || b.State.Table().Len() != 1 {
		t.Errorf("the survivor's backup: %v", err)
	}
	node.leader = "d1"
	if _, err := archive.Backup(t.Context()); err == nil {
		t.Error("a backup from the log, although a leader can tell what is committed")
	}

	// A leader overwrites the entry, in the term that this node has had since its vote.
	node.commands, node.term = nil, 2
	machine = fsm.New(nil)
	before = New(Config{Node: proposals{rewound{beside{machine: machine, d2: &cluster.Member{}}}, &node.commands}, Machine: machine})
	table.Services = append(table.Services, ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, 8)})
	if _, err := before.Write(t.Context(), api.Write{ID: "b", Wait: api.WaitNone, Replace: table}); err != nil {
		t.Fatal(err)
	}
	if state, err := r.Stored(); err != nil || state.Table().Len() != 2 {
		t.Errorf("after the entry was overwritten: %d services, %v", state.Table().Len(), err)
	}
}
