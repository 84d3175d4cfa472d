package director

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/anycast"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var anycastVIP = netip.MustParseAddr("192.0.2.6")

// The status says what the host has, not what the director wishes.
func TestGroupStatus(t *testing.T) {
	g := ipvs.Group{Name: "edge", VIPs: []netip.Addr{anycastVIP}}
	on := func(name string) anycast.Status { return anycast.Status{On: map[netip.Addr]string{anycastVIP: name}} }
	refused := anycast.Status{Faults: []fault.Fault{{Code: fault.Anycast, Subject: fault.Subject{Address: anycastVIP}, Object: "vip 192.0.2.6", Message: "refused"}}}
	worded := anycast.Status{Faults: []fault.Fault{
		{Code: fault.Anycast, Subject: fault.Subject{Address: anycastVIP.Next()}, Object: "vip 192.0.2.6", Message: "another"},
		{Code: fault.Anycast, Subject: fault.Subject{Address: anycastVIP}, Object: "it", Message: "no"},
	}}
	for _, c := range []struct {
		obstacle      string
		host          anycast.Status
		state, reason string
	}{
		{"", on(anycast.Serve), api.GroupServing, ""},
		{"", on(anycast.Reserve), api.GroupReserve, "about to serve"},
		{"drained", on(anycast.Reserve), api.GroupReserve, "drained"},
		{"drained", on(anycast.Hidden), api.GroupWithdrawn, "drained"},
		{"", refused, api.GroupWithdrawn, "vip 192.0.2.6: refused"},
		{"", worded, api.GroupWithdrawn, "it: no"},
	} {
		obstacles := map[netip.Addr]obstacle{}
		if c.obstacle != "" {
			obstacles[anycastVIP] = obstacle{fault.ClassDrained, c.obstacle}
		}
		if s := (offer{obstacles: obstacles}).status(g, c.host); s.State != c.state || s.Reason != c.reason {
			t.Errorf("%+v: %+v, want %s, %q", c.host, s, c.state, c.reason)
		}
	}
}

// A new address would answer clients with resets until the kernel has its services.
func TestGroupWaitsForTheKernel(t *testing.T) {
	table, err := ipvs.Document{Groups: ipvs.Groups{{Name: "edge", VIPs: []netip.Addr{anycastVIP}, Everywhere: true}}}.Table()
	if err != nil {
		t.Fatal(err)
	}
	failing := func(code fault.Code) reconcile.Status {
		return reconcile.Status{LastFull: time.Now(), AppliedRevision: 6, Seen: 3, ErrorCount: 1, Errors: []fault.Fault{{Code: code}}}
	}
	for name, c := range map[string]struct {
		kernel reconcile.Status
		waits  bool
	}{
		"an older table":        {reconcile.Status{LastFull: time.Now(), AppliedRevision: 6, Seen: 2}, true},
		"this table":            {reconcile.Status{LastFull: time.Now(), AppliedRevision: 7, Seen: 3}, false},
		"all but one service":   {failing(fault.Refused), false},
		"a kernel that refuses": {failing(fault.NoIPVS), true},
	} {
		var s groupState
		s.give(reconcile.Desired{Table: table, Revision: 7}, 3)
		if got := s.waits(c.kernel); got != c.waits {
			t.Errorf("%s: waits is %t", name, got)
		}
	}
}
