package natrules

import (
	"maps"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

const pooled = `{service: "tcp://10.9.0.100:80", snat: [10.9.0.100, 10.9.0.101], destinations: [{address: 10.9.0.21}]}`

// few is the number of buckets beside a raised limit.
var few = strconv.Itoa(leastBuckets)

func (f *fakeSysctls) expect(t *testing.T, when string, pairs ...string) {
	t.Helper()
	for ; len(pairs) > 0; pairs = pairs[2:] {
		if have := f.values[pairs[0]]; have != pairs[1] {
			t.Errorf("%s: %s is %s, want %s", when, pairs[0], have, pairs[1])
		}
	}
}

func (k *Keeper) expectNote(t *testing.T, text string) {
	t.Helper()
	refused, _, list := k.Faults()
	if len(refused) > 0 || len(list) != 1 || list[0].Code.Rule().Severity != fault.Note || !strings.Contains(list[0].Message, text) {
		t.Errorf("want only a note with %q, have %+v", text, k.allFaults())
	}
}

func TestKernelPoolSysctls(t *testing.T) {
	isolate(t)
	dir, host, size := t.TempDir(), defaultSysctls(), strconv.Itoa(entriesFor(memory()))
	maps.Copy(host.values, map[string]string{"tcp_timeout_unacknowledged": "300", "tcp_timeout_max_retrans": "300", "tcp_timeout_close_wait": "60"})
	k := newKeeper(t, dir, host)
	k.apply(t, tableOf(examples[0]))
	host.expect(t, "one address", "tcp_timeout_close_wait", "120", "tcp_timeout_unacknowledged", "900", "tcp_timeout_max_retrans", "900", "tcp_timeout_time_wait", "120", "max", "1000")
	for _, c := range []struct{ count, limit, buckets string }{{"100", "1000", "1000"}, {"950", size, few}} {
		k.apply(t, tableOf(pooled))
		host.expect(t, "a pool", "tcp_timeout_time_wait", "65", "max", size, "buckets", few)
		host.values["count"] = c.count
		k.apply(t, tableOf(examples[0]))
		host.expect(t, "one address again", "tcp_timeout_time_wait", "120", "max", c.limit, "buckets", c.buckets)
	}
	k.Extend(tableOf(examples[5]), timeouts)
	k.Trim()
	host.expect(t, "many entries", "max", size, "buckets", few)
	k.expectNote(t, "stays enlarged")
	host.values["count"] = "100"
	k.Check()
	host.expect(t, "few entries", "max", "1000", "buckets", "1000")
	host.expect(t, "no snat", "tcp_timeout_unacknowledged", "300", "tcp_timeout_max_retrans", "300")
	if notes := must(os.ReadDir(dir)); len(notes) > 0 || k.used {
		t.Errorf("left: %v, checks: %t", notes, k.used)
	}
	maps.Copy(host.values, map[string]string{"tcp_timeout_time_wait": "1", "max": "0", "buckets": "33554432"})
	k.apply(t, tableOf(pooled))
	host.expect(t, "the operator's values", "tcp_timeout_time_wait", "1", "max", "0", "buckets", "33554432")
}

func TestKernelCrowdedTableGrows(t *testing.T) {
	isolate(t)
	dir, host, size := t.TempDir(), defaultSysctls(), strconv.Itoa(entriesFor(memory()))
	var events []string
	start := func() *Keeper {
		k := newKeeper(t, dir, host)
		k.cfg.Enlarged = func(cause string) { events = append(events, cause) }
		k.count = func() (int, int, error) { return must(strconv.Atoi(host.values["count"])), k.size(), nil }
		k.apply(t, tableOf(examples[0]))
		return k
	}

	host.values["count"] = "0"
	k := start()
	for _, c := range []struct{ count, want string }{{"599", "1000"}, {"600", size}, {"10", size}, {"900", size}} {
		host.values["count"] = c.count
		if repaired, _ := k.Check(); repaired > 0 || len(k.allFaults()) > 0 {
			t.Errorf("%s entries: %d repairs, %+v", c.count, repaired, k.allFaults())
		}
		host.expect(t, c.count+" entries", "max", c.want, "tcp_timeout_time_wait", "120")
	}

	k.Close()
	k = start()
	host.expect(t, "a restart", "max", size)
	if len(events) != 1 || !strings.Contains(events[0], "from 1000 to "+size) {
		t.Errorf("events: %q", events)
	}

	host.values["count"] = "10"
	k.apply(t, tableOf(examples[5]))
	k.apply(t, tableOf(examples[0]))
	host.expect(t, "snat anew", "max", "1000")

	host.readOnly, host.values["count"] = true, "600"
	k.Check()
	k.expectNote(t, "nf_conntrack_max="+size)
}

// The kernel evicts half-open entries, so they neither shut the services nor limit TCP.
func TestKernelEvictableEntriesAreRoom(t *testing.T) {
	isolate(t)
	host := defaultSysctls()
	k := newKeeper(t, t.TempDir(), host)
	k.apply(t, tableOf(examples[0]))
	k.count = func() (int, int, error) { return 1000, 1000, nil }
	host.readOnly = true
	for _, c := range []struct {
		evictable        int
		refuses, onlyUDP bool
	}{{0, true, false}, {100, true, true}, {101, false, true}, {700, false, true}, {1, true, false}} {
		k.cfg.Evictable = func() int { return c.evictable }
		k.Check()
		refuses, admit := len(must(k.rules.keys(family4.full))) > 0, shell(t, "nft list chain ip ipvs-ha-nat admit")
		if refuses != c.refuses || strings.Contains(admit, "udp limit") != c.onlyUDP || k.rules.verify() != nil {
			t.Errorf("%+v: refuses: %t; %s", c, refuses, admit)
		}
	}
}

// The host has what release 0.4.0 asked for, and nothing else.
func TestKernelOptionalSysctls(t *testing.T) {
	isolate(t)
	for _, readOnly := range []bool{true, false} {
		host := defaultSysctls()
		former := newKeeper(t, t.TempDir(), host)
		former.apply(t, tableOf(examples[0]))
		former.Close()

		host.values["tcp_timeout_unacknowledged"], host.readOnly = "300", readOnly
		k := newKeeper(t, t.TempDir(), host)
		k.cfg.Sysctls = readOnly
		k.Extend(tableOf(pooled), timeouts)
		k.Trim()
		k.expectNote(t, "unacknowledged=900")
		host.readOnly = false
		if repaired, changed := k.Check(); repaired > 0 || changed {
			t.Errorf("the next check tries again: %d repairs, %+v", repaired, k.allFaults())
		}
		for assignment := range strings.FieldsSeq(k.lacking.optional.assignments) {
			name, value, _ := strings.Cut(assignment, "=")
			_ = host.SetSysctl(name, value)
		}
		if k.Check(); len(k.allFaults()) > 0 {
			t.Errorf("after the remedy: %+v", k.allFaults())
		}
		k.Close()
	}
}

func TestEntriesForMemory(t *testing.T) {
	for bytes, want := range map[uint64]int{0: 0, 8 << 30: 1_335_296, 4 << 40: 1 << 24} {
		if have := entriesFor(bytes); have != want {
			t.Errorf("%d bytes: %d entries, want %d", bytes, have, want)
		}
	}
}
