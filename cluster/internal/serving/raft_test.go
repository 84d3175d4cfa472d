package serving

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A fakeRaft elects leaders, and has no log. It asks the Runner wherever the transport does.
type fakeRaft struct{ *agent }

func (r fakeRaft) Leads() (term uint64, ok bool) {
	r.w.change(func() { term, ok = r.term, r.leader == r.host.id })
	return term, ok
}

func (r fakeRaft) Follows() bool {
	return locked(r.w, func() bool { return !r.stands && r.leader != r.host.id })
}

func (r fakeRaft) Voters() (all []lease.Voter) {
	for _, h := range r.w.hosts {
		all = append(all, lease.Voter{ID: h.id})
	}
	return all
}

func (r fakeRaft) Leader() string              { return locked(r.w, func() string { return r.leader }) }
func (r fakeRaft) StoredTerm() (uint64, error) { term, _ := r.Leads(); return term, nil }
func (r fakeRaft) Paired() bool                { return r.w.nodes == 2 }
func (r fakeRaft) Longest() time.Duration      { return r.w.profile.Stretch }
func (r fakeRaft) Name(id string) string       { return r.w.host(id).name }
func (fakeRaft) LastTerm() uint64              { return 1 }
func (r fakeRaft) LastIndex() uint64           { return 1 + locked(r.w, func() uint64 { return r.changes }) }
func (fakeRaft) Sole() bool                    { return false }
func (fakeRaft) Pair() bool                    { return false }
func (fakeRaft) Elected() uint64               { return 0 }
func (fakeRaft) IsMember(string) bool          { return true }

func (r fakeRaft) Heard(leader string, term uint64, _ time.Duration, _ func() time.Duration) func() {
	r.w.change(func() {
		if r.leader == leader && r.term == term {
			r.contact = now()
		}
	})
	return nil
}

func (r fakeRaft) StepDown(_ context.Context, term uint64) { r.follow("", term) }

// follow takes a message of that term, and returns this node's term.
func (r fakeRaft) follow(leader string, term uint64) (own uint64) {
	changed := false
	r.w.change(func() {
		if term >= r.term {
			changed = r.term != term || r.leader != leader
			r.term, r.leader, r.stands, r.contact = term, leader, false, now()
		}
		own = r.term
	})
	if changed {
		r.AdvanceSoon()
	}
	return own
}

// loop sends a leader's heartbeats, and makes a follower stand when they are missing.
func (r fakeRaft) loop(ctx context.Context) error {
	p := r.w.profile
	for timeout := r.w.between(p.Heartbeat, 2*p.Heartbeat); notify.Sleep(ctx, p.Heartbeat/10) && r.awake(); {
		if term, leads := r.Leads(); leads {
			r.beat(term)
			if r.Paired() && r.Runner.Pair().PeerOutlasts(term) { // rule 11 of package pair
				r.transfer(r.w.other(r.host))
			}
		} else if locked(r.w, func() bool { return now()-r.contact > timeout }) {
			timeout = r.w.between(p.Heartbeat, 2*p.Heartbeat)
			r.follow("", term)
			if r.MayPreVote(r.host.id) && r.poll(ctx, func(v *agent) bool { return v.MayPreVote(r.host.id) && fakeRaft{v}.Leader() == "" }) {
				r.Stand(ctx)
			}
		}
	}
	return nil
}

func (r fakeRaft) beat(term uint64) {
	for _, h := range r.w.hosts {
		if h == r.host {
			continue
		}
		go func() {
			ctx, cancel := context.WithTimeout(r.ctx, r.w.profile.Transport)
			defer cancel()
			sent := now()
			switch theirs, err := call(ctx, r.agent, h, func(v *agent) uint64 { return fakeRaft{v}.follow(r.host.id, term) }); {
			case err != nil:
			case theirs > term:
				r.follow("", theirs)
			default:
				r.RaftAnswered(h.id, term, sent, true)
			}
		}()
	}
}

// poll reports whether this node and those that agree are a majority.
func (r fakeRaft) poll(ctx context.Context, agrees func(*agent) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, r.w.profile.Election)
	defer cancel()
	answers := make(chan bool, r.w.nodes)
	for _, h := range r.w.hosts {
		go func() {
			agreed := h == r.host
			if !agreed {
				agreed, _ = call(ctx, r.agent, h, agrees)
			}
			answers <- agreed
		}()
	}
	for votes, open := 0, r.w.nodes; open > 0; open-- {
		if <-answers {
			votes++
		}
		if votes > r.w.nodes/2 {
			return true
		}
	}
	return false
}

func (r fakeRaft) Stand(ctx context.Context) {
	if r.identity.Get().Loan.Open() {
		return
	}
	var term uint64
	r.w.change(func() {
		term = r.term + 1
		r.term, r.voted, r.leader, r.stands, r.contact = term, term, "", true, now()
	})
	r.AdvanceSoon()
	won := r.poll(ctx, func(v *agent) bool { return fakeRaft{v}.vote(r.host.id, term) })
	if won && locked(r.w, func() bool { return r.stands }) && r.follow(r.host.id, term) == term {
		r.beat(term)
	}
}

func (r fakeRaft) vote(candidate string, term uint64) (granted bool) {
	decided := make(chan bool, 1)
	r.HandleVote(candidate, term, func(allowed bool) { decided <- allowed })
	select {
	case allowed := <-decided:
		if !allowed {
			return false
		}
	case <-r.ctx.Done():
		return false
	}
	r.w.change(func() {
		granted = term >= r.term && term > r.voted
		if granted {
			r.voted = term
		}
	})
	if granted {
		r.follow("", term)
	}
	r.VoteDecided(term, granted)
	return granted
}

// transfer does what a leader does in a planned move.
func (r fakeRaft) transfer(to *host) {
	ctx, cancel := context.WithTimeout(r.ctx, 2*time.Second)
	defer cancel()
	t := r.BeginTransfer(ctx, entry{ID: to.id, Name: to.name}, "a test")
	defer r.EndTransfer(t)
	_, _ = call(ctx, r.agent, to, func(v *agent) bool {
		v.Called(r.host.id)
		fakeRaft{v}.Stand(ctx)
		return true
	})
	r.AwaitTransfer(ctx, t)
}
