package ipvs_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// effective returns the destinations that the kernels get for the service of table, as a text like
// "1:5 2:0", and the flags of the service.
func effective(t *testing.T, service string, verdict ipvs.Verdict, drains ...ipvs.Drain) string {
	t.Helper()
	var table ipvs.Table
	if err := table.UnmarshalJSON([]byte(`{"services":[` + service + `]}`)); err != nil {
		t.Fatal(err)
	}
	d, err := ipvs.DrainsOf(drains...)
	if err != nil {
		t.Fatal(err)
	}
	for s := range table.Services() {
		got := ipvs.Effective{}.WithTable(table).WithDrains(d).WithVerdicts(ipvs.ServiceVerdict{Key: s.Key, Verdict: verdict}).Table().Service(s.Key)
		var list []string
		for _, d := range got.Destinations {
			list = append(list, fmt.Sprintf("%d:%d", d.Addr.Addr().As4()[3], d.Weight))
		}
		if got.Flags != s.Flags {
			list = append(list, got.Flags.String())
		}
		return strings.Join(list, " ")
	}
	return ""
}

func down(last ...byte) (v ipvs.Verdict) {
	for _, b := range last {
		v.Shares = append(v.Shares, ipvs.Share{Address: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, 0, b}), 80)})
	}
	return v
}

