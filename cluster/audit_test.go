package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
)

func TestJudge(t *testing.T) {
	// One word for each member, d0 first. A letter is a state, and s has skipped entries. "-" sends no
	// digest, "<" is still at the checkpoint, and "?" marks a non-voter. "|" begins the next round.
	for rounds, want := range map[string]*Divergence{
		"a a a":       nil,
		"a - <":       nil,
		"a a b":       nil,
		"a a s":       nil,
		"b a a":       {Others: []string{"d1", "d2"}, Wrong: true, Source: "d2"},
		"s? a":        {Others: []string{"d1"}, Wrong: true, Source: "d1"},
		"a b":         {Others: []string{"d1"}},
		"a b -":       {Others: []string{"d1"}},
		"a b <":       {Others: []string{"d1"}},
		"a b c":       {Others: []string{"d1", "d2"}},
		"a b b?":      {Others: []string{"d1", "d2"}},
		"a b b - -":   {Others: []string{"d1", "d2"}},
		"s a -":       {Others: []string{"d1"}, Wrong: true},
		"a s s":       {Others: []string{"d1", "d2"}},
		"s s a":       {Others: []string{"d2"}, Wrong: true},
		"s a|s -":     {Others: []string{"d1"}, Wrong: true},
		"a b|a <":     {Others: []string{"d1"}},
		"a a a|a b -": {Others: []string{"d1"}},
		"a a b|a a -": nil,
		"a b|a a":     nil,
		"a b|a":       nil,
	} {
		var known relations
		var have *Divergence
		for round := range strings.SplitSeq(rounds, "|") {
			var all []sample
			for i, word := range strings.Fields(round) {
				s := sample{id: fmt.Sprint(i), name: fmt.Sprint("d", i), voter: len(word) == 1}
				s.digests = []Digest{{Index: 127, Sum: "common"}, {Index: 130, Sum: word[:1], Progress: 1}}
				switch word[0] {
				case '-':
					s.digests = nil
				case '<':
					s.digests = s.digests[:1]
				case 's':
					s.digests[1].Progress = 0
				}
				all = append(all, s)
			}
			known = known.after(all[0], all[1:])
			have = known.judge(all[0], all[1:])
		}
		if !reflect.DeepEqual(have, want) {
			t.Errorf("%s: %+v, want %+v", rounds, have, want)
		}
	}
}

// A listReplica is the Replica of a list to which nothing is written during a repair.
type listReplica struct {
	*list
	raised chan struct{}
}

func withReplica(n *Node) { n.cfg.Replica = listReplica{n.cfg.FSM.(*list), make(chan struct{}, 1)} }

func (l listReplica) Raised() <-chan struct{} { return l.raised }

func (listReplica) Readable(command []byte) error {
	if string(command) == "later" {
		return errors.ErrUnsupported
	}
	return nil
}

func (l listReplica) Digests() []Digest {
	l.mu.Lock()
	defer l.mu.Unlock()
	return []Digest{{Index: l.last, Sum: fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, l.cmds)))}}
}

func (l listReplica) Adopt(_ context.Context, r io.Reader, _ func(uint64, *raft.Log) error) error {
	return l.Restore(io.NopCloser(r))
}

func spoil(r *running) {
	r.fsm.mu.Lock()
	defer r.fsm.mu.Unlock()
	r.fsm.cmds = []string{"wrong"}
}

// StoreConfiguration lets raft take a snapshot when a configuration is the last entry, as it does for a
// raft.BatchingFSM.
func (*list) StoreConfiguration(uint64, raft.Configuration) {}

func takeSnapshot(t *testing.T, r *running) {
	t.Helper()
	eventually(t, "a snapshot", func() bool { return r.raft.Load().Snapshot().Error() == nil })
}

// audited returns a cluster whose nodes have applied the command "x". A third node is a witness.
func audited(t *testing.T, size int) (b *bed, nodes []*running) {
	t.Helper()
	b = newBed(t, size)
	for i := range size {
		cfg := b.config(i+1, size)
		cfg.Witness = i == 2
		nodes = append(nodes, b.run(cfg, withReplica))
	}
	formed(t, nodes...)
	index := propose(t, nodes[0], "x")
	for _, r := range nodes {
		eventually(t, "the command", func() bool { return r.fsm.applied() >= index }, r)
	}
	return b, nodes
}

func TestMajorityRepairsTheLeader(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, nodes := audited(t, 3)
		leader, _ := leaderOf(nodes...)
		spoil(leader)
		for _, r := range nodes {
			eventually(t, "the right state", func() bool { return r.fsm.has("x") && r.Divergence() == nil }, r)
		}
	})
}

// TestRepairSurvivesRestart repairs one node of a pair, which has started from a wrong snapshot.
func TestRepairSurvivesRestart(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, nodes := audited(t, 2)
		right, wrong := nodes[0], nodes[1]
		spoil(wrong)
		takeSnapshot(t, wrong)
		wrong.stop()
		wrong = b.run(wrong.cfg, withReplica)
		for _, r := range []*running{right, wrong} {
			eventually(t, "a dispute", func() bool { return r.Divergence() != nil }, r)
			if d := r.Divergence(); d.Wrong || d.Source != "" {
				t.Fatalf("%s decides without a majority: %+v", r.cfg.Node, d)
			}
		}
		for from, want := range map[string]error{"d2": ErrRefused, "d9": ErrNotFound, "d1": nil} {
			if err := right.Repair(t.Context(), "d2", from); !errors.Is(err, want) {
				t.Fatalf("from %s: %v, want %v", from, err, want)
			}
		}
		eventually(t, "the end of the dispute", func() bool { return right.Divergence() == nil }, right)
		wrong.kill()
		wrong = b.run(wrong.cfg)
		formed(t, right, wrong)
		if !wrong.fsm.has("x") {
			t.Errorf("state after a restart: %q", wrong.fsm.get())
		}
	})
}

