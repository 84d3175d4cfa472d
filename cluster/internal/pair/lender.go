package pair

import "time"

// A director that has lent its raft vote (see package loan) may have an old table, and cannot be elected. Rules 16 and
// 17 keep that from delaying a failover, for however long the loan lasts.

// lenderWait and two leases are how long a lender leaves the first claim to its peer, which may just have booted too.
const lenderWait = 3 * time.Second

// A Loan is what the rules need to know of a lent vote.
type Loan struct {
	// Lender means that this director has lent its vote.
	Lender bool
	// Index is that of the last entry in its log.
	Index uint64
}

// SetLoan is called before each tick.
func (m *Machine) SetLoan(l Loan) { m.loan = l }

// wantsLease reports whether this director grants no lease, so that its peer yields by rule 9. The peer cannot hand
// over in the usual way, by a transfer of its leadership. This is rule 16.
func (m *Machine) wantsLease(now time.Duration) bool {
	fitter := m.hearsPeer(now) && m.own.Class < m.peer.Class
	return m.loan.Lender && !m.ofGroup && fitter && m.applies(lenderRefuses)
}

// Defers reports whether this director leaves the first claim to its peer, whose table may be newer. This is rule 17.
func (m *Machine) Defers(now time.Duration) bool {
	lags := m.loan.Lender && m.loan.Index < m.peer.index
	unowned := m.own.State != Serving && m.served == 0
	early := now-m.contact < lenderWait+2*m.Longest() || !m.applies(deferBriefly)
	return lags && unowned && m.hearsPeer(now) && early && m.applies(lenderDefers)
}

// PeerIndex returns the index of the last entry in the peer's log, as of its last beacon, or 0 if that has none.
func (m *Machine) PeerIndex() uint64 { return m.peer.index }
