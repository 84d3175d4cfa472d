package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// overRaft wraps the connections that a node opens for raft.
func overRaft(change func(net.Conn, string) net.Conn) func(*Node) {
	return func(n *Node) {
		dial := n.dial
		n.dial = func(ctx context.Context, stream, id, address string) (net.Conn, error) {
			conn, err := dial(ctx, stream, id, address)
			if err == nil && stream == peer.StreamRaft {
				conn = change(conn, id)
			}
			return conn, err
		}
	}
}

// A slowConn sends a limited number of bytes per second.
type slowConn struct {
	net.Conn
	rate int
}

func (c *slowConn) NetConn() net.Conn { return c.Conn }

func (c *slowConn) Write(p []byte) (n int, err error) {
	for len(p) > 0 {
		k := min(len(p), 64<<10)
		time.Sleep(time.Duration(k) * time.Second / time.Duration(c.rate)) // the transmission time of the link
		m, err := c.Conn.Write(p[:k])
		n += m
		if err != nil {
			return n, err
		}
		p = p[k:]
	}
	return n, nil
}

// TestLargeCommandsOverASlowLink: a batch of these commands takes longer than raft's timers.
// Raft must not keep retransmitting the batch and delay everything else.
func TestLargeCommandsOverASlowLink(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 3)
		var nodes []*running
		for i := range 3 {
			cfg := b.config(i+1, 3)
			// The batch takes two seconds.
			cfg.Profile.Heartbeat, cfg.Profile.Election, cfg.Profile.LeaderLease = 600*time.Millisecond, 600*time.Millisecond, 500*time.Millisecond
			nodes = append(nodes, b.run(cfg, overRaft(func(conn net.Conn, _ string) net.Conn { return &slowConn{conn, peer.MinRate} })))
		}
		formed(t, nodes...)
		leader, _ := leaderOf(nodes...)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		var writers sync.WaitGroup
		for range 8 {
			writers.Go(func() {
				if _, _, err := leader.Propose(ctx, []byte(strings.Repeat("x", maxCommand))); err != nil {
					t.Errorf("a large command: %v", err)
				}
			})
		}
		writers.Wait()
		if _, _, err := leader.Propose(ctx, []byte("small")); err != nil {
			t.Errorf("a small command: %v", err)
		}
	})
}

// A heldConn delays the peer's answers while its gate is closed.
type heldConn struct {
	net.Conn
	gate *gate
}

type gate struct {
	shut atomic.Bool
	held atomic.Int32
	pass chan struct{} // lets one delayed read pass; closed at the end
}

func (c *heldConn) NetConn() net.Conn { return c.Conn }

func (c *heldConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && c.gate.shut.Load() {
		c.gate.held.Add(1)
		<-c.gate.pass
	}
	return n, err
}

// TestAnOldLeaderDoesNotRead: an answer to a question from before the next election arrives
// late. It must not let the old leader serve an outdated read.
func TestAnOldLeaderDoesNotRead(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 3)
		var nodes []*running
		gates := map[string]*gate{}
		for i := range 3 {
			cfg := b.config(i+1, 3)
			cfg.Profile = Profile{Heartbeat: time.Second, Election: time.Second, LeaderLease: time.Second, Commit: 5 * time.Millisecond, Transport: 4 * time.Second}
			g := &gate{pass: make(chan struct{})}
			r := b.run(cfg, overRaft(func(conn net.Conn, _ string) net.Conn { return &heldConn{conn, g} }))
			nodes, gates[r.ID()] = append(nodes, r), g
		}
		formed(t, nodes...)
		old, followers := leaderOf(nodes...)
		next := followers[0]
		propose(t, old, "old")
		if _, err := old.ReadIndex(t.Context()); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the first write everywhere", func() bool { return followers[0].fsm.has("old") && followers[1].fsm.has("old") })
		// From now on, only answers that are already in flight reach the old leader.
		id, held := old.ID(), gates[old.ID()]
		next.silent.Store(&id)
		held.shut.Store(true)
		defer close(held.pass)
		defer held.shut.Store(false)
		eventually(t, "an answer under way", func() bool { return held.held.Load() > 0 })
		order := raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte(old.id), Addr: []byte(old.cfg.advertised())}}
		if err := followers[1].transport.TimeoutNow(raft.ServerID(next.id), raft.ServerAddress(next.id+"@"+next.cfg.advertised()), &order, &raft.TimeoutNowResponse{}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the next leader", next.raft.isLeader)
		written := propose(t, next, "new")
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		late := make(chan struct{})
		go func() {
			defer close(late)
			time.Sleep(20 * time.Millisecond) // for the read to begin
			select {
			case held.pass <- struct{}{}:
			case <-ctx.Done():
			}
		}()
		index, err := old.proposer.readIndex(ctx)
		<-late
		if err == nil && index < written {
			t.Errorf("the old leader reads index %d after write %d was acknowledged", index, written)
		}
	})
}

