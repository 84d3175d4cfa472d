package lease

import (
	"slices"
	"time"
)

// An entry of the log. Only terms and configurations matter here.
type entry struct {
	term   uint64
	voters []Voter // nil: no configuration
}

// raft is the part of a host that elects a leader and replicates the configuration: the parts
// of raft that the lease depends on, hashicorp/raft's quirks included. Messages carry the whole log.
type raft struct {
	h          *host
	role       string // "" follower, "candidate", "leader"
	leader     string
	heard      time.Duration // from the leader, by the clock
	elected    uint64        // the last term in which it led
	unseen     bool          // the machine does not run before the next leadership has ended
	commit     int           // entries
	votes      map[string]bool
	match      map[string]int           // entries that a follower has
	replied    map[string]time.Duration // send time of the last message that it answered
	ticked     time.Duration            // when the leader last checked its followers
	timer      int
	asksAround bool // for pre-votes, for which hashicorp/raft becomes a candidate
	giving     bool // a transfer is under way
	changing   bool // a voter change is under way
}

// Leads implements Raft.
func (r *raft) Leads() (uint64, bool) { return r.h.term, r.role == "leader" }

// Follows implements Raft.
func (r *raft) Follows() bool { return r.role == "" && !r.asksAround }

// Leader implements Raft.
func (r *raft) Leader() string { return r.leader }

// LastTerm implements Raft.
func (r *raft) LastTerm() uint64 {
	if r.h.w.seeded == extendAlways {
		return 0
	}
	return r.h.log[len(r.h.log)-1].term
}

// LastIndex implements Raft.
func (r *raft) LastIndex() uint64 { return uint64(len(r.h.log)) }

func (r *raft) configuration() (voters []Voter, index int) {
	for i := len(r.h.log); i > 0; i-- {
		if v := r.h.log[i-1].voters; v != nil {
			return v, i
		}
	}
	return nil, 0
}

// Voters implements Raft.
func (r *raft) Voters() []Voter { voters, _ := r.configuration(); return voters }

// Sole implements Raft. A node that will become the second voter is already a member.
func (r *raft) Sole() bool { return len(r.Voters()) == 1 && r.isVoter() && !r.changing }

// Pair implements Raft.
func (r *raft) Pair() bool {
	voters, index := r.configuration()
	return len(voters) == 2 && r.isVoter() && !voters[0].Witness && !voters[1].Witness && index <= r.commit
}

func (r *raft) isVoter() bool {
	return slices.ContainsFunc(r.Voters(), func(v Voter) bool { return v.ID == r.h.id })
}

// send sends one of raft's requests.
func (r *raft) send(to string, do func(*host)) {
	if r.h.w.noRaft[to] <= r.h.w.now {
		r.h.send(to, do)
	}
}

// begin starts a follower.
func (r *raft) begin() { r.heard = r.h.clock(); r.wait() }

// wait makes the follower stand for election when it hears from no leader.
func (r *raft) wait() {
	r.timer++
	timer, timeout := r.timer, r.h.profile.Heartbeat+r.h.w.upTo(r.h.profile.Heartbeat)
	r.h.after(timeout, func() {
		if r.timer != timer {
			return
		}
		if r.role != "leader" && r.h.clock()-r.heard >= r.h.profile.Heartbeat {
			r.leader = ""
			r.preVote()
		}
		r.wait()
	})
}

// follow makes this node a follower in term.
func (r *raft) follow(term uint64) {
	if term > r.h.term {
		r.h.term, r.h.votedFor = term, ""
	}
	r.asksAround = false
	if r.role != "" {
		r.role, r.leader, r.heard = "", "", r.h.clock()
		r.h.machine.Advance()
	}
}

// preVote asks whether an election could be won.
func (r *raft) preVote() {
	if !r.isVoter() {
		return
	}
	r.asksAround = true
	if !r.h.machine.MayPreVote(r.h.id) {
		return
	}
	willing, voters, term := 1, len(r.Voters()), r.h.term
	if willing > voters/2 {
		r.stand(false)
		return
	}
	lastTerm, last := r.LastTerm(), r.LastIndex()
	for _, v := range r.Voters() {
		if v.ID == r.h.id {
			continue
		}
		r.send(v.ID, func(peer *host) {
			t, l := peer.LastTerm(), peer.LastIndex()
			if l := peer.raft.leader; l != "" && l != r.h.id {
				return
			}
			if lastTerm < t || lastTerm == t && last < l || !peer.machine.MayPreVote(r.h.id) {
				return
			}
			peer.send(r.h.id, func(*host) {
				if willing++; willing == voters/2+1 && r.h.term == term && r.role == "" && r.leader == "" {
					r.stand(false)
				}
			})
		})
	}
}

