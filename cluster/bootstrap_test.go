package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

func TestVoteFor(t *testing.T) {
	low := bootstrapVote{Coordinator: "aaaa", Address: "127.0.0.1:1", ClusterID: "x"}
	own := bootstrapVote{Coordinator: "bbbb", Address: "127.0.0.2:1", ClusterID: "y"}
	high := bootstrapVote{Coordinator: "cccc", Address: "127.0.0.3:1", ClusterID: "z"}
	tests := []struct {
		name   string
		has    record
		to     bootstrapVote
		want   *bootstrapVote
		refuse bool
	}{
		{name: "first", has: record{ID: "bbbb"}, to: high, want: &high},
		{name: "again", has: record{ID: "bbbb", BootstrapVote: &high}, to: high, want: &high},
		{name: "second coordinator", has: record{ID: "bbbb", BootstrapVote: &high}, to: low, want: &high, refuse: true},
		{name: "own gives way to lower", has: record{ID: "bbbb", BootstrapVote: &own}, to: low, want: &low},
		{name: "own stays before higher", has: record{ID: "bbbb", BootstrapVote: &own}, to: high, want: &own, refuse: true},
		{name: "has a cluster", has: record{ID: "bbbb", ClusterID: "y", BootstrapVote: &own}, to: low, want: &own, refuse: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			err := voteFor(&tt.has, tt.to)
			if (err != nil) != tt.refuse || err != nil && !errors.Is(err, ErrRefused) {
				t.Errorf("got error %v, want refusal %v", err, tt.refuse)
			}
			if diff := cmp.Diff(tt.want, tt.has.BootstrapVote); diff != "" {
				t.Errorf("vote (-want +got):\n%s", diff)
			}
		})
	}
}

func TestWithdrawn(t *testing.T) {
	p := bootstrapVote{Coordinator: "dddd", ClusterID: "y"}
	other := bootstrapVote{Coordinator: "aaaa", ClusterID: "x"}
	of := func(id string, has string, to *bootstrapVote) hello {
		return hello{entry: entry{ID: id}, ClusterID: has, Vote: to}
	}
	tests := []struct {
		name string
		says hello
		want bool
	}{
		{"still proposes", of("dddd", "", &p), false},
		{"created the cluster", of("dddd", "y", &p), false},
		{"voted for another", of("dddd", "", &other), true},
		{"has no vote", of("dddd", "", nil), true},
		{"in another cluster", of("dddd", "x", &other), true},
		{"another node says so", of("eeee", "", nil), false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := withdrawn(p, tt.says); got != tt.want {
				t.Errorf("got %v, want %v", got, tt.want)
			}
		})
	}
}

// TestOldHelloIsNoWithdrawal: a hello that the coordinator sent before its proposal does not
// cancel a later vote.
func TestOldHelloIsNoWithdrawal(t *testing.T) {
	b := newBed(t, 2)
	cfg := b.config(1, 2)
	cfg.FSM, cfg.Applied = &list{}, func() uint64 { return 0 }
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	given := bootstrapVote{Coordinator: "0000000000000000", Address: "127.0.0.2:1", ClusterID: "x"}
	idle := []hello{{entry: entry{ID: given.Coordinator, Name: "d2"}, Expect: 2}}

	before := n.identity.Get().BootstrapVote
	if _, err := n.identity.Update(func(r *record) error { return voteFor(r, given) }); err != nil {
		t.Fatal(err)
	}
	if _, err := n.bootstrap.step(t.Context(), before, idle); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(&given, n.identity.Get().BootstrapVote); diff != "" {
		t.Fatalf("after an older hello: vote (-want +got):\n%s", diff)
	}
	if _, err := n.bootstrap.step(t.Context(), n.identity.Get().BootstrapVote, idle); err != nil {
		t.Fatal(err)
	}
	if p := n.identity.Get().BootstrapVote; p != nil {
		t.Errorf("the coordinator has withdrawn, but the vote is kept: %+v", p)
	}
}

