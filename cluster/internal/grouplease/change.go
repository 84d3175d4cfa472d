package grouplease

import (
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// Two majorities have a voter in common across one change of the voters, but not across two. So a voter ignores asks that
// name other voters than its own, and the leader changes them only when no lease rests on older ones.

// change is what a node knows about the last change of the voters.
type change struct {
	older     time.Duration       // the end of this node's promises under other voters
	committed time.Duration       // the last argument of Settled
	entry     Entry               // the newest one when Settled was first called with it
	asksUntil time.Duration       // until then this node asks even if it is silent, because Settled needs answers
	early     map[string]earlyAsk // by director
}

// An earlyAsk names other voters, and may have overtaken the entry that changes them. If it were dropped, each change
// would cost the owners a round, and stretch their leases.
type earlyAsk struct {
	Ask
	useless time.Duration // from then on
}

// keepEarly keeps a for setVoters.
func (m *Machine) keepEarly(from string, a Ask) {
	maps.DeleteFunc(m.change.early, func(_ string, e earlyAsk) bool { return m.now >= e.useless })
	m.change.early[from] = earlyAsk{a, m.now + a.Usual/2}
}

// setVoters takes the voters of raft's newest configuration. If they are new, no earlier ask counts any more. The leases
// and the promises go on.
func (m *Machine) setVoters(members []lease.Voter) {
	m.members = slices.Clone(members)
	var ids []string
	for _, v := range members {
		ids = append(ids, v.ID)
	}
	slices.Sort(ids)
	hash := fnv.New64a()
	for _, id := range ids {
		hash.Write(append([]byte(id), 0))
	}
	if hash.Sum64() == m.hash {
		return
	}
	m.hash, m.votes, m.change.older = hash.Sum64(), slices.Contains(ids, m.cfg.ID), m.BoundAll()
	voters := make([]*voter, len(ids))
	for i, id := range ids {
		voters[i] = &voter{id: id}
		if v := m.voter(id); v != nil {
			voters[i].contact = v.contact
		}
	}
	m.voters = voters
	for i := range m.groups {
		m.groups[i].since = m.said.Sent
	}
	for _, id := range ids {
		if e := m.change.early[id]; m.now < e.useless {
			m.hear(id, e.Ask, "")
		}
	}
}

// settled returns Answer.Settled.
func (m *Machine) settled() Entry {
	if m.now < m.change.older {
		return Entry{}
	}
	return m.newest()
}

func (m *Machine) newest() Entry { return Entry{m.cfg.Raft.LastTerm(), m.cfg.Raft.LastIndex()} }

// Settled reports whether the leader may change the voters, or remove a member that has voted. The last change and an entry
// of its term have been committed since that time. A lease of older voters rests on one of any majority of the new ones.
// If the voters must be asked first, Next returns 0 afterwards.
func (m *Machine) Settled(committed time.Duration) bool {
	now, c := m.cfg.Now(), &m.change
	// After a restart, this voter would not honour a sole lease, which an earlier run may have had too.
	soleLease := m.renewal.BoundsLong(now) || now < m.started+lease.SoleLease
	if len(m.voters) == 1 && soleLease {
		return false
	}
	if c.committed != committed {
		c.committed, c.entry = committed, m.newest()
	}
	confirmed := leasing.OfMajority(m.voters, func(v *voter) time.Duration {
		if v.Settled.Term != c.entry.Term || v.Settled.Index < c.entry.Index {
			return 0
		}
		return v.Sent
	})
	settled := confirmed > committed || now >= committed+timing.MaxLease || !m.applies(PauseChanges)
	if !settled && m.silent() && m.applies(AskSettled) {
		c.asksUntil, m.next = now+m.cfg.Timing.Lease, 0
	}
	return settled
}
