package natrules

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestBucketsFor(t *testing.T) {
	for name, c := range map[string]struct{ own, limit, most, few, many int }{
		"256 MiB":           {2048, 40_960, 40_960, 40_960, 40_960},
		"1 GiB":             {8192, 163_840, 163_840, 65_536, 163_840},
		"8 GiB":             {262_144, 1_335_296, 1_335_296, 262_144, 524_288},
		"16 GiB":            {262_144, 2_621_440, 2_621_440, 262_144, 655_360},
		"own buckets":       {1 << 22, 2_621_440, 2_621_440, 1 << 22, 1 << 22},
		"own limit":         {262_144, 5_000_000, 2_621_440, 262_144, 1_245_184},
		"a huge limit":      {262_144, 1 << 30, 2_621_440, 262_144, 2_621_440},
		"no limit":          {262_144, 0, 2_621_440, 262_144, 2_621_440},
		"memory is unknown": {262_144, 262_144, 0, 262_144, 262_144},
	} {
		if few, many := bucketsFor(c.own, c.limit, c.most); few != c.few || many != c.many {
			t.Errorf("%s: %d and %d buckets, want %d and %d", name, few, many, c.few, c.many)
		}
	}
}

func TestGrowth(t *testing.T) {
	const few, many = 1000, 8000
	type step struct{ second, entries, want int }
	for name, c := range map[string]struct {
		buckets int
		refuses bool
		steps   []step
	}{
		"a ramp": {buckets: few, steps: []step{
			{0, 0, few}, {1, 249, few}, {2, 250, many}, {3, 30_000, many}, {4, 59, many}, {603, 0, many}, {604, 0, few}, {605, 249, few}, {606, 250, many},
		}},
		"a long rest, then a short peak": {buckets: few, steps: []step{{0, 0, few}, {9000, 0, few}, {9001, 500, many}, {9002, 0, many}}},
		"some entries stay":              {buckets: few, steps: []step{{0, 250, many}, {1, 60, many}, {9000, 60, many}}},
		"an interrupted rest":            {buckets: many, steps: []step{{0, 0, many}, {599, 60, many}, {600, 0, many}, {1199, 0, many}, {1200, 0, few}}},
		"a restart under load":           {buckets: many, steps: []step{{0, 100, many}, {1, 30_000, many}}},
		"too many, and empty":            {buckets: 4 * many, steps: []step{{0, 2, few}}},
		"too many, and in use":           {buckets: 4 * many, steps: []step{{0, 30_000, 4 * many}, {1, 60, 4 * many}, {2, 59, few}}},
		"grown for a lower limit":        {buckets: 2000, steps: []step{{0, 23_999, 2000}, {1, 24_000, many}}},
		"too few from the start":         {buckets: 100, steps: []step{{0, 0, few}}},
		"the kernel refuses":             {buckets: few, refuses: true, steps: []step{{0, 250, many}, {1, 249, many}, {2, 0, many}, {602, 0, few}, {603, 100, few}}},
	} {
		var g growth
		for _, s := range c.steps {
			have := g.follow(hashTable{entries: s.entries, buckets: c.buckets, few: few, many: many}, time.Unix(int64(s.second), 0))
			if have != s.want {
				t.Errorf("%s: %d buckets for %+v", name, have, s)
			}
			if admitted := g.admits(32_000); admitted != map[bool]int{true: 4000, false: 32_000}[s.want == few] {
				t.Errorf("%s: a flood may reach %d entries after %+v", name, admitted, s)
			}
			if !c.refuses {
				c.buckets = have
			}
		}
	}
}

// largeHost returns the sysctls of a host with 16 GiB.
func largeHost(t *testing.T) *fakeSysctls {
	before := memory
	memory = func() uint64 { return 2_621_440 * 6400 }
	t.Cleanup(func() { memory = before })

	host := defaultSysctls()
	host.values["max"], host.values["buckets"], host.values["count"] = "262144", "262144", "2"
	return host
}

func startOn(t *testing.T, dir string, host *fakeSysctls, service string) *Keeper {
	k := newKeeper(t, dir, host)
	k.count = func() (int, int, error) { return must(strconv.Atoi(host.values["count"])), k.size(), nil }
	k.apply(t, tableOf(service))
	return k
}

func TestKernelBucketsFollowEntries(t *testing.T) {
	isolate(t)
	for _, c := range []struct{ service, below, from string }{{pooled, "65535", "65536"}, {examples[0], "157286", "157287"}} {
		dir, host := t.TempDir(), largeHost(t)
		k := startOn(t, dir, host, c.service)
		check := func(entries, buckets string) {
			t.Helper()
			host.values["count"] = entries
			if repaired, _ := k.Check(); repaired > 0 || len(k.allFaults()) > 0 {
				t.Errorf("%s entries: %d repairs, %+v", entries, repaired, k.allFaults())
			}
			host.expect(t, entries+" entries", "buckets", buckets)
		}
		check(c.below, "262144")
		check(c.from, "655360")

		k.Close()
		k = startOn(t, dir, host, c.service)
		check("1000000", "655360")
		check("2", "655360")

		k.growth.emptySince = k.growth.emptySince.Add(-shrinkAfter)
		check("2", "262144")
		host.expect(t, "after the rest", "max", "2621440")
		const allowance = "burst 435813 packets" // 7/8 of half of 95 % of four entries for each bucket
		if have := shell(t, "nft list chain ip ipvs-ha-nat admit"); !strings.Contains(have, allowance) {
			t.Errorf("want %q in %s", allowance, have)
		}

		check("65536", "655360")
		k.apply(t, tableOf(examples[5]))
		host.expect(t, "no snat", "max", "262144", "buckets", "262144")
		if notes := must(os.ReadDir(dir)); len(notes) > 0 {
			t.Errorf("left: %v", notes)
		}
	}
}

// The notes are those of release 0.8.0, which gave each possible entry a bucket.
func TestKernelShrinksInheritedBuckets(t *testing.T) {
	isolate(t)
	for entries, buckets := range map[string]string{"2": "262144", "1000000": "2621440"} {
		dir, host := t.TempDir(), largeHost(t)
		for _, name := range []string{"max", "buckets"} {
			note := "ipvs-ha has changed net.netfilter.nf_conntrack_" + name + " from 262144 to 2621440\n"
			if err := os.WriteFile(filepath.Join(dir, "net.netfilter.nf-conntrack-"+name), []byte(note), 0o600); err != nil {
				t.Fatal(err)
			}
			host.values[name] = "2621440"
		}
		host.values["count"] = entries

		startOn(t, dir, host, pooled).Close()
		host.expect(t, entries+" entries", "max", "2621440", "buckets", buckets)
	}
}

func TestKernelBucketsBesideTheOperator(t *testing.T) {
	isolate(t)
	host := largeHost(t)
	host.values["max"] = "4194304"
	k := startOn(t, t.TempDir(), host, pooled)

	host.values["count"], host.readOnly = "3000000", true
	k.Check()
	k.expectNote(t, "nf_conntrack_buckets=1048576")

	host.readOnly, k.lacking = false, tuning{}
	k.Check()
	k.Extend(tableOf(examples[5]), timeouts)
	k.Trim()
	host.expect(t, "no snat, but its entries", "max", "4194304", "buckets", "1048576")
	k.expectNote(t, "stays enlarged")

	host.values["count"], host.values["buckets"] = "2", "8388608"
	k.apply(t, tableOf(pooled))
	k.growth.emptySince = k.growth.emptySince.Add(-shrinkAfter)
	k.Check()
	host.expect(t, "the operator's buckets", "buckets", "8388608")
}
