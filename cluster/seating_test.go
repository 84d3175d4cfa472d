package cluster

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// awaitSeats waits until the nodes agree on a leader, and on that number of voters among that number of members.
// It returns the nodes that vote, and the others.
func awaitSeats(t *testing.T, nodes []*running, seats, members int) (voters, others []*running) {
	t.Helper()
	eventually(t, "the voters", func() bool {
		voters, others = nil, nil
		first := leaseRaft{nodes[0].raft}.Voters()
		for _, r := range nodes {
			s := r.State()
			if s.Leader == "" || len(s.Members) != members || !slices.Equal(leaseRaft{r.raft}.Voters(), first) || !r.identity.Get().Member {
				return false
			}
			if _, votes := r.raft.otherVoters(); votes {
				voters = append(voters, r)
			} else {
				others = append(others, r)
			}
		}
		return len(first) == seats && len(voters) == seats
	}, nodes...)
	return voters, others
}

// TestFiveOfSevenVote moves votes for each reason. The watch fails the test if two leases overlap.
func TestFiveOfSevenVote(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		w, c := &watch{t: t, until: map[string]time.Duration{}}, &clinic{fitness: map[string]Fitness{}}
		b := newBed(t, 3)
		var (
			nodes   []*running
			configs = map[string]Config{}
			demoted sync.Map
		)
		for i, expect := range []int{3, 3, 3, 0, 0, 0, 0} {
			cfg := b.config(i+1, expect)
			cfg.Profile, cfg.lostAfter = leaseProfile, 2*time.Second
			cfg.Profile.Commit = 500 * time.Millisecond
			cfg.OnSwap = func(_, out, why string) { demoted.Store(out, why) }
			ownerOf(&cfg).fitness = c.of(cfg.Node)
			w.see(&cfg)
			nodes, configs[cfg.Node] = append(nodes, b.run(cfg)), cfg
		}
		voters, others := awaitSeats(t, nodes, 5, 7)
		propose(t, others[0], "through a non-voter")
		for _, r := range nodes {
			eventually(t, "the change", func() bool { return r.fsm.has("through a non-voter") }, r)
		}
		eventually(t, "a non-voter that hears the leader", func() bool {
			s := others[1].State()
			return s.Raft == "non-voter" && s.LeaderAge > 0 && s.LeaderAge < leaseProfile.Heartbeat
		}, nodes...)

		// Two of five are lost, so each promotion needs the new voter's own vote.
		leader, followers := leaderOf(voters...)
		lost := []*running{leader, followers[0]}
		nodes = slices.DeleteFunc(nodes, func(r *running) bool { return slices.Contains(lost, r) })
		for _, r := range lost {
			r.kill()
		}
		awaitSeats(t, nodes, 5, 7)
		for _, r := range lost {
			eventually(t, "a report", func() bool { _, ok := demoted.Load(r.cfg.Node); return ok })
			nodes = append(nodes, b.run(configs[r.cfg.Node]))
		}
		if _, others = awaitSeats(t, nodes, 5, 7); !slices.Equal(others, nodes[5:]) {
			t.Fatal("a node that has returned votes")
		}
		propose(t, others[0], "after the return")
		for _, r := range others {
			if to := r.leaseStatus().PromisedTo; to != "" {
				t.Errorf("the non-voter %s has granted a lease to %s", r.cfg.Node, to)
			}
		}

		holds := func(r *running) {
			t.Helper()
			eventually(t, "a lease of "+r.cfg.Node, func() bool { node, _ := w.held(); return node == r.cfg.Node }, nodes...)
		}
		c.set(others[1].cfg.Node, 1, "drained")
		if err := nodes[0].Transfer(t.Context(), others[1].cfg.Node); !errors.Is(err, ErrRefused) {
			t.Errorf("a transfer to an unfit non-voter: %v", err)
		}
		eventually(t, "a transfer to a non-voter", func() bool { return nodes[0].Transfer(t.Context(), others[0].cfg.Node) == nil }, nodes...)
		holds(others[0])
		_, others = awaitSeats(t, nodes, 5, 7)

		for _, r := range nodes {
			c.set(r.cfg.Node, 1, "drained")
		}
		c.set(others[0].cfg.Node, 0)
		holds(others[0])
		awaitSeats(t, nodes, 5, 7)
	})
}

// TestHalfASwapIsFinishedAfterARestart kills all nodes between a promotion and its demotion.
func TestHalfASwapIsFinishedAfterARestart(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 3)
		var (
			nodes   []*running
			configs []Config
		)
		for i, expect := range []int{3, 3, 3, 0, 0, 0} {
			cfg := b.config(i+1, expect)
			cfg.Profile, cfg.lostAfter = leaseProfile, time.Hour
			cfg.Profile.Lease, cfg.Profile.Commit = 0, 500*time.Millisecond // without leases the test may change raft's voters itself
			nodes, configs = append(nodes, b.run(cfg)), append(configs, cfg)
		}
		_, others := awaitSeats(t, nodes, 5, 6)
		eventually(t, "a promotion", func() bool {
			leader, _ := leaderOf(nodes...)
			return leader.raft.Load().AddVoter(raft.ServerID(others[0].ID()), raft.ServerAddress(others[0].cfg.advertised()), 0, 0).Error() == nil
		}, nodes...)
		for _, r := range nodes {
			r.kill()
		}
		for i, cfg := range configs {
			nodes[i] = b.run(cfg)
		}
		awaitSeats(t, nodes, 5, 6)
	})
}

// TestDrainedVotersCanBeStopped stops three directors that voted when they were drained.
func TestDrainedVotersCanBeStopped(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 3)
		var (
			nodes   []*running
			drained sync.Map
		)
		for i, expect := range []int{3, 3, 3, 0, 0, 0} {
			cfg := b.config(i+1, expect)
			cfg.Profile, cfg.lostAfter = leaseProfile, time.Hour
			cfg.Profile.Commit = 500 * time.Millisecond
			cfg.Drained = func(name string) bool { _, ok := drained.Load(name); return ok }
			nodes = append(nodes, b.run(cfg))
		}
		voters, others := awaitSeats(t, nodes, 5, 6)
		_, followers := leaderOf(voters...)
		for _, r := range followers[:3] {
			drained.Store(r.cfg.Node, true)
		}
		eventually(t, "a vote for the undrained director", func() bool {
			_, spare := awaitSeats(t, nodes, 5, 6)
			return slices.Contains(followers[:3], spare[0])
		}, nodes...)
		for _, r := range followers[:3] {
			r.kill()
		}
		eventually(t, "a write", func() bool {
			_, _, err := others[0].Propose(t.Context(), []byte("without the drained"))
			return err == nil
		}, others...)
	})
}