// stand begins an election. If it is forced, even voters that hear from a leader vote.
func (r *raft) stand(forced bool) {
	if !r.isVoter() || r.role == "leader" {
		return
	}
	h := r.h
	h.term++
	h.votedFor, r.role, r.leader = h.id, "candidate", ""
	r.votes = map[string]bool{h.id: true}
	h.w.log("%s stands in term %d", h.id, h.term)
	h.machine.Advance()
	term := h.term
	lastTerm, last := r.LastTerm(), r.LastIndex()
	for _, v := range r.Voters() {
		if v.ID == h.id {
			continue
		}
		r.send(v.ID, func(peer *host) {
			peer.machine.HandleVote(h.id, term, func(pass bool) {
				if !pass {
					return
				}
				peer.after(0, func() {
					granted := peer.raft.vote(h.id, term, lastTerm, last, forced)
					peer.machine.VoteDecided(term, granted)
					if granted {
						peer.send(h.id, func(*host) { r.won(peer.id, term) })
					}
				})
			})
		})
	}
	r.won(h.id, term)
	timer := r.timer
	h.after(h.profile.Election+h.w.upTo(h.profile.Election), func() {
		if r.role == "candidate" && h.term == term && r.timer >= timer {
			r.role = ""
			h.machine.Advance()
		}
	})
}

func (r *raft) vote(candidate string, term, lastTerm, last uint64, forced bool) bool {
	if r.leader != "" && r.leader != candidate && !forced || term < r.h.term {
		return false
	}
	if term > r.h.term {
		r.follow(term)
		r.leader = ""
	}
	t, l := r.LastTerm(), r.LastIndex()
	if lastTerm < t || lastTerm == t && last < l || r.h.votedFor != "" && r.h.votedFor != candidate {
		return false
	}
	r.h.votedFor, r.heard = candidate, r.h.clock()
	return true
}

// won counts a vote.
func (r *raft) won(voter string, term uint64) {
	if r.role != "candidate" || r.h.term != term {
		return
	}
	r.votes[voter] = true
	if !r.majority(func(id string) bool { return r.votes[id] }) {
		return
	}
	h := r.h
	r.role, r.leader, r.giving = "leader", h.id, false
	r.match, r.replied = map[string]int{}, map[string]time.Duration{}
	for _, v := range r.Voters() {
		r.replied[v.ID] = h.clock()
	}
	h.log = append(slices.Clip(h.log), entry{term: h.term})
	h.w.log("%s leads in term %d", h.id, h.term)
	h.w.tempt()
	if r.elected = term; r.unseen || h.w.stuck && h.w.rng.IntN(8) == 0 {
		r.unseen = false
		r.append(term)
		r.follow(term)
		return
	}
	r.replicate(term)
	h.machine.Advance()
}

func (r *raft) majority(has func(id string) bool) bool {
	voters, n := r.Voters(), 0
	for _, v := range voters {
		if has(v.ID) {
			n++
		}
	}
	return n > len(voters)/2
}

// replicate repeatedly sends the log to all voters.
func (r *raft) replicate(term uint64) {
	h := r.h
	if r.role != "leader" || h.term != term {
		return
	}
	now := h.clock()
	for _, v := range r.Voters() {
		if h.machine.Strained() && h.machine.Follows(term, v.ID) && now-r.ticked < h.profile.LeaderLease { // the transport answers the heartbeat
			r.replied[v.ID] = now
		}
	}
	r.ticked = now
	if !r.majority(func(id string) bool { return id == h.id || now-r.replied[id] < h.profile.LeaderLease }) {
		r.follow(h.term)
		return
	}
	r.append(term)
	h.after(h.profile.Heartbeat/10, func() { r.replicate(term) })
}

