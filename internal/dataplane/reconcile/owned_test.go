package reconcile

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/grouped"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestOnlyAnycastNeedsItsMeasures changes the kind of a group, beside another anycast group.
func TestOnlyAnycastNeedsItsMeasures(t *testing.T) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("192.0.2.6:80"))
	var l Loop
	var guarded grouped.TCP
	for _, anycast := range []bool{false, true, false} {
		table := func(scheduler string, more ...ipvs.Group) ipvs.Table {
			groups := append(more, ipvs.Group{Name: "web", VIPs: []netip.Addr{key.Addr}, Everywhere: anycast})
			table, err := ipvs.Document{Groups: groups, Services: []ipvs.Service{{Key: key, Scheduler: scheduler}}}.Table()
			if err != nil {
				t.Fatal(err)
			}
			return table
		}
		edge := ipvs.Group{Name: "edge", VIPs: []netip.Addr{netip.MustParseAddr("192.0.2.7")}, Everywhere: true}
		guarded.Follow(table("rr", edge))
		for measure, applies := range map[string]bool{
			"schedule_icmp": new(Loop).needsOf(table("mh")).groups,
			"sloppy_tcp":    l.needsOf(table("mh", edge)).sloppy,
			"reset guard":   guarded.Stateful(),
			"last weights":  weighed{table: table("mh", edge)}.shared(key) != nil,
		} {
			if applies != anycast {
				t.Errorf("anycast %t: %s applies: %t", anycast, measure, applies)
			}
		}
	}
}
