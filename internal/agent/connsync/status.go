package connsync

import (
	"cmp"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

const (
	// proofGrace is how long a proof remains valid, in addition to three comparisons and the pauses between them.
	proofGrace = 15 * time.Second
	// unprovenAfter is how long a standby may lack a proof before status lists a fault.
	unprovenAfter = 10 * time.Minute
)

// A Report is what status shows about connection sync. A nil field has nothing to show.
type Report struct {
	Connections *api.ConnectionStatus
	Paths       []api.SyncPath
	Unproven    *fault.Fault // of a standby that may lack connections
	OtherMaster *fault.Fault // of another cluster with the same sync id
}

// Report returns the state of connection sync on a director in role r.
func (s *Sync) Report(r role.Role) (report Report) {
	if s.standby != nil {
		f := s.knowledge(r)
		report.Connections, report.Unproven = f.status(), f.fault()
		if inherited := s.inheritedOutdated(); inherited > 0 { // so that a transfer can warn of them
			report.Connections.Outdated += inherited
			report.Connections.Unlike += inherited
		}
		report.Connections.SNAT = s.translations.Status()
		if s.carries(r) {
			report.Paths = s.sender.Paths()
		}
	}
	if other := s.knownMaster(); other != nil {
		report.OtherMaster = other.fault()
	}
	return report
}

// carries reports whether a director in role r may get new connections. A former master only sends what it still holds.
func (s *Sync) carries(r role.Role) bool {
	return r.Active || len(s.replica.Merged().Groups()) > 0
}

// Fault returns why this director's records do not reach another director, or why it can receive none, or nil.
func (s *Sync) Fault() *fault.Fault {
	if s.sender == nil || !s.carries(s.role.Get()) {
		return nil
	}
	if t := s.replica.Merged(); len(t.Owned()) > 0 && s.Needed(t) && s.backup() == (ipvs.Daemon{}) && host.BackupOnly() {
		return &fault.Fault{
			Code: fault.Sysctl, Object: "sysctl net.ipv4.vs.backup_only", Remedy: "run: sysctl -w net.ipv4.vs.backup_only=0",
			Message: "this director receives no connections, because it would then forward no packets for its groups",
		}
	}
	return s.sender.Fault()
}

// A knowledge is the input for the status of the connections that a director's kernel knows. Its times are since
// boot.
type knowledge struct {
	now       time.Duration
	since     time.Duration // start of the role or of the agent
	tookOver  time.Duration // see newvips.Gate.TookOver; an earlier proof may have missed the other program's connections
	active    bool
	table     ipvs.Table
	daemon    bool // a sync daemon runs
	entries   int  // of the kernel's connection table at the last scan
	compared  conns.Status
	merged    conns.Status  // of groups; zero without any
	group     string        // with another owner, and the oldest proof; "" = none
	proven    time.Duration // for that group; 0 = never
	partners  int           // a comparison with its owner waits for those with the others
	reception reception
	reader    string
	refusal   error // why the kernel lacks translations of source NAT
	noBPF     error // why reader must be the list in /proc
}

// knowledge gathers the input for the connection status. s.standby must not be nil.
func (s *Sync) knowledge(r role.Role) knowledge {
	loop := s.loop.Status()
	f := knowledge{
		now: boottime.Now(), since: max(s.started, r.Since), active: r.Active, table: s.replica.Merged(),
		daemon: len(loop.Daemons) > 0, compared: s.standby.Status(), reception: *s.reception.Load(),
	}
	f.tookOver = s.newVIPs.TookOver()
	f.reader, f.noBPF = s.table.Used()
	f.refusal = s.translations.Refusal(s.replica.State().Slots().InUse())
	if len(f.table.Groups()) > 0 {
		f.merged = s.mesh.status(s.owners(s.node.State()).elsewhere())
	}
	if len(f.table.Owned()) > 0 {
		f.group, f.proven = s.oldestProof()
		f.partners = len(s.partners(len(f.table.Anycast()) > 0))
		if f.daemon = s.backup() != (ipvs.Daemon{}); len(f.table.Anycast()) == 0 && f.knowsGroups() {
			f.merged.Failure = nil // of a comparison with a director that owns nothing, or is gone
		}
	}
	for key, t := range loop.Traffic {
		if key.Addr != ipvs.NudgeAddress.Addr() {
			f.entries += int(t.Entries)
		}
	}
	return f
}

// known reports whether this kernel is proven to know all connections of the active director and of the groups.
func (f knowledge) known() bool {
	return f.table.Len() == 0 || f.refusal == nil && f.merged.Failure == nil && f.knowsGroups() && f.knowsActive()
}

func (f knowledge) knowsActive() bool {
	return f.active || f.valid(f.compared.Proven, f.compared, 1) || len(f.table.Owned()) > 0 && synchronises(f.table) && onlyGroups(f.table)
}

func (f knowledge) knowsGroups() bool {
	last := f.merged
	last.Pause = max(last.Pause, last.Longest) // the pauses before the last comparison may have been longer
	return f.group == "" || f.valid(f.proven, last, max(f.partners, 1))
}

// valid reports whether a proof still counts, if each of that many comparisons like last renews it.
func (f knowledge) valid(proven time.Duration, last conns.Status, every int) bool {
	return proven > f.tookOver && f.now-proven <= proofGrace+3*time.Duration(every)*(last.Took+last.Pause)
}

// problem returns why this kernel is not proven to know the connections, and what an operator can do.
func (f knowledge) problem() (message, remedy string) {
	switch c := f.compared; {
	case f.known():
		return "", ""
	case f.table.Sync().Disabled:
		return "the table switches connection sync off", "remove sync.enabled from the table, unless a service and its destinations have different address families"
	case f.table.LeavesVIPs():
		return "the table lists no VIPs, so another load balancer may have the connections", ""
	case !f.daemon:
		return "the sync daemon is not running", "see: ipvs-ha status"
	case f.refusal != nil, c.Failure != nil, f.merged.Failure != nil:
		return strings.ReplaceAll(cmp.Or(f.refusal, c.Failure, f.merged.Failure).Error(), "\n", "; "), "" // the error includes the remedy
	case !f.knowsGroups():
		return "the connections of group " + f.group + " have not been compared with those of its owner lately", "check again in a moment"
	case c.Began <= f.tookOver:
		return "the connections have not been compared with those of the active director yet", "check again in a moment"
	}
	return "its kernel has not accepted all connections that it was given", "check again in a moment, then at the kernel's log of that host"
}

// fault returns the fault of a standby that has gone too long without proof that it knows the connections, or nil
// if there is none. A missing sync daemon or active director is a separate fault.
func (f knowledge) fault() *fault.Fault {
	whose, proven, followed := "the active director", f.compared.Proven, f.compared.Active != ""
	if !f.knowsGroups() {
		whose, proven, followed = "the owner of group "+f.group, f.proven, true
	}
	if f.known() || f.table.Sync().Disabled || !f.daemon || !followed || f.now-max(f.since, proven) < unprovenAfter {
		return nil
	}
	message, remedy := f.problem()
	return &fault.Fault{Code: fault.Unproven, Message: "may lack connections that " + whose + " has: " + message, Remedy: remedy}
}

// status returns the connection status.
func (f knowledge) status() *api.ConnectionStatus {
	c := f.compared
	s := &api.ConnectionStatus{
		Entries: f.entries, Buckets: f.reception.buckets, Known: f.known(), Repaired: api.Repaired(c.Counts),
		Dropped: f.reception.dropped, Deaf: !f.active && f.reception.deaf(f.now, c.Counts.Missing),
	}
	s.Repaired.Missing += f.merged.Counts.Missing
	s.Repaired.Expiring += f.merged.Counts.Expiring
	s.Problem, s.Remedy = f.problem()
	s.Reader, s.Guessed, s.Unlike = f.reader, f.merged.Guessed, f.merged.Unlike
	s.Outdated = f.merged.Outdated
	if f.noBPF != nil && synchronises(f.table) {
		s.ReaderProblem = "reads its connections from /proc, which has no marks and forwarding methods, and before Linux 6.14 is too slow " +
			"for more than about 20,000: " + strings.ReplaceAll(f.noBPF.Error(), "\n", "; ")
	}
	if !f.active && c.Began != 0 {
		s.Entries, s.Compared = c.Own+f.merged.Own, c.Told+f.merged.Told
		s.Guessed, s.Unlike = s.Guessed+c.Guessed, s.Unlike+c.Unlike
		s.Outdated += c.Outdated
		if c.Proven != 0 {
			s.KnownMS = max((f.now - c.Proven).Milliseconds(), 1)
		}
	}
	return s
}
