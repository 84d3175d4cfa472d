package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// open opens the data directory of a stopped node like Run, and returns the log, the term and
// the vote.
func open(cfg Config) (content string, err error) {
	fsm := &list{}
	cfg.FSM, cfg.Applied = fsm, fsm.applied
	n, err := New(cfg)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	if err := n.openStores(); err != nil {
		return "", err
	}
	var b strings.Builder
	first, err := n.raft.store.FirstIndex()
	if err != nil {
		return "", err
	}
	for i := first; i <= n.lastIndex; i++ {
		var e raft.Log
		if err := n.raft.store.Read(i, &e); err != nil {
			return "", err
		}
		fmt.Fprintln(&b, e.Index, e.Term, e.Type, e.Data)
	}
	for _, key := range []string{"CurrentTerm", "LastVoteTerm", "LastVoteCand"} {
		value, err := n.raft.store.Get([]byte(key))
		if err != nil {
			return "", err
		}
		fmt.Fprintln(&b, key, value)
	}
	return b.String(), nil
}

// copied returns cfg with a copy of its data directory.
func copied(t *testing.T, cfg Config) Config {
	t.Helper()
	from := cfg.DataDir
	cfg.DataDir = filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(cfg.DataDir, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return cfg
}

// TestDamagedDirectory damages each file that a voter needs, in every way that a file can be
// damaged.
func TestDamagedDirectory(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	t.Parallel()
	cfg, old := newBed(t, 1).config(1, 1), t.TempDir()
	bubble(t, func(t *testing.T) {
		b := newBed(t, 1)
		few := func(n *Node) { n.raftCfg.TrailingLogs = 5 }
		first := b.run(cfg, few)
		formed(t, first)
		insist(t, first, "old")
		first.stop()
		succeed(t, os.CopyFS(old, os.DirFS(cfg.DataDir)))
		second := b.run(cfg, few)
		formed(t, second)
		for i := range 20 {
			if i == 15 {
				takeSnapshot(t, second)
			}
			insist(t, second, fmt.Sprint(i))
		}
		second.stop()
	})
	if _, err := open(copied(t, cfg)); err != nil {
		t.Fatalf("undamaged: %v", err)
	}
	// A crash between the writes of node.json and of its stamp does not count as damage.
	crashed := copied(t, cfg)
	disk := datadir.NewDisk(crashed.DataDir, patience)
	identity, err := datadir.OpenIdentity(disk, cfg.Cluster)
	if err == nil {
		_, err = identity.Update(func(*record) error { return nil })
		err = errors.Join(err, identity.Close())
	}
	if err == nil {
		_, err = open(crashed)
	}
	if err != nil {
		t.Fatalf("after a crash: %v", err)
	}

	remove := os.RemoveAll
	empty := func(path string) error { return os.Truncate(path, 0) }
	half := func(path string) error {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		return os.Truncate(path, info.Size()/2)
	}
	noise := func(path string) error {
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		random := rand.New(rand.NewPCG(1, 2))
		for i := range data {
			data[i] = byte(random.Uint32())
		}
		return os.WriteFile(path, data, 0o600)
	}
	older := func(path string) error {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
		from := filepath.Join(old, filepath.Base(path))
		if data, err := os.ReadFile(from); err == nil {
			return os.WriteFile(path, data, 0o600)
		}
		return os.CopyFS(path, os.DirFS(from))
	}
	inLog := func(change func(*datadir.Store) error) func(string) error {
		return func(path string) error {
			s, err := datadir.OpenStore(datadir.NewDisk(filepath.Dir(path), patience), true)
			if err != nil {
				return err
			}
			return errors.Join(change(s), s.Close())
		}
	}
	inSnapshots := func(file string, change func(string) error) func(string) error {
		return func(path string) error {
			files, err := filepath.Glob(filepath.Join(path, "*", file))
			for _, f := range files {
				err = errors.Join(err, change(f))
			}
			return err
		}
	}
	for _, tt := range []struct {
		file, how string
		damage    func(path string) error
		want      string // what follows the path in the error
	}{
		{"raft.db", "missing", remove, " is missing"},
		{"raft.db", "empty", empty, " is empty"},
		{"raft.db", "new", func(path string) error {
			return errors.Join(remove(path), inLog(func(*datadir.Store) error { return nil })(path))
		}, " is a new log"},
		{"raft.db", "truncated", func(path string) error { return os.Truncate(path, 4*4096) }, " is damaged: truncated "},
		{"raft.db", "one page", func(path string) error { return os.Truncate(path, 4096) }, " is damaged: meta page 1"},
		{"raft.db", "noise", noise, " is damaged: meta page 0"},
		{"raft.db", "older", older, " is an older copy"},
		{"raft.db", "without its term", inLog(func(s *datadir.Store) error {
			return s.BoltStore.SetUint64([]byte("CurrentTerm"), 1)
		}), " is an older copy: its term is 1 "},
		{"raft.db", "shorter", inLog(func(s *datadir.Store) error {
			last, err := s.LastIndex()
			return errors.Join(err, s.BoltStore.DeleteRange(last, last))
		}), " is an older copy: it ends at entry "},
		{"raft.db", "of another node", inLog(func(s *datadir.Store) error {
			return s.BoltStore.Set(datadir.StampKey, []byte(`{"id":"0123456789abcdef"}`))
		}), " is the log of node 0123456789abcdef"},
		{"snapshots", "missing", remove, " has no readable snapshot "},
		{"snapshots", "older", older, " has no readable snapshot "},
		{"snapshots", "no descriptions", inSnapshots("meta.json", empty), " has no readable snapshot "},
		{"snapshots", "empty", inSnapshots("state.bin", empty), "is damaged: CRC mismatch"},
		{"snapshots", "truncated", inSnapshots("state.bin", half), "is damaged: CRC mismatch"},
		{"snapshots", "noise", inSnapshots("state.bin", noise), "is damaged: CRC mismatch"},
		{"node.json", "missing", remove, " is missing"},
		{"node.json", "empty", empty, " is damaged: "},
		{"node.json", "truncated", half, " is damaged: "},
		{"node.json", "noise", noise, " is damaged: "},
		{"node.json", "older", older, " is an older copy"},
		{"node.json", "changed", func(path string) error {
			data, err := os.ReadFile(path)
			return errors.Join(err, os.WriteFile(path, bytes.Replace(data, []byte(`"member": true`), []byte(`"member":false`), 1), 0o600))
		}, " was changed"},
	} {
		t.Run(tt.file+" "+tt.how, func(t *testing.T) {
			c := copied(t, cfg)
			path := filepath.Join(c.DataDir, tt.file)
			if err := tt.damage(path); err != nil {
				t.Fatal(err)
			}
			_, err := open(c)
			if !errors.Is(err, ErrDamaged) {
				t.Fatalf("got %v, want ErrDamaged", err)
			}
			says := err.Error()
			if !strings.Contains(says, path) || !strings.Contains(says, tt.want) || !strings.HasSuffix(says, "delete "+c.DataDir+" and start the agent again") ||
				strings.Contains(says, "\n") {
				t.Errorf("got %q, want one line with %s, %q and the remedy", says, path, tt.want)
			}
		})
	}
}

// TestDamagedSector overwrites each sector of raft.db. Either the file is refused, or no entry
// is lost.
func TestDamagedSector(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		cfg := b.config(1, 1)
		r := b.run(cfg)
		formed(t, r)
		for i := range 10 {
			insist(t, r, strings.Repeat(fmt.Sprint(i), 700))
		}
		r.stop()
		want, err := open(copied(t, cfg))
		if err != nil {
			t.Fatal(err)
		}
		good, err := os.ReadFile(filepath.Join(cfg.DataDir, datadir.LogName))
		if err != nil {
			t.Fatal(err)
		}

		// The reserve holds nothing, and would only be copied for each sector.
		page := os.Getpagesize()
		good = good[:(len(bytes.TrimRight(good, "\x00"))+page-1)/page*page]
		succeed(t, os.Truncate(filepath.Join(cfg.DataDir, datadir.LogName), int64(len(good))))
		succeed(t, os.RemoveAll(filepath.Join(cfg.DataDir, durable.ReserveName)))

		const sector = 512
		refused := 0
		for at := 0; at < len(good); at += sector {
			c := copied(t, cfg)
			bad := bytes.Clone(good)
			for i := range sector {
				bad[at+i] ^= 0x5a
			}
			if err := os.WriteFile(filepath.Join(c.DataDir, datadir.LogName), bad, 0o600); err != nil {
				t.Fatal(err)
			}
			switch got, err := open(c); {
			case errors.Is(err, ErrDamaged):
				refused++
			case err != nil:
				t.Errorf("byte %d: %v, want ErrDamaged", at, err)
			case got != want:
				t.Errorf("byte %d: damaged, and not refused", at)
			}
		}
		t.Logf("%d of %d sectors are in use", refused, len(good)/sector)
		if refused == 0 {
			t.Error("nothing was refused")
		}
	})
}

