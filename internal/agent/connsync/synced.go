package connsync

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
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

// A record decides whether a director is eligible for the slots of one stream: the default group, or all others.
type record struct {
	since    time.Duration // sync records have arrived since this boot time
	failing  bool          // the last comparison has failed, or none is possible
	eligible bool          // this stays so until the director starts over
}

// givesUp reports whether the director stops waiting for a proof, and relies on the sync daemons alone. It never does
// while it lacks translations of source NAT, because no daemon brings those. knowledge.known never gives up.
func (r record) givesUp(now time.Duration, untranslated bool) bool {
	waited := now - r.since
	return !untranslated && (waited >= proofTime || r.failing && waited >= warmUp)
}

// progress keeps the record of the default group.
type progress struct {
	record
	last time.Duration // the last boot time at which the kernel could receive connections; 0 = never
}

// startsOver reports whether the kernel has missed too much by the time now for anything earlier to count.
func (s *progress) startsOver(now time.Duration) bool { return s.last == 0 || now-s.last > maxGap }

// update records whether the kernel can receive connections at the time now, and reports whether the director is
// eligible. The kernel of the active director knows all connections. Any other was last proven to at the time proven.
func (s *progress) update(now time.Duration, receives, active bool, proven time.Duration, untranslated bool) bool {
	if s.startsOver(now) {
		s.eligible, s.since = false, now
	}
	if receives || active {
		s.last = now
		s.eligible = s.eligible || active || proven > s.since-maxGap || s.givesUp(now, untranslated)
	}
	return s.eligible
}

// synchronises reports whether the directors' kernels exchange the connections of a table.
func synchronises(t ipvs.Table) bool { return t.Len() > 0 && !t.Sync().Disabled }

// hears reports whether the kernel can receive connections: a sync daemon is running, its interface is up, and the
// cluster has an active director, whose kernel sends them. Without services there are no connections to miss.
func (s *Sync) hears() bool {
	table := s.replica.Merged()
	if table.Len() == 0 {
		return true
	}
	name := syncd.Interface(table, s.cfg.Sync.Interface)
	down := slices.ContainsFunc(s.tracker.Faults(), func(f fault.Fault) bool { return name != "" && f.Interface == name })
	runs := len(s.loop.Status().Daemons) > 0 && (len(table.Owned()) == 0 || s.backup() != (ipvs.Daemon{})) // a master always runs there
	return !down && runs && s.node.State().Active != ""
}

// Poll checks whether the kernel knows the connections. It must be called every PollInterval.
func (s *Sync) Poll() (synced bool) {
	s.noteSituation()
	s.noteDrift()
	return s.poll(boottime.Now(), s.hears())
}

func (s *Sync) poll(now time.Duration, hears bool) (synced bool) {
	var c conns.Status
	if s.standby != nil {
		c = s.standby.Status()
	}
	// Only the link brings what follows a comparison, and a new link asks for another one. Multicast can do without a link,
	// so the wait is limited, but source NAT cannot.
	awaitsLink := s.progress.startsOver(now) || now-s.progress.since < linkTime || s.replica.Merged().UsesSNAT()
	if c.Proven != 0 && awaitsLink && !s.receiver.LinkedSince(c.Active, c.Proven) {
		c.Proven = 0
	}
	s.progress.failing = c.Failure != nil || s.source == conns.Target{}
	untranslated := s.translations.Unproven(s.progress.since - maxGap).Has(slot.Default)
	synced = s.progress.update(now, hears, s.role.Lease(slot.Default) > now, c.Proven, untranslated)
	return synced && s.translations.Refusal(slot.Of(slot.Default)) == nil
}

// Needed reports whether a standby must know the connections of t before it is eligible.
func (s *Sync) Needed(t ipvs.Table) bool {
	return synchronises(t) && syncd.Interface(t, s.cfg.Sync.Interface) != ""
}
