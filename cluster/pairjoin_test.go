package cluster

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// A stopper lets raft's messages reach a joining node until the leader has come to a step of the join.
type stopper struct {
	net.Conn
	reached func() bool
}

func (s stopper) Write(b []byte) (int, error) {
	if s.reached() {
		return 0, errors.New("cut off")
	}
	return s.Conn.Write(b)
}

// stopRaftAt is a tweak for the leader. Its first joiner gets no message of raft from the step on.
func stopRaftAt(step func(n *Node) bool, over <-chan struct{}) func(*Node) {
	return func(n *Node) {
		dial := n.dial
		n.dial = func(ctx context.Context, stream, id, address string) (net.Conn, error) {
			conn, err := dial(ctx, stream, id, address)
			if err != nil || stream != peer.StreamRaft {
				return conn, err
			}
			return stopper{conn, func() bool {
				select {
				case <-over:
					return false
				default:
					return step(n)
				}
			}}, nil
		}
	}
}

// bootingAlone lets a node serve without a leader, although its list does not read ahead.
func bootingAlone(c Config) Config {
	c.Pair.ReadAhead = func(uint64, func(uint64, *raft.Log) error) error { return nil }
	return c
}

func hasTwoVoters(n *Node) bool { _, two := n.otherHalf(); return two }

// TestSurvivorOutlastsAJoiner loses a node at each step of its join.
func TestSurvivorOutlastsAJoiner(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		step             func(*Node) bool
		first, restarted bool
	}{
		"as a non-voter":                   {step: func(n *Node) bool { return len(n.raft.servers()) == 2 }},
		"before its promotion is stored":   {step: hasTwoVoters},
		"in a first join, with a restart":  {step: hasTwoVoters, first: true, restarted: true},
		"after its promotion is committed": {step: func(n *Node) bool { return n.raft.committedPair() }},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				h := newWatchedBed(t)
				c1, c2, over := h.config(1, 1), h.config(2, 0), make(chan struct{})
				if !tc.first {
					d1, d2 := h.half(c1), h.half(c2)
					awaitPaired(t, d1, d2)
					lose(t, d2, d1)
					mustRecover(t, d1, "d2")
					awaitSuperseded(t, h.half(c2))
					d1.kill()
				}
				d1 := h.half(c1, stopRaftAt(tc.step, over))
				propose(t, d1, "before")
				d2 := h.half(c2)
				eventually(t, "the step", func() bool { return tc.step(d1.Node) }, d1, d2)
				d2.kill()
				close(over)
				if s, _ := d1.raft.server(d2.id); s.Suffrage == raft.Nonvoter {
					propose(t, d1, "after")
					awaitPaired(t, d1, h.half(c2))
					return
				}
				if peer := d1.identity.Get().Peer.ID; peer != d2.id {
					t.Fatalf("%s has a vote, but the peer on record is %q", d2.id, peer)
				}
				if tc.restarted {
					d1.kill()
					d1 = h.half(bootingAlone(c1))
				}
				eventually(t, "a survivor that serves alone", func() bool { s := d1.State(); return s.Pair.Alone && !s.Pair.HearsPeer && !s.IsLeader }, d1)
				mustRecover(t, d1, "d2")
				propose(t, d1, "after")
				awaitSuperseded(t, h.half(c2)) // although it may never have followed the rules
				d2 = h.half(c2)
				awaitPaired(t, d1, d2)
				eventually(t, "both commands", func() bool { return d2.fsm.has("before") && d2.fsm.has("after") }, d2)
			})
		})
	}
}

// TestSuccessorSupersedes boots a replaced half while the survivor is down.
func TestSuccessorSupersedes(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		h, _, c2, d1, d2 := newHalves(t)
		lose(t, d2, d1)
		mustRecover(t, d1, "d2")
		c3 := h.config(3, 2)
		d3 := h.half(c3)
		awaitPaired(t, d1, d3)
		lose(t, d1, d3)
		c2.Join = []string{"127.0.0.1", "127.0.0.3"}
		c2.Profile, c2.Pair.Wanted = leaseProfile, true // without a carrier it never claims, and no frame reaches it
		awaitSuperseded(t, h.run(c2))
	})
}

// TestJoinerWithoutALogIsSuperseded: a node can get its vote before it has stored any entry.
func TestJoinerWithoutALogIsSuperseded(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		h, _, _, d1, d2 := newHalves(t)
		former := d1.State().ClusterID
		lose(t, d2, d1)
		mustRecover(t, d1, "d2")
		awaitSuperseded(t, h.half(h.config(2, 2), func(n *Node) {
			if _, err := n.identity.Update(func(r *record) error { r.ClusterID = former; return nil }); err != nil {
				t.Fatal(err)
			}
		}))
	})
}

// An idle pair sends its beacons at the usual rate, and needs no further packets for the lease.
func TestBeaconsCarryTheLease(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		h := newWatchedBed(t)
		var beacons, others atomic.Int32
		count := func(n *Node) {
			setField(n.port.Datagrams, func(fd int, b []byte, to unix.Sockaddr) error {
				if string(b[:4]) == "IHB1" {
					beacons.Add(1)
				} else {
					others.Add(1)
				}
				return h.network.sendTo(fd, b, to)
			}, "sendTo")
		}
		d1, d2 := h.half(h.config(1, 1), count), h.half(h.config(2, 0), count)
		awaitPaired(t, d1, d2)
		time.Sleep(3 * time.Second)
		beacons.Store(0)
		others.Store(0)
		time.Sleep(60 * d1.cfg.Profile.Interval())
		if b, o := beacons.Load(), others.Load(); b < 118 || b > 122 || o > 8 { // sessions have hellos
			t.Errorf("%d beacons and %d other packets in 60 intervals", b, o)
		}
	})
}
