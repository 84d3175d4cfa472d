package lease

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
)

// A Cause is a kind of trouble that stretches the lease.
type Cause string

// The causes.
const (
	SlowVoters Cause = leasing.SlowVoters // a majority did not answer in time
	SlowLeader Cause = leasing.SlowLeader // the leader did not ask in time
	NoLeader   Cause = leasing.NoLeader   // raft ended the leadership of the node that has the lease
	Failover   Cause = leasing.Failover   // the former leader's lease ran out
	Inherited  Cause = leasing.Inherited  // the former leader's lease was stretched
)

// A Stretch describes a lease that is longer than usual. Times are since boot.
type Stretch struct {
	Length time.Duration // of the newest request; 0: the lease is not stretched
	Cause  Cause         // of the trouble that has called for that length
	Since  time.Duration
	Until  time.Duration // it begins to shrink then, unless there is more trouble
}

// StretchOf describes the running lease that r renews.
func StretchOf(r *leasing.Renewal, now time.Duration) Stretch {
	if r.Stretched == 0 {
		return Stretch{}
	}

	strain := r.Strain(now)
	return Stretch{Length: r.Length, Cause: Cause(strain.Cause), Since: r.Stretched, Until: strain.Until}
}

// Strained reports whether this node has seen trouble recently, whether or not its lease may stretch.
func (h *holder) Strained() bool { return h.renewal.Troubled(h.cfg.Now()) }

// Met should be called every second for each member that answers. run identifies its process, to tell a stall from a restart.
// The answer is no older than age.
func (m *Machine) Met(id string, run uint64, age time.Duration) {
	m.renewal.Met(m.cfg.Now(), age, id, run)
}

// Unplugged reports, before Met, that this node or that member had no carrier between two times since boot. A silence
// that this covers does not keep the lease stretched.
func (m *Machine) Unplugged(id string, age, began, ended time.Duration) {
	m.renewal.Unplugged(m.cfg.Now(), age, id, began, ended)
}

// lastGranted returns when the newest request that a node has granted was sent, and whether that node votes.
func (h *holder) lastGranted(id string) (sent time.Duration, votes bool) {
	return h.voters.granted(id), slices.ContainsFunc(h.cfg.Raft.Voters(), func(v Voter) bool { return v.ID == id })
}

// Stretch describes this node's lease.
func (h *holder) Stretch() Stretch {
	if now := h.cfg.Now(); h.phase == Held && now < h.until {
		return StretchOf(&h.renewal, now)
	}
	return Stretch{}
}

// longest returns the limit of a stretched lease.
func (h *holder) longest() time.Duration {
	voters := len(h.cfg.Raft.Voters())
	if voters == 2 && h.cfg.Hold { // such a leader needs no answers
		return h.cfg.Timing.Lease
	}
	return h.renewal.Longest(voters, h.cfg.Longest)
}

// chooseLength returns the length for the round that begins now.
func (h *holder) chooseLength(now time.Duration) time.Duration {
	longest := h.cfg.Timing.Lease
	if h.renewal.Strained(now) && !h.fitness.now.Barred {
		longest = h.longest()
	}
	h.renewal.ChooseLength(now, h.cfg.Timing.Lease, longest)
	return h.renewal.Length
}