// TestMemberWithoutItsLog: a member has lost five acknowledged changes. It must not vote for
// another member that was offline and lacks them too.
func TestMemberWithoutItsLog(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, nodes := three(t, nil)
		leader, followers := leaderOf(nodes...)
		away, forgets := followers[0], followers[1]
		away.kill()
		var changes []string
		for i := range 5 {
			changes = append(changes, fmt.Sprint("change ", i))
			insist(t, leader, changes[i])
		}
		forgets.kill()
		leader.kill()
		if err := os.Truncate(filepath.Join(forgets.cfg.DataDir, datadir.LogName), 0); err != nil {
			t.Fatal(err)
		}
		back := b.run(away.cfg)
		refused := b.run(forgets.cfg)
		select {
		case <-refused.done:
		case <-time.After(patience):
			t.Fatal("a member without its log takes part")
		}
		if !errors.Is(refused.err, ErrDamaged) {
			t.Errorf("Run: %v, want ErrDamaged", refused.err)
		}
		// The emptied node has a new id and does not inherit the old node's vote.
		if err := os.RemoveAll(forgets.cfg.DataDir); err != nil {
			t.Fatal(err)
		}
		again := b.run(forgets.cfg)
		eventually(t, "the reason for waiting names the leader", func() bool { return strings.Contains(again.State().Waiting, "knows a leader") }, back, again)
		nodes = []*running{b.run(leader.cfg), back, again}
		formed(t, nodes...)
		for _, r := range nodes {
			for _, change := range changes {
				eventually(t, change, func() bool { return r.fsm.has(change) }, r)
			}
		}
	})
}

