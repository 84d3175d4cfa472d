package connsync

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/conns"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/reconcile"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

const (
	// warmUp is how long a backup daemon must receive before its kernel knows the connections. The master's kernel
	// resends the connections in use after SyncRefresh, and buffers messages for up to 3 s.
	warmUp = reconcile.SyncRefresh + 3*time.Second
	// proofTime is how long a director waits for the proof that its kernel knows all connections. A large table
	// takes seconds. After that time it relies on the sync daemons alone.
	proofTime = 30 * time.Second
	// maxGap is how long a synchronised director may go without receiving anything. Connections that are younger
	// than this may be lost in any failover.
	maxGap = 3 * time.Second
	// PollInterval is the time between checks of whether connections can be received.
	PollInterval = 500 * time.Millisecond
)

// progress tracks whether a kernel knows the connections of the cluster. Times are
// boot times.
type progress struct {
	last   time.Duration // last time that the kernel could receive connections; 0 = never
	since  time.Duration // start of the reception, ignoring gaps of up to maxGap
	synced bool          // the kernel knows the connections
}

// update records whether the kernel can receive connections at the time now. The kernel of the active director
// knows all connections. update reports whether this kernel does: from the time proven or, without a proof, once it
// has been receiving for the duration wait.
func (s *progress) update(now time.Duration, receives, active bool, proven, wait time.Duration) bool {
	if s.last == 0 || now-s.last > maxGap {
		s.synced, s.since = false, now
	}
	if receives || active {
		s.last = now
		s.synced = s.synced || active || proven > s.since-maxGap || now-s.since >= wait
	}
	return s.synced
}

// synchronises reports whether the directors' kernels exchange the connections of a table.
func synchronises(t ipvs.Table) bool { return t.Len() > 0 && !t.Sync().Disabled }

// hears reports whether the kernel can receive connections: a sync daemon is running, its interface is up, and the
// cluster has an active director, whose kernel sends them. Without services there are no connections to miss.
func (s *Sync) hears() bool {
	table := s.replica.State().Table()
	if table.Len() == 0 {
		return true
	}
	name := syncd.Interface(table, s.cfg.Sync.Interface)
	down := slices.ContainsFunc(s.tracker.Faults(), func(f fault.Fault) bool { return name != "" && f.Interface == name })
	runs := len(s.loop.Status().Daemons) > 0 && (len(table.Owned()) == 0 || s.backup() != (ipvs.Daemon{})) // a master always runs there
	return !down && runs && s.node.State().Active != ""
}

// proof returns the boot time at which this kernel was last proven to know all connections, and how
// long the director receives connections without a proof before it counts as knowing them.
func (s *Sync) proof() (proven, wait time.Duration) {
	if s.standby == nil {
		return 0, warmUp
	}
	c := s.standby.Status()
	// Only the link brings the translations that follow a comparison. A new link asks for another one.
	if s.replica.State().Table().UsesSNAT() && !s.receiver.LinkedSince(c.Active, c.Proven) {
		c.Proven = 0
	}
	if c.Failure != nil || s.source == (conns.Target{}) {
		return c.Proven, warmUp
	}
	return c.Proven, proofTime
}

// Poll checks whether the kernel knows the connections. It must be called every PollInterval.
func (s *Sync) Poll() (synced bool) { return s.poll(boottime.Now(), s.hears()) }

func (s *Sync) poll(now time.Duration, hears bool) (synced bool) {
	proven, wait := s.proof()
	if s.translations.Unproven(s.progress.since - maxGap).Has(slot.Default) { // no daemon brings the older ones
		wait = host.Forever
	}
	synced = s.progress.update(now, hears, s.role.Lease(slot.Default) > now, proven, wait)
	return synced && s.translations.Refusal(slot.Of(slot.Default)) == nil
}

// Needed reports whether a standby must know the connections of t before it is eligible.
func (s *Sync) Needed(t ipvs.Table) bool {
	return synchronises(t) && syncd.Interface(t, s.cfg.Sync.Interface) != ""
}