func (r *raft) append(term uint64) {
	h, now := r.h, r.h.clock()
	log, commit := h.log, r.commit
	r.match[h.id] = len(log)
	for _, v := range r.Voters() {
		if v.ID == h.id {
			continue
		}
		r.send(v.ID, func(peer *host) {
			if !peer.raft.take(h.id, term, log, commit) {
				later := peer.term
				peer.send(h.id, func(h *host) {
					if later > h.term {
						h.raft.follow(later)
					}
				})
				return
			}
			peer.send(h.id, func(*host) {
				if r.role == "leader" && h.term == term {
					r.replied[peer.id] = max(r.replied[peer.id], now)
					r.match[peer.id] = max(r.match[peer.id], len(log))
					r.settle()
				}
			})
		})
	}
	r.settle()
}

// settle commits the entries that a majority has.
func (r *raft) settle() {
	for n := len(r.h.log); n > r.commit && r.h.log[n-1].term == r.h.term; n-- {
		if r.majority(func(id string) bool { return r.match[id] >= n }) {
			r.commit = n
			if _, index := r.configuration(); index <= n {
				r.h.machine.EndChange()
			}
			return
		}
	}
}

// take stores a leader's log.
func (r *raft) take(leader string, term uint64, log []entry, commit int) bool {
	h := r.h
	if term < h.term {
		return false
	}
	changed := r.leader != leader
	if term > h.term || !r.Follows() {
		r.follow(term)
	}
	r.leader, r.heard = leader, h.clock()
	if len(log) > len(h.log) || h.log[len(log)-1].term != log[len(log)-1].term {
		h.log = log
	}
	r.commit = max(r.commit, min(commit, len(log)))
	if changed {
		h.machine.Advance()
	}
	return true
}

// change makes id a voter, or removes it, when the rules of raft and of the lease allow that.
// There is one change at a time.
func (r *raft) change(id string) {
	h := r.h
	if r.changing || r.role != "leader" {
		return
	}
	r.changing = true
	h.machine.BeginChange()
	tries := 0
	var try func()
	try = func() {
		if tries++; !r.mayChange() && r.role == "leader" && tries < 400 {
			h.after(20*ms, try)
			return
		}
		r.changing = false
		voters := slices.Clone(r.Voters())
		if i := slices.IndexFunc(voters, func(v Voter) bool { return v.ID == id }); i < 0 {
			voters = append(voters, Voter{ID: id})
		} else if id != h.id && len(voters) > 2 {
			voters = slices.Delete(voters, i, i+1)
		}
		if len(voters) == len(r.Voters()) || !r.mayChange() {
			h.machine.EndChange()
			return
		}
		h.w.log("%s changes the voters to %v", h.id, voters)
		h.log = append(slices.Clip(h.log), entry{term: h.term, voters: voters})
		r.append(h.term)
		h.w.tempt()
	}
	try()
}

// mayChange reports whether this node leads, the last configuration and an entry of this term
// are committed, and no lease rests on older voters.
func (r *raft) mayChange() bool {
	_, index := r.configuration()
	return r.role == "leader" && index <= r.commit && r.commit > 0 && r.h.log[r.commit-1].term == r.h.term && r.h.machine.Settled()
}

// transfer gives leadership to the voter with that id.
func (r *raft) transfer(target string) {
	h := r.h
	if r.role != "leader" || r.giving || target == h.id || !slices.ContainsFunc(r.Voters(), func(v Voter) bool { return v.ID == target }) {
		return
	}
	t := &Transfer{Target: target, Name: target, Why: "test"}
	if !h.machine.BeginTransfer(t) {
		return
	}
	h.w.log("%s gives leadership to %s", h.id, target)
	r.giving = true
	tries := 0
	var call func()
	call = func() {
		if tries++; r.role == "leader" && !h.machine.TargetKnown(t) && tries < 20 {
			h.after(5*ms, call)
			return
		}
		if r.role == "leader" {
			h.send(target, func(peer *host) { peer.raft.stand(true) })
		}
		h.after(h.profile.Election, func() { r.giving = false; h.machine.EndTransfer(t) })
	}
	call()
}

// giveAway gives leadership to the fittest voter, if that voter is fitter than this one.
func (r *raft) giveAway() {
	best, found := r.h.machine.fitness.now.Bounded(), ""
	for _, v := range r.Voters() {
		if report, ok := r.h.machine.Report(v.ID); ok && report.Fitter(best) {
			best, found = report.Fitness, v.ID
		}
	}
	if found != "" {
		r.transfer(found)
	}
}
