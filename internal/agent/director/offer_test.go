package director

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var (
	oneVIP, bareVIP = netip.MustParseAddr("192.0.2.7"), netip.MustParseAddr("192.0.2.8")
	ordinaryVIP     = netip.MustParseAddr("10.9.0.100")
)

func serviceAt(a netip.Addr) ipvs.ServiceKey {
	return ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(a, 80))
}

// mixedTable has services at an ordinary VIP, at anycastVIP, and at oneVIP with "serve: one". bareVIP has none.
func mixedTable(t *testing.T) (ipvs.Groups, *fault.Layout) {
	t.Helper()
	doc := ipvs.Document{Groups: ipvs.Groups{
		{Name: "all", VIPs: []netip.Addr{anycastVIP, bareVIP}, Everywhere: true},
		{Name: "one", VIPs: []netip.Addr{oneVIP}, Everywhere: true, ServeOne: true},
	}}
	for _, a := range []netip.Addr{ordinaryVIP, anycastVIP, oneVIP} {
		doc.Services = append(doc.Services, ipvs.Service{Key: serviceAt(a), Scheduler: "rr"})
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	return table.Groups(), (*fault.Layout)(nil).For(table)
}

func TestAFaultCountsOnlyForItsAddresses(t *testing.T) {
	groups, layout := mixedTable(t)
	all := []netip.Addr{anycastVIP, bareVIP, oneVIP}
	with := func(code fault.Code, s fault.Subject) func(*eligibility) {
		return func(h *eligibility) { h.tracked = []fault.Fault{{Code: code, Subject: s, Message: "broken"}} }
	}
	refused := func(a netip.Addr) func(*eligibility) {
		return with(fault.Refused, fault.Subject{Service: serviceAt(a)})
	}
	unannounced := func(a netip.Addr) func(*eligibility) {
		return func(h *eligibility) {
			h.anycast = []fault.Fault{{Code: fault.Anycast, Subject: fault.Subject{Address: a}}}
		}
	}
	for name, c := range map[string]struct {
		spoil     func(*eligibility)
		eligible  bool
		withdrawn []netip.Addr
	}{
		"nothing":               {func(*eligibility) {}, true, nil},
		"drained":               {func(h *eligibility) { h.set.Drained = true }, false, all},
		"behind":                {func(h *eligibility) { h.caughtUp = false }, false, all},
		"not primary":           {with(fault.NotPrimary, fault.Subject{}), false, all},
		"a tracked process":     {with(fault.TrackedProcess, fault.Subject{}), false, all},
		"not programmed":        {func(h *eligibility) { h.kernel.LastFull = time.Time{} }, false, []netip.Addr{anycastVIP, oneVIP}},
		"a VIP's link":          {func(h *eligibility) { h.vips.Down = []string{"eth0"} }, false, nil},
		"a VIP's route":         {with(fault.VIPRouting, fault.Subject{Address: ordinaryVIP}), false, nil},
		"a silent provider":     {with(fault.AttachUnknown, fault.Subject{Address: ordinaryVIP}), false, nil},
		"a VIP's network":       {with(fault.VIPIsolated, fault.Subject{}), false, nil},
		"unreachable servers":   {with(fault.ServersUnreachable, fault.Subject{}), false, nil}, // at most half may leave for this
		"an ordinary service":   {refused(ordinaryVIP), false, nil},
		"a service, serve: all": {refused(anycastVIP), true, []netip.Addr{anycastVIP}},
		"a service, serve: one": {refused(oneVIP), false, []netip.Addr{oneVIP}},
		"an address, all":       {unannounced(anycastVIP), true, nil},
		"an address, one":       {unannounced(oneVIP), false, nil},
	} {
		h := eligibility{now: time.Now(), active: true, caughtUp: true, kernel: reconcile.Status{LastFull: time.Now()}, layout: layout}
		c.spoil(&h)
		wishes, _, _ := offer{layout: layout, obstacles: h.groupObstacles(), active: true}.wishes(groups, nil, time.Hour)
		var withdrawn []netip.Addr
		for _, w := range wishes {
			if !w.Serve {
				withdrawn = append(withdrawn, w.Addr)
			}
		}
		if got := eligible(h.fitness()); got != c.eligible || !slices.Equal(withdrawn, c.withdrawn) {
			t.Errorf("%s: eligible is %t, and %v are withdrawn; want %t and %v", name, got, withdrawn, c.eligible, c.withdrawn)
		}
	}
}

func TestGroupWishes(t *testing.T) {
	_, layout := mixedTable(t)
	down := map[netip.Addr]ipvs.ServiceKey{anycastVIP: {}}
	drained := map[netip.Addr]obstacle{anycastVIP: {fault.ClassDrained, "drained"}}
	aside := map[netip.Addr]string{anycastVIP: "cannot reach"}
	for _, c := range []struct {
		name           string
		offer          offer
		group          ipvs.Group
		serve, reserve bool
	}{
		{"a standby", offer{}, ipvs.Group{}, true, true},
		{"drained", offer{obstacles: drained, active: true}, ipvs.Group{}, false, true},
		{"drained, no fallback", offer{obstacles: drained}, ipvs.Group{NoFallback: true}, false, false},
		{"a service is down", offer{down: down}, ipvs.Group{}, true, true},
		{"a service is down, no fallback", offer{down: down}, ipvs.Group{NoFallback: true}, false, false},
		{"misses servers", offer{aside: aside}, ipvs.Group{}, false, true},
		{"misses servers of another address", offer{aside: map[netip.Addr]string{oneVIP: "cannot reach"}}, ipvs.Group{}, true, true},
		{"cold", offer{cold: "copying", layout: layout}, ipvs.Group{}, false, true},
		{"cold, but no services", offer{cold: "copying"}, ipvs.Group{}, true, true},
		{"serve one, misses servers", offer{aside: aside, active: true}, ipvs.Group{ServeOne: true}, true, true},
		{"serve one, a standby", offer{}, ipvs.Group{ServeOne: true}, false, true},
		{"serve one, active", offer{active: true}, ipvs.Group{ServeOne: true}, true, true},
	} {
		c.group.VIPs = []netip.Addr{anycastVIP}
		list, _, _ := c.offer.wishes(ipvs.Groups{c.group}, nil, time.Hour)
		reason, _ := c.offer.refusal(c.group, anycastVIP)
		if w := list[0]; w.Serve != c.serve || w.Reserve != c.reserve || (reason == "") != c.serve {
			t.Errorf("%s: %+v, %q", c.name, w, reason)
		}
	}
}

func TestServeOneHandsOverBeforeItWithdraws(t *testing.T) {
	groups, _ := mixedTable(t)
	hindered := func(class fault.Class, active bool) offer {
		return offer{active: active, obstacles: map[netip.Addr]obstacle{oneVIP: {class, "hindered"}, anycastVIP: {class, "hindered"}}}
	}
	type step struct {
		after  time.Duration
		offer  offer
		serves bool
	}
	fit, drained := offer{active: true}, hindered(fault.ClassDrained, true)
	for name, steps := range map[string][]step{
		"a transfer":          {{0, fit, true}, {time.Hour, offer{}, true}, {overlapTime, offer{}, false}},
		"a drain":             {{0, fit, true}, {0, drained, true}, {time.Second, hindered(fault.ClassDrained, false), true}, {overlapTime, hindered(fault.ClassDrained, false), false}},
		"the last is drained": {{0, fit, true}, {0, drained, true}, {handOverTime - 1, drained, true}, {1, drained, false}, {0, drained, false}},
		"the last stops":      {{0, fit, true}, {0, offer{active: true, stopping: true}, true}, {overlapTime, offer{active: true, stopping: true}, false}},
		"drained before":      {{0, offer{}, false}, {0, drained, false}},
		"a lost program":      {{0, fit, true}, {0, hindered(fault.ClassIsolated, true), false}},
		"cut off":             {{0, fit, true}, {0, offer{isolated: true}, false}},
	} {
		now, served := time.Hour, handover{}
		for i, s := range steps {
			now += s.after
			list, after, _ := s.offer.wishes(groups, served, now)
			if served = after; list[2].Serve != s.serves {
				t.Errorf("%s, step %d: serves is %t", name, i, list[2].Serve)
			}
			if len(s.offer.obstacles) > 0 && list[0].Serve {
				t.Errorf("%s, step %d: a group that all serve waits too", name, i)
			}
		}
	}
}