// TestOlderDirectory: the files of an older copy are consistent, but the other members know the
// node's later commit index.
func TestOlderDirectory(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, nodes := three(t, nil)
		leader, followers := leaderOf(nodes...)
		r := followers[0]
		eventually(t, "the leader's address", func() bool {
			data, err := os.ReadFile(r.book.path)
			return err == nil && strings.Contains(string(data), leader.ID())
		})
		r.kill()
		backup := copied(t, r.cfg)
		r = b.run(r.cfg)
		formed(t, leader, followers[1], r)
		insist(t, leader, "new")
		eventually(t, "the change, and its commit index at the leader", func() bool {
			return r.fsm.has("new") && leader.book.listCommitted()[r.ID()] >= r.fsm.applied()
		}, leader, r)
		r.kill()
		restored := b.run(backup)
		select {
		case <-restored.done:
		case <-time.After(patience):
			t.Fatal("a node with an older copy of its directory takes part")
		}
		if !errors.Is(restored.err, ErrDamaged) || !strings.Contains(restored.err.Error(), "older copy") {
			t.Errorf("Run: %v, want ErrDamaged about an older copy", restored.err)
		}
	})
}

// TestLogTruncatedWhileOn: bbolt then reads pages that do not exist.
func TestLogTruncatedWhileOn(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		r := b.run(b.config(1, 1))
		formed(t, r)
		if err := os.Truncate(filepath.Join(r.cfg.DataDir, datadir.LogName), 4096); err != nil {
			t.Fatal(err)
		}
		r.write()
		r.ended()
		if _, err := open(copied(t, r.cfg)); !errors.Is(err, ErrDamaged) {
			t.Errorf("the next start: %v, want ErrDamaged", err)
		}
	})
}

// TestDamagedAddressBook: the cluster works without the address book.
func TestDamagedAddressBook(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, nodes := three(t, nil)
		leader, followers := leaderOf(nodes...)
		for _, text := range []string{"", "[{", "null", `[{"id":"?"}]`} {
			followers[0].kill()
			if err := os.WriteFile(followers[0].book.path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			followers[0] = b.run(followers[0].cfg)
			formed(t, leader, followers[0], followers[1])
			eventually(t, "the leader's name on disk", func() bool {
				data, err := os.ReadFile(followers[0].book.path)
				return err == nil && strings.Contains(string(data), leader.cfg.Node)
			}, followers[0])
		}
	})
}

// TestForeignSnapshot: the error contains the reason why a snapshot is rejected. Raft only logs
// it.
func TestForeignSnapshot(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		cfg := b.config(1, 1)
		r := b.run(cfg)
		formed(t, r)
		insist(t, r, "x")
		takeSnapshot(t, r)
		r.stop()
		cfg.FSM, cfg.Applied = newerFSM{&list{}}, func() uint64 { return 0 }
		n, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "upgrade it") {
			t.Errorf("Run: %v, want the reason of the FSM", err)
		}
	})
}

// A newerFSM rejects every snapshot.
type newerFSM struct{ *list }

func (newerFSM) Restore(r io.ReadCloser) error {
	return errors.Join(r.Close(), errors.New("upgrade it"))
}