func TestLeaderStaysWhileAllDisksHang(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, nodes := three(t, func(c *Config) { c.writeLimit = datadir.WriteLimit })
		leader, followers := leaderOf(nodes...)
		for _, r := range followers {
			r.spoil()
		}
		resume := leader.stalled.begin()
		defer resume()
		leader.write()
		eventually(t, "a stall beyond the limit", func() bool {
			since := leader.State().DiskStalled
			return !since.IsZero() && time.Since(since) > datadir.WriteLimit*5/4
		}, nodes...)
		resume()
		if err := leader.disk.Failure(); err != nil {
			t.Fatal(err)
		}
		insist(t, leader, "goes on")
	})
}

// TestUncommittedRemovalIsNoVerdict: the removal of a node is not committed and may never be.
// The node must not record it.
func TestUncommittedRemovalIsNoVerdict(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, nodes := three(t, nil)
		leader, followers := leaderOf(nodes...)
		if _, err := leader.ReadIndex(t.Context()); err != nil {
			t.Fatal(err)
		}
		// The disks stall within the removal's task: any other work of the leader loop would wait for them, and keep it out.
		begun, stalled, removed := make(chan struct{}), make(chan struct{}), make(chan error, 1)
		go func() {
			_, err := onLeader(t.Context(), leader.base, func(ctx context.Context) (any, error) {
				close(begun)
				<-stalled
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				return nil, leader.members.remove(ctx, followers[1].ID(), "")
			})
			removed <- err
		}()
		select {
		case <-begun:
		case err := <-removed:
			t.Fatal(err)
		}
		resume := followers[0].stalled.begin()
		defer resume()
		// Raft sends the removal before it counts by the new voters, so a quick answer of the old ones would commit it.
		answer := followers[1].stalled.begin()
		defer answer()
		close(stalled)
		if err := <-removed; !errors.Is(err, ErrUnknown) {
			t.Errorf("remove with a hanging disk: %v, want ErrUnknown", err)
		}
		eventually(t, "the removal in the leader's log", func() bool { _, ok := leader.raft.server(followers[1].ID()); return !ok }, leader)
		answer()
		_, err := onLeader(t.Context(), leader.base, func(context.Context) (string, error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return leader.members.admit(ctx, joinRequest{entry: followers[1].self, Member: true})
		})
		if err == nil || errors.Is(err, ErrRemoved) {
			t.Errorf("the leader answers %v before the removal is committed", err)
		}
		resume()
		<-followers[1].done
		if !errors.Is(followers[1].err, ErrRemoved) {
			t.Errorf("after the removal is committed: %v, want ErrRemoved", followers[1].err)
		}
	})
}

func TestRemovedNonVoterStaysAway(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, nodes := three(t, nil)
		leader, _ := leaderOf(nodes...)
		for i := range caughtUpGap + 10 {
			propose(t, leader, fmt.Sprint(i))
		}
		fourth := b.run(b.config(4, 0), func(n *Node) { // raft cannot reach this node, so it stays a non-voter
			refuse := n.port.Refuse
			n.port.Refuse = func(from peer.Preface) string {
				if from.Stream == peer.StreamRaft {
					return "deaf"
				}
				return refuse(from)
			}
		})
		eventually(t, "a non-voter that has recorded its membership", func() bool {
			s, ok := leader.raft.server(fourth.ID())
			return ok && s.Suffrage == raft.Nonvoter && fourth.identity.Get().Member
		}, leader)
		if err := leader.RemoveMember(t.Context(), fourth.ID()); err != nil {
			t.Fatal(err)
		}
		<-fourth.done
		if !errors.Is(fourth.err, ErrRemoved) {
			t.Errorf("Run: %v, want ErrRemoved", fourth.err)
		}
	})
}