func TestChooseVoters(t *testing.T) {
	a, b := entry{ID: "a", Name: "d1", Address: "1"}, entry{ID: "b", Name: "d2", Address: "2"}
	w, x := entry{ID: "0", Name: "w1", Address: "3", Witness: true}, entry{ID: "1", Name: "w2", Address: "4", Witness: true}
	tests := []struct {
		name        string
		nodes       []entry
		coordinator string
		want        []entry
		err         string
	}{
		{"directors first", []entry{w, b, a}, "a", []entry{a, b}, ""},
		{"the coordinator always", []entry{a, b, w}, "0", []entry{w, a}, ""},
		{"only witnesses", []entry{w, x}, "0", nil, "witnesses"},
		{"one name", []entry{a, {ID: "c", Name: "d1", Address: "9"}}, "a", nil, "named d1"},
		{"one address", []entry{a, {ID: "c", Name: "d3", Address: "1"}}, "a", nil, "same address"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := chooseVoters(tt.nodes, tt.coordinator, 2)
			if tt.err == "" && err != nil || tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err)) {
				t.Fatalf("got error %v, want %q", err, tt.err)
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// clusters returns the distinct cluster ids of the nodes.
func clusters(nodes []*running) map[string]bool {
	ids := map[string]bool{}
	for _, r := range nodes {
		if id := r.identity.Get().ClusterID; id != "" {
			ids[id] = true
		}
	}
	return ids
}

// bootstrapped waits until all nodes are members of one cluster.
func bootstrapped(t *testing.T, nodes []*running) {
	t.Helper()
	eventually(t, "one cluster of all", func() bool {
		if got := clusters(nodes); len(got) > 1 {
			t.Fatalf("several clusters: %v", got)
		}
		return isFormed(nodes)
	}, nodes...)
}

func TestBootstrapsOneCluster(t *testing.T) {
	for lane := range 5 {
		t.Run(fmt.Sprint(lane), func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				for round := range 8 {
					hosts := 3 + round%2 // as many as expected, or one more
					b := newBed(t, hosts)
					var nodes []*running
					for i := range hosts {
						nodes = append(nodes, b.run(b.config(i+1, 3)))
					}
					bootstrapped(t, nodes)
					for _, r := range nodes {
						r.kill()
					}
				}
			})
		})
	}
}

func TestBootstrapsAlone(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		cfg := b.config(1, 1)
		first := b.run(cfg)
		formed(t, first)
		propose(t, first, "alone")
		first.stop()
		// The data directory contains the cluster's id.
		second := b.run(cfg)
		formed(t, second)
		eventually(t, "the log", func() bool { return second.fsm.has("alone") })
		if first.State().ClusterID != second.State().ClusterID {
			t.Error("a restart created another cluster")
		}
	})
}

// TestBootstrapCrash stops every node once at a step of bootstrap and starts it
// again. The nodes must end up in one cluster. At the step "voted" a vote is recorded
// but the answer is lost.
func TestBootstrapCrash(t *testing.T) {
	for _, step := range []string{"coordinating", "voted", "created", "bootstrapped"} {
		for _, extra := range []int{0, 1} {
			t.Run(fmt.Sprintf("%s with %d nodes", step, 3+extra), func(t *testing.T) {
				onFakeClock(t, func(t *testing.T) {
					b := newBed(t, 3+extra)
					crashed := errors.New("crash")
					var nodes []*running
					for i := range 3 + extra {
						once := false
						nodes = append(nodes, b.run(b.config(i+1, 3), func(n *Node) {
							n.crashAt = func(at string) error {
								if at != step || once {
									return nil
								}
								once = true
								return crashed
							}
						}))
					}
					restarts := 0
					eventually(t, "one cluster of all", func() bool {
						for i, r := range nodes {
							select {
							case <-r.done:
								if !errors.Is(r.err, crashed) {
									t.Fatalf("%s: %v", r.cfg.Node, r.err)
								}
								restarts++
								nodes[i] = b.run(r.cfg)
							default:
							}
						}
						if got := clusters(nodes); len(got) > 1 {
							t.Fatalf("several clusters: %v", got)
						}
						return isFormed(nodes)
					}, nodes...)
					if restarts == 0 && step != "voted" {
						t.Errorf("no node reached the step %q", step)
					}
				})
			})
		}
	}
}

// TestCoordinatorStoppedWhileWriting: the node crashes between raft's two writes of the first
// configuration. Its log has a term, but no entry.
func TestCoordinatorStoppedWhileWriting(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		cfg := b.config(1, 1)
		stop := errors.New("stop")
		first := b.run(cfg, func(n *Node) {
			n.crashAt = func(step string) error {
				if step != "created" {
					return nil
				}
				return errors.Join(stop, n.raft.store.SetUint64([]byte("CurrentTerm"), 1))
			}
		})
		<-first.done
		if !errors.Is(first.err, stop) {
			t.Fatal(first.err)
		}
		second := b.run(cfg)
		formed(t, second)
	})
}