func TestEffective(t *testing.T) {
	service := func(settings string, destinations ...string) string {
		key := `"service":"tcp://10.9.0.100:80"`
		if strings.Contains(settings, `"service"`) {
			key = `"name":""`
		}
		return `{` + key + `,"checks":["tcp"]` + settings + `,"destinations":[` + strings.Join(destinations, ",") + `]}`
	}
	d := func(last, weight int, settings string) string {
		return fmt.Sprintf(`{"address":"10.9.0.%d:80","weight":%d%s}`, last, weight, settings)
	}
	below := down(1)
	below.Down = true
	part := ipvs.Verdict{Shares: []ipvs.Share{{Address: netip.MustParseAddrPort("10.9.0.1:80"), Percent: 10}}}
	two := []string{d(1, 5, ""), d(2, 5, "")}
	spare := append(two, d(3, 1, `,"backup":true,"checks":[]`))
	for _, test := range []struct {
		name    string
		service string
		verdict ipvs.Verdict
		want    string
	}{
		{"all healthy", service("", two...), ipvs.Verdict{}, "1:5 2:5"},
		{"one down", service("", two...), down(1), "1:0 2:5"},
		{"all down", service("", two...), down(1, 2), "1:5 2:5"},
		{"all down, never open", service(`,"health":{"fail_open":"never"}`, two...), down(1, 2), "1:0 2:0"},
		{"most down", service(`,"health":{"fail_open":"50%"}`, two...), down(1), "1:5 2:5"},
		{"weight 0 in the table", service("", d(1, 0, ""), d(2, 5, "")), down(2), "1:0 2:5"},
		{"UDP", service(`,"service":"udp://10.9.0.100:80"`, two...), down(1), "2:5"},
		{"UDP, all down", service(`,"service":"udp://10.9.0.100:80","health":{"fail_open":"never"}`, two...), down(1, 2), ""},
		{"fwmark", service(`,"service":"fwmark://7"`, two...), down(1), "2:5"},
		{"dh", service(`,"scheduler":"dh"`, two...), down(1), "2:5"},
		{"remove", service(`,"health":{"when_down":"remove"}`, two...), down(1), "2:5"},
		{"UDP, drain", service(`,"service":"udp://10.9.0.100:80","health":{"when_down":"drain"}`, two...), down(1), "1:0 2:5"},
		{"sh", service(`,"scheduler":"sh"`, two...), down(1), "1:0 2:5 sh-fallback"},
		{"mh", service(`,"scheduler":"mh"`, two...), down(1), "1:0 2:5 mh-fallback"},
		{"sh, all healthy", service(`,"scheduler":"sh"`, two...), ipvs.Verdict{}, "1:5 2:5"},
		{"sh, weight 0 beside a removed one", service(`,"scheduler":"sh","health":{"when_down":"remove"}`, d(1, 0, ""), d(2, 5, ""), d(3, 5, "")), down(3), "1:0 2:5 sh-fallback"},
		{"mh, weight 0 alone", service(`,"scheduler":"mh"`, d(1, 0, ""), d(2, 5, "")), ipvs.Verdict{}, "1:0 2:5 mh-fallback"},
		{"mh, weight 0 and down", service(`,"scheduler":"mh"`, d(1, 0, ""), d(2, 5, "")), down(1), "1:0 2:5 mh-fallback"},
		{"sh, weight 0 beside a backup that serves", service(`,"scheduler":"sh"`, d(1, 0, ""), spare[2]), ipvs.Verdict{}, "1:0 3:1 sh-fallback"},
		{"backup idle", service("", spare...), down(1), "1:0 2:5 3:0"},
		{"backup serves", service("", spare...), down(1, 2), "1:0 2:0 3:1"},
		{"below the quorum", service(`,"health":{"quorum":6}`, spare...), below, "1:0 2:0 3:1"},
		{"below the quorum, no backup", service(`,"health":{"quorum":6}`, two...), below, "1:0 2:5"},
		{"a part", service("", d(1, 1, ""), d(2, 5, "")), part, "1:1 2:5"},
		{"slow start", service(`,"health":{"slow_start":"30s"}`, d(1, 1, ""), d(2, 5, "")), part, "1:1 2:50"},
		{"a destination without checks", service("", d(1, 5, `,"checks":[]`), d(2, 5, "")), down(1), "1:5 2:5"},
	} {
		t.Run(test.name, func(t *testing.T) {
			if got := effective(t, test.service, test.verdict); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
	drained := ipvs.Drain{Address: netip.MustParseAddr("10.9.0.1")}
	if got := effective(t, service("", two...), down(2), drained); got != "1:0 2:5" {
		t.Errorf("one drained, the other down: got %q: a drained server must not come back", got)
	}
	if got := effective(t, service(`,"scheduler":"sh"`, two...), ipvs.Verdict{}, drained); got != "1:0 2:5 sh-fallback" {
		t.Errorf("one drained, with sh: got %q: its clients would be refused", got)
	}
	if got := effective(t, service("", two...), ipvs.Verdict{}, ipvs.Drain{Address: drained.Address, Port: 81}); got != "1:5 2:5" {
		t.Errorf("another port is drained: got %q", got)
	}
}

func drawVerdict(t *rapid.T, key ipvs.ServiceKey) ipvs.ServiceVerdict {
	v := ipvs.ServiceVerdict{Key: key, Verdict: ipvs.Verdict{Down: rapid.Bool().Draw(t, "down")}}
	for n := 1; n <= 5; n++ {
		host := "10.9.1.%d"
		if key.Family == ipvs.IPv6 {
			host = "2001:db8:1::%d"
		}
		if share := rapid.SampledFrom([]int{0, 10, 100}).Draw(t, "share"); share < 100 {
			addr := netip.AddrPortFrom(netip.MustParseAddr(fmt.Sprintf(host, n)), key.Port)
			v.Shares = append(v.Shares, ipvs.Share{Address: addr, Percent: uint8(share)})
		}
	}
	return v
}

func drawDrains(t *rapid.T) ipvs.Drains {
	var list []ipvs.Drain
	for _, n := range rapid.SliceOfN(rapid.IntRange(1, 5), 0, 2).Draw(t, "drains") {
		d := ipvs.Drain{Address: netip.MustParseAddr(fmt.Sprintf("10.9.1.%d", n))}
		if rapid.Bool().Draw(t, "one service") {
			d.Service = drawKey(t)
		}
		list = append(list, d)
	}
	drains, err := ipvs.DrainsOf(list...)
	if err != nil {
		t.Fatal(err)
	}
	return drains
}

// TestEffectiveIncrementally checks that the table for the kernels does not depend on how it was
// reached: new tables, verdicts and drains in any order have the same result as starting from scratch.
func TestEffectiveIncrementally(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var e ipvs.Effective
		var table ipvs.Table
		for range rapid.IntRange(1, 8).Draw(t, "steps") {
			switch rapid.IntRange(0, 2).Draw(t, "step") {
			case 0:
				table = table.Replace(drawTable(t))
				e = e.WithTable(table)
			case 1:
				e = e.WithVerdicts(drawVerdict(t, drawKey(t)), drawVerdict(t, drawKey(t)))
			case 2:
				e = e.WithDrains(drawDrains(t))
			}
			scratch := ipvs.Effective{}.WithTable(table).WithDrains(e.Drains())
			for v := range e.Verdicts().All() {
				scratch = scratch.WithVerdicts(v)
			}
			if !e.Table().Equal(scratch.Table()) {
				t.Fatalf("step by step:\n%v\nfrom scratch:\n%v", e.Table().Document(), scratch.Table().Document())
			}
			if err := ipvs.CheckCounts(e.Table()); err != nil {
				t.Fatal(err)
			}
			if e.Verdicts().Len() == 0 && len(e.Drains().List()) == 0 && plain(table) && !e.Table().Same(table) {
				t.Fatal("nothing changes the table, but it is another object")
			}
		}
	})
}

func plain(t ipvs.Table) bool {
	for s := range t.Services() {
		for _, d := range s.Destinations {
			if d.Backup || s.Health.SlowStart != 0 || d.Weight == 0 && (s.Scheduler == "sh" || s.Scheduler == "mh") {
				return false
			}
		}
	}
	return true
}

// TestNoHealthyServerIsLost checks two promises for every table, verdict and drain: a service in
// which a dead destination gets connections gives them to each healthy one of its kind, too; and
// the operator's weight 0 stays 0.
func TestNoHealthyServerIsLost(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		table, drains := drawTable(t), drawDrains(t)
		e := ipvs.Effective{}.WithTable(table).WithDrains(drains)
		for s := range table.Services() {
			e = e.WithVerdicts(drawVerdict(t, s.Key))
		}
		for s := range table.Services() {
			verdict, got := e.Verdicts().Of(s.Key), e.Table().Service(s.Key)
			deadServes, lost := false, false
			for _, d := range s.Destinations {
				now, _ := got.Destination(d.Addr)
				wanted := d.Weight > 0 && !drains.Cover(s.Key, d.Addr)
				if !wanted && now.Weight > 0 {
					t.Fatalf("%s %s has weight 0 or is drained, and gets %d", s.Key, d.Addr, now.Weight)
				}
				dead := verdict.Share(d.Addr) == 0
				deadServes = deadServes || dead && now.Weight > 0
				lost = lost || !dead && wanted && now.Weight == 0 && !d.Backup
			}
			if deadServes && lost {
				t.Fatalf("%s: a dead destination serves, a healthy one does not: %v of %v", s.Key, got.Destinations, s.Destinations)
			}
		}
	})
}