// TestLoneNodeMoves: the only node of a cluster updates its own address.
func TestLoneNodeMoves(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		cfg := b.config(1, 1)
		first := b.run(cfg)
		formed(t, first)
		first.stop()
		cfg.Address = b.config(5, 1).Address
		moved := b.run(cfg)
		formed(t, moved)
		eventually(t, "the new address", func() bool {
			s, ok := moved.raft.server(moved.ID())
			return ok && string(s.Address) == cfg.advertised()
		}, moved)
		// Another node may use the old address.
		next := b.config(1, 0)
		next.Node, next.Join = "d2", []string{"127.0.0.5"}
		formed(t, moved, b.run(next))
	})
}

// TestOneOfTwoCopiesStops: a copy was accepted as a moved member while the original was down.
// When the original returns, one of the two must stop.
func TestOneOfTwoCopiesStops(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, nodes := three(t, nil)
		leader, followers := leaderOf(nodes...)
		original := followers[0]
		eventually(t, "the address book on disk", func() bool { _, err := os.Stat(original.book.path); return err == nil })
		original.kill()
		cfg := original.cfg
		cfg.Address, cfg.DataDir = b.config(6, 3).Address, t.TempDir()
		if err := os.CopyFS(cfg.DataDir, os.DirFS(original.cfg.DataDir)); err != nil {
			t.Fatal(err)
		}
		copied := b.run(cfg)
		formed(t, leader, followers[1], copied)
		back := b.run(original.cfg)
		select {
		case <-back.done:
		case <-copied.done:
			t.Error("the node that the members know has stopped")
		case <-time.After(patience):
			t.Fatal("neither node has stopped")
		}
		if !errors.Is(back.err, ErrCopied) || !strings.Contains(back.err.Error(), "delete it") {
			t.Errorf("Run: %v, want an error about a copy", back.err)
		}
		formed(t, leader, followers[1], copied)
		// The leader also stops a copy that could not reach any member at startup.
		_, err := onLeader(t.Context(), leader.base, func(ctx context.Context) (string, error) {
			return leader.members.admit(ctx, joinRequest{entry: back.self, Member: true})
		})
		if !errors.Is(err, ErrCopied) {
			t.Errorf("the leader's answer: %v, want ErrCopied", err)
		}
	})
}

// TestExpectZeroWithdraws: other nodes wait for a coordinator until it withdraws.
func TestExpectZeroWithdraws(t *testing.T) {
	b := newBed(t, 1)
	cfg := b.config(1, 0)
	cfg.FSM, cfg.Applied = &list{}, func() uint64 { return 0 }
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	own := bootstrapVote{Coordinator: n.id, Address: n.cfg.advertised(), ClusterID: "x"}
	rec, err := n.identity.Update(func(r *record) error { r.BootstrapVote = &own; return nil })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.bootstrap.step(t.Context(), rec.BootstrapVote, nil); err != nil {
		t.Fatal(err)
	}
	if p := n.identity.Get().BootstrapVote; p != nil {
		t.Errorf("the node still coordinates: %+v", p)
	}
}

// TestComesBackQuickly: the longer a node is down, the longer raft pauses between attempts to
// reach it. The node must not have to wait for that pause.
func TestComesBackQuickly(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, nodes := three(t, nil)
		leader, followers := leaderOf(nodes...)
		followers[0].kill()
		propose(t, leader, "meanwhile")
		time.Sleep(6 * time.Second) // long enough for raft to pause for seconds
		back := b.run(followers[0].cfg)
		began := time.Now()
		eventually(t, "the missed command", func() bool { return back.fsm.has("meanwhile") }, leader, back)
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the follower caught up after %v", took)
		}
	})
}