func TestNoVoteAfterBootstrap(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 2)
		nodes := []*running{b.run(b.config(1, 2)), b.run(b.config(2, 2))}
		formed(t, nodes...)
		for _, r := range nodes {
			if err := r.bootstrap.answerVote([]byte(`{"founder":"0","address":"x","cluster_id":"other","expect":2}`)); !errors.Is(err, ErrRefused) {
				t.Errorf("%s: got %v, want ErrRefused", r.cfg.Node, err)
			}
		}
	})
}

// TestVoterWaitsForItsCoordinator: a coordinator that is gone may have created the
// cluster, so the votes for it stay valid until it comes back.
func TestVoterWaitsForItsCoordinator(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 3)
		// The node with the lowest id coordinates. It stops right before it creates the cluster.
		stop := errors.New("stop")
		crash := func(n *Node) {
			n.crashAt = func(step string) error {
				if step == "created" {
					return stop
				}
				return nil
			}
		}
		nodes := []*running{b.run(b.config(1, 3), crash), b.run(b.config(2, 3), crash), b.run(b.config(3, 3), crash)}
		var coordinator *running
		var rest []*running
		eventually(t, "the coordinator is gone", func() bool {
			for i, r := range nodes {
				select {
				case <-r.done:
					coordinator, rest = r, append(append(rest, nodes[:i]...), nodes[i+1:]...)
					return true
				default:
				}
			}
			return false
		})
		fourth := b.run(b.config(4, 3)) // three of the four nodes are running again
		for _, r := range rest {
			eventually(t, "the reason for waiting", func() bool { return strings.Contains(r.State().Waiting, "does not answer") }, r)
		}
		if got := clusters(append(rest, fourth)); len(got) > 0 {
			t.Fatalf("clusters %v without the coordinator", got)
		}
		bootstrapped(t, append(rest, fourth, b.run(coordinator.cfg)))
	})
}

func TestWipedMajorityDoesNotBootstrap(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, nodes := three(t, nil)
		propose(t, nodes[2], "precious")
		id := nodes[2].State().ClusterID
		for _, r := range nodes[:2] {
			r.kill()
			if err := os.RemoveAll(r.cfg.DataDir); err != nil {
				t.Fatal(err)
			}
		}
		var wiped []*running
		for _, r := range nodes[:2] {
			wiped = append(wiped, b.run(r.cfg))
		}
		for _, r := range wiped {
			eventually(t, "the reason for waiting names the leader", func() bool { return strings.Contains(r.State().Waiting, "knows a leader") }, r)
		}
		// The emptied nodes and a new one could bootstrap, but the survivor has a cluster.
		fourth := b.config(4, 3)
		wiped = append(wiped, b.run(fourth))
		eventually(t, "the reason for waiting names the leader", func() bool { return strings.Contains(wiped[2].State().Waiting, "knows a leader") }, wiped...)
		for _, r := range wiped {
			if rec := r.identity.Get(); rec.ClusterID != "" && rec.ClusterID != id {
				t.Errorf("%s is in cluster %s", r.cfg.Node, rec.ClusterID)
			}
		}
	})
}

func TestExpectMustAgree(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 2)
		first := b.run(b.config(1, 2))
		second := b.run(b.config(2, 3))
		for _, r := range []*running{first, second} {
			eventually(t, "the reason for waiting", func() bool { return strings.Contains(r.State().Waiting, "make them equal") }, r)
		}
		if got := clusters([]*running{first, second}); len(got) > 0 {
			t.Errorf("clusters %v", got)
		}
	})
}

// TestSlowNameFoundsNoSecondCluster starts a node that would create a cluster alone, if it did not wait for its lookup.
func TestSlowNameFoundsNoSecondCluster(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		first := b.run(b.config(1, 1))
		formed(t, first)
		cfg := b.config(2, 1)
		cfg.Join = []string{"d1"}
		formed(t, first, b.run(cfg, func(n *Node) {
			n.joinList.Lookup = func(ctx context.Context, _ string) ([]netip.Addr, error) {
				notify.Sleep(ctx, 500*time.Millisecond)
				return []netip.Addr{first.cfg.Address}, nil
			}
		}))
	})
}
