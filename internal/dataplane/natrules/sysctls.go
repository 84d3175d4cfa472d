package natrules

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/sysctlnote"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// hostSysctls are those of this process's network namespace, by their names with dots.
type hostSysctls struct{}

func (hostSysctls) Sysctl(name string) (string, error) {
	return host.Sysctl(strings.ReplaceAll(name, ".", "/"))
}

func (hostSysctls) SetSysctl(name, value string) error {
	return host.SetSysctl(strings.ReplaceAll(name, ".", "/"), value)
}

// A setting is a sysctl for SNAT.
type setting struct {
	name     string
	value    func(own int) int // from that of the operator
	optional bool              // services work without it
}

func exactly(n int) func(int) int { return func(int) int { return n } }
func atLeast(n int) func(int) int { return func(own int) int { return max(own, n) } }
func atMost(n int) func(int) int  { return func(own int) int { return min(own, n) } }

const (
	ofConntrack            = "net.netfilter.nf_conntrack_"
	maxEntries, hashLength = ofConntrack + "max", ofConntrack + "buckets"
)

// global reports whether s sizes the conntrack table, which all network namespaces share.
func (s setting) global() bool { return s.name == maxEntries || s.name == hashLength }

// snatSettings returns the sysctls for these timeouts of IPVS. A translation must last as long as its connection.
func snatSettings(t ipvs.Timeouts) []setting {
	return []setting{
		{ofConntrack + "tcp_be_liberal", exactly(1), false}, // a former owner's sequence numbers are stale
		{ofConntrack + "events", exactly(1), false},         // by default, entries that begin while no agent listens never have events
		{ofConntrack + "udp_timeout", atLeast(int(t.UDP)), false},
		{ofConntrack + "udp_timeout_stream", atLeast(int(t.UDP)), false},
		{ofConntrack + "tcp_timeout_established", atLeast(int(t.TCP)), false},
		// With stale sequence numbers, conntrack misses the acknowledgements. These two only cut a state's own timeout
		// short, so entries that are opening or closing last no longer.
		{ofConntrack + "tcp_timeout_unacknowledged", atLeast(int(t.TCP)), true},
		{ofConntrack + "tcp_timeout_max_retrans", atLeast(int(t.TCP)), true},
		{ofConntrack + "tcp_timeout_close_wait", atLeast(int(t.TCPFin)), true}, // half-closed connections
		{ofConntrack + "tcp_timeout_fin_wait", atLeast(int(t.TCPFin)), true},
		{"net.ipv4.vs.conntrack", exactly(1), false},
	}
}

// sizeSettings are the further sysctls for a pool of source addresses, and for a conntrack table that has been crowded.
func sizeSettings(buckets int) []setting {
	return []setting{{hashLength, atLeast(buckets), true}, {maxEntries, forMemory, true}}
}

// poolSettings are those that only a pool needs. A server keeps the port of a closed connection for 60 s.
var poolSettings = []setting{{ofConntrack + "tcp_timeout_time_wait", atMost(65), true}}

func forMemory(own int) int {
	if own == 0 { // no limit
		return 0
	}
	return max(own, entriesFor(memory()))
}

// memory is read once, because a balloon driver changes it, and packets wait while the kernel resizes the table.
var memory = sync.OnceValue(func() uint64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // 0 raises nothing
	return uint64(info.Totalram) * uint64(info.Unit)
})

// entriesFor returns how many conntrack entries fit into a sixteenth of so many bytes.
func entriesFor(memory uint64) int {
	const (
		entryBytes = 400
		most       = 1 << 24
	)
	return int(min(memory/16/entryBytes, most)) / pageOfBuckets * pageOfBuckets
}

// settings returns the sysctls that a table needs, and the others. outgrown means that conntrack has been crowded.
func settings(t ipvs.Table, timeouts ipvs.Timeouts, outgrown bool, buckets int) (needed, others []setting) {
	size := sizeSettings(buckets)
	all, n := slices.Concat(snatSettings(timeouts), size, poolSettings), 0
	switch {
	case t.UsesSNATPool():
		n = len(all)
	case t.UsesSNAT() && outgrown:
		n = len(all) - len(poolSettings)
	case t.UsesSNAT():
		n = len(all) - len(poolSettings) - len(size)
	}
	return all[:n], all[n:]
}

// A sysctlError names the settings that this host lacks.
type sysctlError struct {
	cause       error
	assignments string // for sysctl -w, each after a space
	global      bool   // one of them is
}

var errSysctlsOff = errors.New("reconcile.sysctls is false")

// A tuning is the result of setting the sysctls.
type tuning struct {
	required, optional sysctlError
	denied             map[string]denial // by assignment
}

// A denial is a failure to set a sysctl. That of an optional one may last for ever, and each attempt writes to the disk.
type denial struct {
	cause error
	retry time.Time
}

// tune sets the sysctls that differ, if it may. It returns those that it has changed at the first attempt.
func (t *tuning) tune(notes sysctlnote.Notes, needed []setting, may bool) (changed []string) {
	before := t.denied
	*t = tuning{denied: map[string]denial{}}
	for _, s := range needed {
		now, original, err := notes.Original(s.name)
		own, _ := strconv.Atoi(original)
		want := strconv.Itoa(s.value(own))
		assignment := s.name + "=" + want
		last, failed := before[assignment]
		d := denial{cause: err}
		switch {
		case err != nil:
		case now == want:
			continue
		case !may:
			d.cause = errSysctlsOff
		case s.optional && time.Now().Before(last.retry):
			d = last
		default:
			d = denial{notes.SetSysctl(s.name, want), time.Now().Add(time.Minute)}
		}
		lacking := &t.required
		if s.optional {
			lacking = &t.optional
		}
		if d.cause != nil {
			t.denied[assignment], *lacking = d, sysctlError{d.cause, lacking.assignments + " " + assignment, lacking.global || s.global()}
		} else if !failed {
			changed = append(changed, assignment)
		}
	}
	return changed
}

var errCrowded = errors.New("the conntrack table stays enlarged, because it has too many entries for its former size")

// restore undoes tune, and returns the names of the sysctls that it has changed.
func restore(notes sysctlnote.Notes, list []setting) (changed []string, failed error) {
	for _, s := range list {
		if s.global() && outgrown(notes) {
			failed = cmp.Or(failed, errCrowded)
		} else if set, err := notes.Restore(s.name); err != nil {
			failed = fmt.Errorf("restore the sysctl %s: %w", s.name, err)
		} else if set {
			changed = append(changed, s.name)
		}
	}
	return changed, failed
}

// outgrown reports whether the conntrack table is enlarged, and would be crowded at its original size. It shrinks
// back only when its entries would fill less than 60 % of that size, even after the last service with snat is gone.
func outgrown(notes sysctlnote.Notes) bool {
	name := maxEntries
	if now, own := readSize(notes, name); now == own {
		name = hashLength // beside a limit of the operator, only the buckets may have grown
	}
	now, own := readSize(notes, name)
	return now != own && reaches(readEntries(notes), own, crowded)
}
