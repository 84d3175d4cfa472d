package director

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// A new leader takes the VIPs when its sync daemons have started, have failed to start, or
// have not started within these times. The daemons start during the election, before the
// first lease.
const (
	// daemonTimeout is short: a few milliseconds without connection sync cost less than
	// a few milliseconds without an owner of the VIPs.
	daemonTimeout = 20 * time.Millisecond
	// forwardTimeout is for kernels with the sysctl backup_only, which forward no packets
	// while a backup daemon runs.
	forwardTimeout = time.Second
)

// patience returns how long the VIPs wait for the sync daemons.
func patience(backupOnly bool) time.Duration {
	if backupOnly {
		return forwardTimeout
	}
	return daemonTimeout
}

// roleState is the progress of a director in taking or leaving the active role. It takes
// the role in the order table, sync daemons, VIPs, and leaves it in reverse order, for two
// reasons. The other directors must learn of every connection that the owner of the VIPs
// forwards, and a kernel with a backup daemon may refuse to forward (sysctl backup_only).
// Sync daemons take longer to start than an election, so they start during the election.
type roleState struct {
	leads   bool // this node is the leader, as far as it knows
	stands  bool // this node is a candidate and gets the lease as soon as it is elected
	daemons bool // the sync daemons of the active role are running, or have failed to start
	overdue bool // the sync daemons have not started in time
	owner   bool // this host may accept packets for the VIPs
}

// role returns the role that the kernel's table and sync daemons must have.
func (s roleState) role() syncd.Role {
	if s.leads || s.stands || s.owner {
		return syncd.Active
	}
	return syncd.Standby
}

// mayOwn reports whether this host may own the VIPs while its lease is valid.
func (s roleState) mayOwn() bool { return s.leads && (s.daemons || s.overdue) }
