package reconcile

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/sysctlnote"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// SyncRefresh is the interval at which the master sync daemon sends an active connection
// again. Standbys lose connections whose timeout is not a few seconds longer.
const SyncRefresh = 10 * time.Second

// Unlike the other sysctls, sloppyTCP must go off again: with another scheduler than mh, it sends an unknown connection
// to the wrong server.
const sloppyTCP = "sloppy_tcp"

// A sysctl is a setting under net.ipv4.vs and its value.
type sysctl struct{ name, value string }

// needs are the properties of a table that decide which sysctls the loop sets.
type needs struct {
	services bool
	groups   bool // and anycast addresses
	sloppy   bool // see grouped.TCP.Hashed
	// clients is empty while expire_quiescent_template must keep whichever value it has.
	clients ipvs.PersistentClients
}

// needsOf returns the needs of table. It takes time proportional to the changes since the last call.
func (l *Loop) needsOf(table ipvs.Table) needs {
	l.anycast.Follow(table)
	if !usesIPVS(table) {
		return needs{}
	}
	stay := table.PersistentClients() == ipvs.ClientsStay
	n := needs{
		services: true,
		groups:   len(table.Anycast()) > 0,
		sloppy:   l.anycast.Hashed() && !l.standIns.anycast,
	}
	if !stay || l.applied.mayStay {
		n.clients = table.PersistentClients()
	}
	return n
}

// followNeeds sets the sysctls if table needs other ones than those that were set last.
func (l *Loop) followNeeds(table ipvs.Table) {
	if l.sysctls != nil && l.needsOf(table) != l.applied.needs {
		l.reconcileSysctls(table)
	}
}

// letClientsStay sets the only sysctl that must follow the writes to the table. Until those, failed servers may have
// weight 0, and would keep their persistent clients.
func (l *Loop) letClientsStay() {
	b := &l.applied
	switch {
	case b.table.PersistentClients() != ipvs.ClientsStay:
		b.mayStay = false
	case !b.mayStay && b.known && !b.awaitsRemoval():
		b.mayStay = true
		l.followNeeds(b.table)
	}
}

// awaitsRemoval reports whether the kernel still has a server that must leave a persistent service.
func (b *appliedState) awaitsRemoval() bool {
	for k, objects := range b.unapplied {
		s := b.table.Service(k)
		if !ipvs.ClientsStay.StayIn(s) {
			continue
		}
		for server := range objects {
			if _, wanted := s.Destination(server); server.IsValid() && !wanted {
				return true
			}
		}
	}
	return false
}

// tunings are the sysctls that the loop sets, grouped by purpose. The loop writes the sysctls
// of a group in order and stops at the first error: with a sync_threshold of "3 0" but no
// refresh period, the kernel sends each connection only once (ip_vs_sync_conn_needed in
// net/netfilter/ipvs/ip_vs_sync.c).
var tunings = []struct {
	sysctls []sysctl
	without string // effect of other values
	needed  func(needs) bool
}{
	{
		[]sysctl{{"sync_refresh_period", strconv.Itoa(int(SyncRefresh / time.Second))}, {"sync_threshold", "3 0"}},
		"standbys lose connections that are alive but rarely send packets", func(n needs) bool { return n.services },
	},
	{
		[]sysctl{{"expire_quiescent_template", "1"}},
		"persistent clients still open connections to destinations of weight 0", func(n needs) bool { return n.clients == ipvs.ClientsMove },
	},
	{
		[]sysctl{{"expire_quiescent_template", "0"}},
		"persistent clients leave a drained server, although the table has persistent_clients: stay", func(n needs) bool { return n.clients == ipvs.ClientsStay },
	},
	{
		[]sysctl{{"expire_nodest_conn", "1"}},
		"clients of a server that is deleted or removed hang, and get no other one", func(n needs) bool { return n.services },
	},
	{
		[]sysctl{{"schedule_icmp", "1"}},
		"transfers hang when \"packet too big\" reaches another director than their connection", func(n needs) bool { return n.groups },
	},
	{
		[]sysctl{{sloppyTCP, "1"}},
		"connections break if they move to another director during their handshake", func(n needs) bool { return n.sloppy },
	},
}

// Sysctls reads and writes the kernel's settings under net.ipv4.vs. Names are relative to it.
type Sysctls interface {
	// Sysctl returns the value of a setting, with fields separated by single spaces.
	Sysctl(name string) (string, error)
	// SetSysctl changes the value of a setting.
	SetSysctl(name, value string) error
}

// HostSysctls accesses the settings of the network namespace of this process.
type HostSysctls struct{}