func TestNewLevelLeavesOneSnapshot(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		var level atomic.Int64
		cfg := b.config(1, 1)
		cfg.Level, cfg.MinLevel = 1, func() int { return int(level.Load()) }
		r := b.run(cfg, withReplica)
		formed(t, r)
		propose(t, r, "x")
		takeSnapshot(t, r)
		raised := propose(t, r, "raise")
		level.Store(1)
		r.stop()
		if list, err := r.saver.snaps.List(); err != nil || len(list) != 1 || list[0].Index < raised {
			t.Errorf("snapshots %+v, %v; want one from index %d", list, err, raised)
		}
		cfg = r.cfg
		cfg.Level = 0
		if _, err := New(cfg); !errors.Is(err, ErrTooOld) {
			t.Errorf("an older release: %v", err)
		}
	})
}

func TestWrongLeaderTakesNoWrite(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, nodes := three(t, nil)
		for _, r := range nodes { // whichever leads
			r.auditor.publish(&Divergence{Wrong: true})
		}
		for _, r := range nodes {
			eventually(t, "a refusal with the reason", func() bool {
				_, _, err := r.Propose(t.Context(), []byte("refused"))
				if err == nil {
					t.Fatalf("%s acknowledges a write", r.cfg.Node)
				}
				return errors.Is(err, ErrNoLeader) && strings.Contains(err.Error(), "its table is wrong")
			}, nodes...)
		}
	})
}

func TestCompleteLogReplacesDamagedSnapshot(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		cfg := b.config(1, 1)
		cfg.Level, cfg.MinLevel = 1, func() int { return 1 }
		for range 3 { // each run leaves one snapshot, and the next finds it damaged
			r := b.run(cfg, withReplica)
			formed(t, r)
			propose(t, r, "x")
			r.stop()
			list, err := r.saver.snaps.List()
			if err != nil || len(list) == 0 || datadir.Intact(r.saver.snaps, list[0]) != nil {
				t.Fatalf("snapshots %+v, %v; want an intact one", list, err)
			}
			if err := os.Truncate(filepath.Join(cfg.DataDir, datadir.SnapshotsName, list[0].ID, "state.bin"), 1); err != nil {
				t.Fatal(err)
			}
		}
		r := b.run(cfg, withReplica)
		eventually(t, "the commands of all runs", func() bool { return len(r.fsm.get()) >= 3 }, r)
	})
}

func TestRewound(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, nodes := audited(t, 2)
		takeSnapshot(t, nodes[0])
		propose(t, nodes[0], "y")
		nodes[0].kill()
		nodes[1].kill()
		r := b.run(nodes[0].cfg, withReplica)
		eventually(t, "raft", func() bool { return r.State().Joined }, r)
		if !r.Rewound() {
			t.Error("the snapshot counts as the current state")
		}
		b.run(nodes[1].cfg, withReplica)
		eventually(t, "the current state", func() bool { return !r.Rewound() }, r)
	})
}

func awaitEnd(t *testing.T, r *running, want error) {
	t.Helper()
	eventually(t, "the end of the node", func() bool {
		select {
		case <-r.done:
			return true
		default:
			return false
		}
	}, r)
	if !errors.Is(r.err, want) {
		t.Errorf("Run: %v, want %v", r.err, want)
	}
}

func TestLaterEntryStopsTheNode(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, nodes := three(t, nil)
		nodes[2].stop()
		propose(t, nodes[0], "later")
		awaitEnd(t, b.run(nodes[2].cfg, withReplica), ErrTooOld) // it receives the entry
		nodes[0].kill()
		nodes[1].kill()
		awaitEnd(t, b.run(nodes[0].cfg, withReplica), ErrTooOld) // its log has the entry
	})
}

func TestLaterLevelStopsTheNode(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		var level atomic.Int64
		_, nodes := three(t, func(c *Config) {
			if c.Node != "d3" {
				c.Level, c.MinLevel = 1, func() int { return int(level.Load()) }
			}
		})
		level.Store(1)
		awaitEnd(t, nodes[2], ErrTooOld)
	})
}

// An earlierFSM rejects snapshots that end with the command "later".
type earlierFSM struct{ *list }

func (earlierFSM) Restore(r io.ReadCloser) error {
	var s snapshot
	if err := json.NewDecoder(r).Decode(&s); err != nil {
		return err
	}
	return listReplica{}.Readable([]byte(s.Cmds[len(s.Cmds)-1]))
}

func TestNoFallbackToOlderSnapshot(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		r := b.run(b.config(1, 1))
		formed(t, r)
		for _, command := range []string{"x", "later"} {
			propose(t, r, command)
			takeSnapshot(t, r)
		}
		r.stop()
		awaitEnd(t, b.run(r.cfg, func(n *Node) { n.cfg.FSM = earlierFSM{&list{}} }), errors.ErrUnsupported)
	})
}
