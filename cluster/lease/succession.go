package lease

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
)

// A successor is a follower's part in the protocol: it takes over from a leader whose lease has
// ended.
type successor struct {
	*core
	former  string        // id of the leader
	ended   time.Duration // the end of the promise to it
	attempt time.Duration // this node does not stand for election before this time
	poll    *poll         // in progress; nil: none
	polls   uint64        // so far
	yielded time.Duration // until then this node leaves the election to another node
	stands  time.Duration // until then an election may give this node the lease at once

	noted  time.Duration // the end of the last promise that has run out
	excuse leasing.Excuse
}

// A poll asks the voters whether they would elect this node in place of the former leader. Without
// a poll, a node that has merely missed some messages would depose its leader: a candidate's higher
// term ends the current one, even if the candidate loses.
type poll struct {
	request  PollRequest
	began    time.Duration
	deadline time.Duration
	voters   int
	willing  int
	wait     time.Duration            // the shortest wait that a voter has reported; 0: none
	open     map[string]bool          // voters that have not answered
	again    map[string]time.Duration // when to re-poll the voters whose grant is about to end
}

// succeed makes this node stand for election as soon as the leader's lease has ended, as far as
// this node knows. Raft's own timers are much longer, and random.
func (s *successor) succeed(now time.Duration) {
	s.follow(now)
	if s.poll != nil {
		s.advancePoll(now)
		return
	}
	former, until := s.promise.leader, s.promise.until
	if !s.maySucceed(former) {
		return
	}
	if over := leaseEnd(until); now < over {
		s.wake(over)
		return
	}
	if leader := s.cfg.Raft.Leader(); leader != "" && leader != former { // the former leader has a successor
		return
	}
	if s.former != former || s.ended != until {
		s.former, s.ended, s.attempt = former, until, leaseEnd(until)
		if turn := s.turn(former); turn > 0 { // the votes for the first in line wait for the promises to end
			s.attempt = until + turn
		}
	}
	if at := max(s.attempt, s.yielded, s.excuse.Until); now < at {
		s.wake(at)
		return
	}
	s.beginPoll(now)
}

// follow watches the promise to another node.
func (s *successor) follow(now time.Duration) {
	p := &s.promise
	switch {
	case p.leader == "" || p.leader == s.cfg.ID:
	case s.grantedLong && now < leaseEnd(p.until):
		s.stayFollower()
	case now >= leaseEnd(p.until) && s.noted != p.until:
		s.noted = p.until
		s.renewal.NoteFailover(p.leader, s.granted, p.until)
	}
}

// stayFollower keeps raft's timers from running out during a long lease. A candidate takes no part in the succession.
func (s *successor) stayFollower() {
	if p := &s.promise; p.applies(stayFollower) {
		s.cfg.Node.Heard(p.leader, p.term)
	}
}

// noteStall gives the leader time to be heard if this node has not run for a while.
func (s *successor) noteStall(now time.Duration) {
	if s.renewal.Stalled(now, s.due) {
		s.renewal.Excuse(&s.excuse, now, s.promise.until)
	}
}

// maySucceed reports whether this node may stand for election once the lease of former has
// ended.
func (s *successor) maySucceed(former string) bool {
	return former != "" && former != s.cfg.ID && !s.cfg.NoSuccession && !s.cfg.Witness && s.cfg.Raft.Follows() && s.promise.pending == 0
}

// turn returns how long this node leaves the succession to the directors that precede it. Their
// order depends on the fitness that the former leader last reported. A director that is missing
// from the report did not answer the leader, so nobody waits for it. If this node is missing too, the
// leader was new, and such a director counts as eligible.
func (s *successor) turn(former string) time.Duration {
	own := s.Told()
	_, complete := s.others[s.cfg.ID]
	wait, fitter := time.Duration(0), false
	for _, v := range s.cfg.Raft.Voters() {
		f, reported := s.others[v.ID]
		if v.ID == former || v.ID == s.cfg.ID || v.Witness || complete && !reported {
			continue
		}
		f = f.Bounded()
		if comesFirst(f, v.ID, own, s.cfg.ID) {
			wait += s.cfg.Timing.Stagger
		}
		fitter = fitter || f.Fitter(own)
	}
	if fitter { // their promises may end a little later, and they may need a second attempt
		wait += s.cfg.Timing.Lease / 2
	}
	return wait
}

// beginPoll sends a poll to the other voters.
func (s *successor) beginPoll(now time.Duration) {
	term, _ := s.cfg.Raft.Leads()
	lastTerm, lastIndex := s.cfg.Raft.LastTerm(), s.cfg.Raft.LastIndex()
	voters := s.cfg.Raft.Voters()
	if !slices.ContainsFunc(voters, func(v Voter) bool { return v.ID == s.cfg.ID }) {
		return
	}
	s.polls++
	s.poll = &poll{
		request: PollRequest{Term: term, LastIndex: lastIndex, LastTerm: lastTerm, Fitness: s.Told()},
		began:   now, deadline: now + s.cfg.Timing.Lease/2,
		voters: len(voters), willing: 1, open: map[string]bool{}, again: map[string]time.Duration{},
	}
	for _, v := range voters {
		if v.ID != s.cfg.ID {
			s.poll.open[v.ID] = true
			s.cfg.Node.Poll(v.ID, s.polls, s.poll.request)
		}
	}
	s.advancePoll(now)
}

