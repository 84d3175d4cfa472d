package ipvs

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// Replicas of all releases must agree on the counts, which choose the marks, and on the service that a refusal names.
func TestOverlapsAgreeWithEachPort(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var services []Service
		for range rapid.IntRange(1, 6).Draw(t, "services") {
			var ports []string
			for _, first := range rapid.SliceOfN(rapid.IntRange(65520, 65535), 1, 3).Draw(t, "first") {
				ports = append(ports, fmt.Sprint(first, "-", rapid.IntRange(first, 65535).Draw(t, "last")))
			}
			k, err := ParseServiceKey(rapid.StringMatching(`(tcp|udp|tcp\+udp)://10\.9\.0\.[12]:`).Draw(t, "at") + strings.Join(ports, ","))
			if err != nil {
				t.Fatal(err)
			}
			services = append(services, Service{Key: k})
		}
		table := TableOf(services...)
		var keys []ServiceKey
		for _, lists := range []bool{true, false} {
			for s := range table.Services() {
				if s.Key.IsList() == lists {
					keys = append(keys, s.Key)
				}
			}
		}
		count := func(k, o ServiceKey) (n int) {
			for port := uint16(65520); port != 0; port++ {
				for _, p := range k.Protocols() {
					if to := netip.AddrPortFrom(k.Addr, port); k.Covers(p, to) && o.Covers(p, to) {
						n++
					}
				}
			}
			return n
		}
		for port := uint16(65519); port != 0; port++ {
			to := netip.AddrPortFrom(keys[0].Addr, port)
			want := slices.IndexFunc(keys, func(k ServiceKey) bool { return k.Covers(TCP, to) })
			if got := table.ServiceFor(TCP, to); (got != nil) != (want >= 0) || got != nil && got.Key != keys[want] {
				t.Fatalf("%s has the service %v, want number %d of %v", to, got, want, keys)
			}
		}
		var shared [6][6]int
		sharedPorts(keys, func(i, j, n int) { shared[i][j] += n })
		for i, k := range keys {
			shared[i][i] = k.size()
			for j := i; j < len(keys); j++ {
				if want := count(k, keys[j]); shared[i][j] != want {
					t.Fatalf("%s and %s share %d ports, want %d", k, keys[j], shared[i][j], want)
				}
			}
			first := slices.IndexFunc(keys, func(o ServiceKey) bool { return o != k && (k.IsList() || o.IsList()) && count(k, o) > 0 })
			for _, asked := range [][]ServiceKey{keys, {k}} {
				if err := table.checkOverlaps(asked)[k]; (err != nil) != (first >= 0) || err != nil && !strings.Contains(err.Error(), keys[first].String()+";") {
					t.Fatalf("%s: %v, want number %d of %v", k, err, first, keys)
				}
			}
		}
	})
}

func BenchmarkEditAllListsOfAnAddress(b *testing.B) {
	var docs [2]Document
	for shift := range docs {
		for i := range MaxPortLists {
			text := fmt.Sprint("tcp+udp://10.9.0.1:", 1+2*i+shift)
			for j := 1; j < MaxPortRanges; j++ {
				text += fmt.Sprint(",", 1+2*i+1000*j)
			}
			k, _ := ParseServiceKey(text)
			docs[shift].Services = append(docs[shift].Services, Service{Key: k})
		}
	}
	before := TableOf(docs[0].Services...)
	for b.Loop() {
		after, err := docs[1].Table()
		if err != nil || len(after.EditedLists(before)) != MaxPortLists {
			b.Fatal(err)
		}
	}
}