// TestOneFailedMessage: one of three voters is lost, and requests to it get no answer. A single message to
// the other follower fails. The next change does not wait for the lost voter.
func TestOneFailedMessage(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, failed := newBed(t, 3), make(chan string, 1000)
		var nodes []*running
		for i := range 3 {
			cfg := b.config(i+1, 3)
			cfg.Profile.Heartbeat, cfg.Profile.Election, cfg.Profile.LeaderLease = time.Second, time.Second, time.Second
			nodes = append(nodes, b.run(cfg, func(n *Node) {
				n.requests.timeout = 2 * patience
				await := n.transport.AwaitPeer
				n.transport.AwaitPeer = func(id string) bool { failed <- id; return await(id) }
			}))
		}
		formed(t, nodes...)
		leader, followers := leaderOf(nodes...)
		lost, other := followers[0], followers[1]
		leader.silent.Store(&lost.id)
		lost.kill()
		leader.noRaftTo.Store(&other.id)
		leader.closeDialed()
		for id := ""; id != other.id && leader.State().IsLeader; {
			select {
			case id = <-failed:
			case <-time.After(100 * time.Millisecond): // another node may have become leader
			}
		}
		leader.noRaftTo.Store(nil)
		insist(t, leader, "a change")
	})
}

// A leader that hears a fitter director only by datagrams tries again and again. That must not block its writes.
func TestTransfersToAnUnreachableVoter(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 3)
		var nodes []*running
		for i := range 3 {
			cfg := b.config(i+1, 3)
			cfg.Profile.Heartbeat, cfg.Profile.Election, cfg.Profile.LeaderLease = time.Second, time.Second, time.Second
			nodes = append(nodes, b.run(cfg))
		}
		formed(t, nodes...)
		leader, followers := leaderOf(nodes...)
		lost, alive := followers[0], []*running{leader, followers[1]}
		lost.kill()
		insist(t, leader, "a change")
		for range 3 {
			eventually(t, "a refusal before raft is asked", func() bool {
				leader, _ = leaderOf(alive...)
				err := leader.leadership.transferTo(leader.book.get(lost.id), "a test")
				return errors.Is(err, ErrRefused) && strings.Contains(err.Error(), "does not answer")
			}, alive...)
		}
		insist(t, leader, "another change")
	})
}

// TestWitnessWaitsForItsDirector: the only remaining director needs a large snapshot. The
// witness leads, sends the snapshot, and then transfers leadership.
func TestWitnessWaitsForItsDirector(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 3)
		var slowly atomic.Pointer[string]
		tweaks := []func(*Node){
			func(n *Node) {
				n.raftCfg.SnapshotThreshold, n.raftCfg.TrailingLogs, n.raftCfg.SnapshotInterval = 50, 10, 20*time.Millisecond
			},
			overRaft(func(conn net.Conn, id string) net.Conn {
				if to := slowly.Load(); to != nil && *to == id {
					return &slowConn{conn, 512 << 10}
				}
				return conn
			}),
		}
		var nodes []*running
		for i := range 3 {
			cfg := b.config(i+1, 3)
			cfg.Witness = i == 2
			nodes = append(nodes, b.run(cfg, tweaks...))
		}
		formed(t, nodes...)
		first, second, witness := nodes[0], nodes[1], nodes[2]
		eventually(t, "a director that leads", func() bool { s := witness.State(); return s.Leader != "" && s.Leader != witness.ID() })
		second.kill()
		for i := range 100 {
			insist(t, witness, fmt.Sprint(i)+strings.Repeat("x", 16<<10))
		}
		first.kill()
		id := second.ID()
		slowly.Store(&id)
		back := b.run(second.cfg, tweaks...)
		eventually(t, "the director leads", func() bool {
			select {
			case <-witness.done:
				t.Fatalf("the witness ended: %v", witness.err)
			default:
			}
			return back.State().IsLeader
		}, witness, back)
	})
}

// TestRaftUsesNoPipelines: see MaxRPCsInFlight in run.go.
func TestRaftUsesNoPipelines(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		r := b.run(b.config(1, 1))
		formed(t, r)
		if _, err := r.transport.AppendEntriesPipeline(raft.ServerID(r.ID()), "127.0.0.1:1"); !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
			t.Errorf("got %v", err)
		}
	})
}
