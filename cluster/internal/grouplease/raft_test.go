package grouplease

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// The groups need only raft's log, so an election takes no time here, and a leader sends its whole log.

const addresses = 3

// A table says which group each address is in.
type table struct {
	slots [addresses]slot.ID
	waits [addresses]bool
	since int // the index of the last change that made an address wait; 0: none waits
}

// fenced returns the slot whose deadline lets an address pass. That of slot.Default never does.
func (t *table) fenced(address int) slot.ID {
	if t.waits[address] {
		return slot.Default
	}
	return t.slots[address]
}

func (t *table) usable(id slot.ID) bool {
	for a := range addresses {
		if t.fenced(a) == id {
			return true
		}
	}
	return false
}

// An entry has the whole state after it.
type entry struct {
	term    uint64
	voters  []lease.Voter
	members [maxHosts]bool
	changed int // the index of the last change of the members, or of the term's first entry
	table   table
}

// raft is a host's part in the log. It implements Raft.
type raft struct {
	term   uint64
	log    []entry // shared, and never modified
	commit int
	lags   time.Duration // until then it applies nothing
	deaf   time.Duration // until then it gets no entries
	process
}

// process is what a restart ends.
type process struct {
	applied int // the fence has the table of that index
	leads   bool
	has     [maxHosts]int // by host: the entries in its log
	settles time.Duration // since when the last entry's changed is committed; 0: it is not
}

func (r *raft) last() *entry          { return &r.log[len(r.log)-1] }
func (r *raft) Voters() []lease.Voter { return r.last().voters }
func (r *raft) LastTerm() uint64      { return r.last().term }
func (r *raft) LastIndex() uint64     { return uint64(len(r.log)) }
func (r *raft) Sole() bool            { return r.last().members == [maxHosts]bool{true} }

func (e *entry) votes(h *host) bool {
	return slices.Contains(e.voters, lease.Voter{ID: h.id, Witness: h.witness})
}

// majority reports whether is holds for a majority of h's voters.
func (h *host) majority(is func(*host) bool) bool {
	n := 0
	for _, v := range h.Voters() {
		if is(h.w.host(v.ID)) {
			n++
		}
	}
	return n > len(h.Voters())/2
}

// reaches reports whether o would answer h now.
func (h *host) reaches(o *host) bool {
	w := h.w
	return o.up && o.stopped <= w.now && (o == h || max(w.cut[h.n][o.n], w.cut[o.n][h.n], o.deaf) <= w.now)
}

// stand makes h the leader, if it would win an election.
func (h *host) stand() {
	term := h.term + 1
	grants := func(o *host) bool {
		return h.reaches(o) && o.term < term && (o.LastTerm() < h.LastTerm() || o.LastTerm() == h.LastTerm() && len(o.log) <= len(h.log))
	}
	if !h.reaches(h) || !h.last().votes(h) || !h.majority(grants) {
		return
	}
	for _, o := range h.w.hosts {
		if h.last().votes(o) && grants(o) {
			o.term, o.leads = term, false
		}
	}
	h.w.log("%s leads in term %d", h.id, term)
	h.leads, h.has = true, [maxHosts]int{}
	h.do(func() { h.append(func(e *entry, index int) { e.changed = index }) })
}

// beat keeps the log going.
func (w *world) beat() {
	led := false
	for _, h := range w.hosts {
		if h.leads && h.reaches(h) {
			h.do(h.lead)
			led = led || h.majority(h.reaches)
		}
	}
	if !led {
		oneOf(w, w.hosts...).stand()
	}
	w.after(100*ms, w.beat)
}

func (h *host) append(change func(e *entry, index int)) {
	e := *h.last()
	e.term = h.term
	if change(&e, len(h.log)+1); e.changed > len(h.log) {
		h.settles = 0
	}
	h.log = append(slices.Clip(h.log), e)
	h.machine.Advance()
	h.lead()
}

// lead commits what it can, sends what others lack, and ends the wait of addresses that all fences have let go of.
func (h *host) lead() {
	last, log, term := h.last(), h.log, h.term
	h.has[h.n] = len(log)
	for n := h.commit + 1; n <= len(log); n++ {
		if log[n-1].term == term && h.majority(func(o *host) bool { return h.has[o.n] >= n }) {
			h.commit = n
			h.follow()
		}
	}
	if h.settles == 0 && h.commit >= last.changed {
		h.settles = h.clock()
	}
	commit, confirmed := h.commit, last.table.since != 0
	for _, o := range h.w.hosts {
		if !last.members[o.n] {
			continue
		}
		confirmed = confirmed && (o.witness || h.reaches(o) && o.applied >= last.table.since)
		if o != h && (h.has[o.n] < len(log) || o.commit < commit || o.term > term) {
			h.send(o, func() { o.receive(h, term, log, commit) })
		}
	}
	if confirmed && last.table.since <= commit {
		h.w.log("%s ends the wait", h.id)
		h.append(func(e *entry, _ int) { e.table = table{slots: e.table.slots} })
	}
}

func (h *host) receive(from *host, term uint64, log []entry, commit int) {
	if h.deaf > h.w.now {
		return
	}
	if term >= h.term {
		if n := len(log); n > len(h.log) || h.log[n-1].term != log[n-1].term {
			h.w.log("%s has %d entries, and the voters %v", h.id, n, log[n-1].voters)
			h.log = log
		}
		h.term, h.leads, h.commit = term, false, max(h.commit, commit)
		h.machine.Advance()
		h.follow()
	}
	own := h.term
	h.send(from, func() {
		if own > from.term {
			from.term, from.leads = own, false
		} else if from.leads && from.term == term && from.has[h.n] < len(log) {
			from.has[h.n] = len(log)
			from.lead()
		}
	})
}

// follow gives the fence and the machine the committed table, a little or much later.
func (h *host) follow() {
	h.after(max(h.lags-h.w.now, 0)+h.w.upTo(5*ms), func() {
		if h.applied < h.commit {
			h.applied, h.table = h.commit, h.log[h.commit-1].table
			h.check()
			h.judge()
		}
	})
}

// propose lets each host that thinks it leads run f.
func (w *world) propose(f func(leader *host)) {
	for _, h := range w.hosts {
		h.do(func() {
			if h.leads {
				f(h)
			}
		})
	}
}

// regroup moves an address, even if a director does not answer.
func (w *world) regroup(address int, to slot.ID) {
	w.propose(func(h *host) {
		w.log("%s moves address %d to slot %d", h.id, address, to)
		h.append(func(e *entry, index int) {
			if e.table.slots[address] = to; w.without != addressesWait {
				e.table.waits[address], e.table.since = true, index
			}
		})
	})
}

// reseat changes o's seat by one step, if the leader may. A voter is demoted, and a stranger is admitted. A member without
// a vote gets one, or is removed. A removed member hears no more of the log, and goes on running.
func (w *world) reseat(o *host, remove bool) {
	w.propose(func(h *host) {
		last := h.last()
		member, votes := last.members[o.n], last.votes(o)
		remove := remove && member && !votes
		if o == h || h.settles == 0 || member && !h.machine.Settled(h.settles) && !(remove && w.without == settleRemoval) {
			return
		}
		h.append(func(e *entry, index int) {
			e.changed, e.members[o.n] = index, !remove
			if e.voters = slices.DeleteFunc(slices.Clone(e.voters), func(v lease.Voter) bool { return v.ID == o.id }); member && !votes && !remove {
				e.voters = append(e.voters, lease.Voter{ID: o.id, Witness: o.witness})
			}
			w.log("%s makes the voters %v, and the members %v", h.id, e.voters, e.members)
		})
		w.tempt()
	})
}
