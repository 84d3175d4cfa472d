package unserved

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var web = ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("192.0.2.100:80"))

func counters(active, inactive uint32, connections, in, out uint64) ipvs.DestinationTraffic {
	return ipvs.DestinationTraffic{ActiveConnections: active, InactiveConnections: inactive, Totals: ipvs.Totals{Connections: connections, InPackets: in, OutPackets: out}}
}

func TestSuspiciousCounters(t *testing.T) {
	for name, c := range map[string]struct {
		forward     ipvs.Forward
		before, now ipvs.DestinationTraffic
		want        bool
	}{
		"no new connections":             {ipvs.DRoute, counters(5, 0, 5, 50, 0), counters(5, 0, 5, 90, 0), false},
		"short connections begin":        {ipvs.DRoute, counters(0, 0, 0, 0, 0), counters(1, 39, 40, 200, 0), false},
		"steady mixed load":              {ipvs.DRoute, counters(300, 480, 900, 9000, 0), counters(303, 478, 940, 9900, 0), false},
		"never prepared":                 {ipvs.DRoute, counters(0, 0, 0, 0, 0), counters(3, 0, 3, 9, 0), true},
		"broken beside old entries":      {ipvs.Tunnel, counters(2, 480, 900, 9000, 0), counters(42, 440, 940, 9120, 0), true},
		"broken for more than a minute":  {ipvs.DRoute, counters(240, 200, 900, 9000, 0), counters(240, 160, 940, 9120, 0), true},
		"broken for long":                {ipvs.DRoute, counters(240, 1, 900, 9000, 0), counters(240, 1, 940, 9120, 0), true},
		"the counters were reset":        {ipvs.DRoute, counters(3, 0, 900, 9000, 0), counters(9, 0, 6, 6, 0), false},
		"masq with lasting connections":  {ipvs.Masq, counters(0, 0, 0, 0, 0), counters(9, 0, 9, 27, 18), false},
		"masq whose replies take no way": {ipvs.Masq, counters(0, 480, 900, 9000, 700), counters(9, 440, 909, 9027, 700), true},
		"masq with a closed port":        {ipvs.Masq, counters(0, 40, 900, 9000, 700), counters(0, 40, 940, 9040, 740), true},
	} {
		if got := (change{before: c.before, now: c.now}).suspicious(web, c.forward); got != c.want {
			t.Errorf("%s: suspicious is %v", name, got)
		}
	}
}

func TestFullServers(t *testing.T) {
	type scan struct {
		entries uint32
		opened  uint64
		full    bool
	}
	for name, c := range map[string]struct {
		lower int32
		scans []scan
	}{
		"below the limit, also when idle":    {0, []scan{{80, 80, false}, {80, 0, false}, {99, 19, false}}},
		"full down to three quarters":        {0, []scan{{100, 100, true}, {75, 0, true}, {74, 0, false}}},
		"full down to lower":                 {10, []scan{{100, 100, true}, {10, 0, true}, {9, 0, false}}},
		"a batch gets in, and it fills":      {0, []scan{{100, 100, true}, {74, 20, true}, {100, 30, true}}},
		"the demand has fallen":              {0, []scan{{100, 100, true}, {90, 20, true}, {90, 20, false}, {90, 20, false}}},
		"it was full only between two scans": {0, []scan{{80, 80, false}, {97, 25, false}, {88, 0, true}}},
		"a few lasting connections get in":   {0, []scan{{100, 100, true}, {80, 10, true}, {80, 0, false}}},
		"a batch fills it between two scans": {0, []scan{{100, 100, true}, {97, 26, true}, {88, 0, true}}},
		"a quiet moment near the limit":      {0, []scan{{97, 97, false}, {98, 3, false}, {98, 0, false}}},
	} {
		d := ipvs.Destination{Upper: 100, Lower: c.lower}
		var f fill
		var before ipvs.DestinationTraffic
		var got, want []bool
		for _, s := range c.scans {
			now := counters(0, s.entries, before.Connections+s.opened, 0, 0)
			f, before = f.next(d, change{before: before, now: now}), now
			got, want = append(got, f.counts(d)), append(want, s.full)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: full is %v, want %v", name, got, want)
		}
	}
}

func TestReadThatMissesAnOldConnection(t *testing.T) {
	inWorld(t, "of a reported server", 1, func(w *world) {
		w.open(0, 1, finished)
		w.breakServers(0)
		old := w.connections[0]
		w.connections = w.connections[1:]
		w.breakServers(0)
		w.connections = append(w.connections, old)
		w.breakServers(0)
		w.reports("server-setup*1 all")
	})
}