// Polled handles a voter's answer to a poll. The zero PollAnswer means that there was no answer.
func (s *successor) Polled(voter string, round uint64, answer PollAnswer) {
	p, now := s.poll, s.cfg.Now()
	if p == nil || round != s.polls || !p.open[voter] {
		return
	}
	if answer.Wait > s.cfg.Timing.Lease { // this node has missed the long request
		s.stayFollower()
	}
	switch {
	case answer.Free:
		p.willing++
	case answer.Wait > 0 && s.promise.isWithdrawn(): // the voter is about to hear of that too
		p.again[voter] = now + min(answer.Wait, s.interval()/5)
		s.wake(p.again[voter])
		return
	case answer.Wait > 0 && answer.Wait <= s.interval(): // a leader's messages reach some voters a little later than others
		p.again[voter] = now + answer.Wait
		s.wake(now + answer.Wait)
		return
	case answer.Wait > 0 && (p.wait == 0 || answer.Wait < p.wait):
		p.wait = answer.Wait
	}
	delete(p.open, voter)
	s.advancePoll(now)
}

// advancePoll ends the poll when a majority agrees, or when no further answer is expected.
func (s *successor) advancePoll(now time.Duration) {
	p := s.poll
	if p.willing > p.voters/2 {
		s.poll = nil
		s.stand(now)
		return
	}
	// Usually the former leader is lost and does not answer. Wait for it only briefly.
	if len(p.open) == 1 && p.open[s.former] && p.voters > 2 {
		p.deadline = min(p.deadline, now+s.interval())
	}
	if now < p.deadline && len(p.open) > 0 {
		s.wake(p.deadline)
		s.pollAgain(now)
		return
	}
	s.poll = nil
	if p.wait > 0 {
		s.attempt = p.began + min(p.wait, s.cfg.Timing.Lease)
	} else { // no voter has named a lease as its reason
		s.attempt = now + s.interval()
	}
	s.wake(max(s.attempt, now+time.Millisecond))
}

// pollAgain repeats the poll for the voters whose grant has ended since their answer.
func (s *successor) pollAgain(now time.Duration) {
	ids := make([]string, 0, len(s.poll.again))
	for id := range s.poll.again {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		if at := s.poll.again[id]; now < at {
			s.wake(at)
			continue
		}
		delete(s.poll.again, id)
		s.cfg.Node.Poll(id, s.polls, s.poll.request)
	}
}

// stand makes this node stand for election, unless the leader has renewed its lease or this node
// has left the election to another node since the poll began.
func (s *successor) stand(now time.Duration) {
	if s.promise.leader != s.former || s.promise.until != s.ended || !s.maySucceed(s.former) || now < max(s.yielded, s.excuse.Until) || !s.promise.yield(now, s.cfg.ID) {
		s.wake(now + s.interval())
		return
	}
	s.tenures.stands(s.cfg.Node.Name(s.former), leaseEnd(s.ended), now)
	s.stands = now + s.cfg.Timing.Lease
	s.attempt = now + s.cfg.Timing.Heartbeat // raft's timers are next
	s.cfg.Node.Stand()
}

// Stands reports whether this node can get the lease immediately if it wins the current
// election.
func (s *successor) Stands() bool { return s.cfg.Now() < s.stands }

// HandlePoll answers a poll sent by the node from. Two candidates would split the votes, which costs an
// election timeout. So this node refuses if it may stand for election itself, precedes the other
// node and has the same log. It also refuses while it serves alone, since the winner would get no lease.
// If it agrees, it leaves the election to the other node for a while.
func (s *successor) HandlePoll(from string, r PollRequest) PollAnswer {
	now := s.cfg.Now()
	term, _ := s.cfg.Raft.Leads()
	lastTerm, lastIndex := s.cfg.Raft.LastTerm(), s.cfg.Raft.LastIndex()
	s.noteStall(now)
	wait := max(s.promise.leaseBinds(now, from), s.excuse.Until-now)
	older := r.LastTerm < lastTerm || r.LastTerm == lastTerm && r.LastIndex < lastIndex
	same := r.LastTerm == lastTerm && r.LastIndex == lastIndex
	mine := same && now >= leaseEnd(s.promise.until) && s.maySucceed(s.promise.leader) && comesFirst(s.Told(), s.cfg.ID, r.Fitness.Bounded(), from)
	mayVote := s.cfg.Raft.Follows() && s.promise.pending == 0 && term <= r.Term && !older
	free := wait == 0 && !mine && mayVote && !s.servesAlone() && s.promise.yield(now, from)
	if free {
		s.yielded = now + s.cfg.Timing.Heartbeat/2
	}
	// The other node lacks entries and does not get this node's vote. Do not wait for it.
	if wait == 0 && older && s.ended == s.promise.until && now >= s.stands && s.attempt > now {
		s.attempt = now
		s.wake(now)
	}
	return PollAnswer{Free: free, Wait: wait}
}