const sysctlPrefix = "net/ipv4/vs/"

// Sysctl implements Sysctls.
func (HostSysctls) Sysctl(name string) (string, error) { return host.Sysctl(sysctlPrefix + name) }

// SetSysctl implements Sysctls.
func (HostSysctls) SetSysctl(name, value string) error {
	return host.SetSysctl(sysctlPrefix+name, value)
}

// reconcileSysctls sets the sysctls that differ from what table needs. Of those that are no longer
// needed, it reverts only sloppy_tcp. An error is only a warning, because the table works without the sysctls.
// Once a sysctl has had the desired value, any difference comes from another program and counts as
// drift.
func (l *Loop) reconcileSysctls(table ipvs.Table) {
	if l.sysctls == nil {
		return
	}
	n, notes := l.needsOf(table), sysctlnote.Notes{Sysctls: l.sysctls, Dir: l.dataDir}
	var faults []fault.Fault
	var changed, restored []string
	tuned := map[sysctl]bool{}
	if !n.sloppy {
		if set, err := notes.Restore(sloppyTCP); err != nil {
			faults = append(faults, fault.Fault{
				Code: fault.Sysctl, Object: "sysctl net.ipv4.vs." + sloppyTCP,
				Message: fmt.Sprintf("%v: connections that move to this director may go to the wrong server", err),
				Remedy:  "make /proc/sys writable for the agent, or run: sysctl -w" + assignments([]sysctl{{sloppyTCP, "0"}}),
			})
		} else if set {
			changed = append(changed, sloppyTCP+"=0")
		}
	}
	for _, t := range tunings {
		if !t.needed(n) {
			continue
		}
		for _, s := range t.sysctls {
			kernel := l.sysctls
			if s.name == sloppyTCP {
				kernel = notes
			}
			set, err := s.reconcile(kernel)
			if err != nil {
				remedy := "make /proc/sys writable for the agent, or run: sysctl -w" + assignments(t.sysctls)
				if errors.Is(err, fs.ErrNotExist) {
					remedy = "let the agent see /proc/sys/net/ipv4/vs; if it does, update the kernel, or set reconcile.sysctls to false"
				}
				faults = append(faults, fault.Fault{
					Code: fault.Sysctl, Object: "sysctl net.ipv4.vs." + s.name, Message: fmt.Sprintf("%v: %s", err, t.without), Remedy: remedy,
				})
				break
			}
			switch {
			case set && l.applied.tuned[s]:
				restored = append(restored, s.name+"="+s.value)
			case set:
				changed = append(changed, s.name+"="+s.value)
			}
			tuned[s] = true
		}
	}
	if len(restored) > 0 {
		l.drifted += len(restored)
		l.log.Warn("another program changed sysctls of net.ipv4.vs; restored", "sysctls", restored)
	}
	if len(changed) > 0 {
		l.log.Info("set sysctls of net.ipv4.vs", "sysctls", changed)
	}
	l.applied.needs, l.applied.tuned, l.applied.warnings = n, tuned, faults
}

// Untuned returns a fault for each group of sysctls that a Loop would change for d. It changes none.
func (d Desired) Untuned(kernel Sysctls) (faults []fault.Fault) {
	n := (&Loop{applied: appliedState{mayStay: true}}).needsOf(d.Table)
	for _, t := range tunings {
		if t.needed(n) && slices.ContainsFunc(t.sysctls, func(s sysctl) bool {
			have, _ := kernel.Sysctl(s.name) // one that cannot be read differs
			return have != s.value
		}) {
			faults = append(faults, fault.Fault{
				Code: fault.Sysctl, Object: "sysctl net.ipv4.vs." + t.sysctls[0].name, Message: t.without, Remedy: "run: sysctl -w" + assignments(t.sysctls),
			})
		}
	}
	return faults
}

// reconcile sets s if its value differs. It reports whether it changed the value.
func (s sysctl) reconcile(kernel Sysctls) (set bool, err error) {
	have, err := kernel.Sysctl(s.name)
	if err == nil && have == s.value {
		return false, nil
	}
	if err == nil {
		err = kernel.SetSysctl(s.name, s.value)
	}
	if err != nil {
		return false, fmt.Errorf("cannot set %q: %w", s.value, err)
	}
	return true, nil
}

// assignments returns the arguments of sysctl -w, each after a space.
func assignments(list []sysctl) string {
	var b strings.Builder
	for _, s := range list {
		fmt.Fprintf(&b, " net.ipv4.vs.%s=%q", s.name, s.value)
	}
	return b.String()
}
