package status

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestRevisionsSettle also checks that steady changes neither keep all revisions fresh nor fill the memory.
func TestRevisionsSettle(t *testing.T) {
	var p past
	const step = 10 * time.Millisecond
	for revision := uint64(1); revision <= 3000; revision++ {
		now := time.Duration(revision) * step
		p.note(ipvs.Table{}, revision, nil, now)
		_, settled := p.settled(now)
		age := time.Duration(revision-settled) * step
		if settled > 0 && age < settleTime || age > settleTime+settleStep || len(p.tables) > 8 {
			t.Fatalf("at revision %d, %d has settled, and %d tables are kept", revision, settled, len(p.tables))
		}
	}
	if _, settled := p.settled(3000*step + settleTime); settled != 3000 || len(p.tables) != 1 {
		t.Errorf("at rest, %d has settled, and %d tables are kept", settled, len(p.tables))
	}
}

// TestRevisionGoesBack is about a repair, or a lone director whose last entries the leader lacks.
func TestRevisionGoesBack(t *testing.T) {
	var p past
	p.note(ipvs.Table{}, 6, nil, 0)
	p.note(ipvs.Table{}, 5, nil, time.Minute)
	if _, settled := p.settled(time.Minute); settled > 5 {
		t.Errorf("all members must have revision %d, which is gone", settled)
	}
}

func TestOutline(t *testing.T) {
	table := func(weight int32, marks ...uint32) ipvs.Table {
		d := ipvs.Document{Services: []ipvs.Service{
			{Key: ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(vipA, 80)), Scheduler: "rr", Destinations: []ipvs.Destination{{Addr: netip.MustParseAddrPort("10.1.0.1:80"), Forward: ipvs.Masq, Weight: weight}}},
			{Key: ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(vipA, 81)), Scheduler: "rr"},
		}}
		d.VIPs = &ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: netip.PrefixFrom(vipA, 32)}, {Prefix: netip.PrefixFrom(vipB, 32)}}}
		for _, mark := range marks {
			d.Services = append(d.Services, ipvs.Service{Key: ipvs.ServiceKey{Family: ipvs.IPv4, FWMark: mark}, Scheduler: "rr"})
		}
		table, err := d.Table()
		if err != nil {
			t.Fatal(err)
		}
		return table
	}
	effective := ipvs.Effective{}.WithTable
	for want, tt := range map[string]struct{ table, inKernel, settled ipvs.Table }{
		"bare [10.9.0.101], fresh [], 0 closed, 1 empty":                      {table(1), table(1), table(1)},
		"bare [10.9.0.101], fresh [10.9.0.100 10.9.0.101], 1 closed, 1 empty": {table(1), table(0), ipvs.Table{}},
		"bare [], fresh [], 0 closed, 2 empty":                                {table(1, 7), table(1, 7), table(1)},
	} {
		o, s := outlineOf(tt.table, tt.settled, 1, nil), clients.Survey(tt.table, effective(tt.inKernel))["default"]
		if got := fmt.Sprintf("bare %v, fresh %v, %d closed, %d empty", s.Bare, o.fresh, s.Closed.Count+s.Dead.Count, s.Empty.Count); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
