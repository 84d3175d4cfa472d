package director

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestReportOfGroups checks a director that has all leases: which groups it serves, and for which its faults count.
func TestReportOfGroups(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*eligibility)
		want   string
	}{
		"no fault": {func(*eligibility) {}, "default web db"},
		"a program of one": {func(h *eligibility) {
			h.tracked = []fault.Fault{{Code: fault.TrackedProcess, Subject: fault.Subject{Groups: ipvs.GroupNamesOf("web")}}}
		}, "default web db; tracked [web]"},
		"a replica": {func(h *eligibility) {
			h.tracked = []fault.Fault{{Code: fault.NotPrimary, Subject: fault.Subject{Groups: ipvs.GroupNamesOf("db")}}}
		}, "default web"},
		"the link of a group": {func(h *eligibility) {
			h.vips.Down, h.vips.HeldCount, h.vips.Groups[2] = []string{"eth1"}, 2, vip.SlotStatus{Owner: true}
		}, "default web; vip-link [db]"},
		"an address of a group": {func(h *eligibility) {
			h.vips.Errors = []fault.Fault{{Code: fault.VIP, Subject: fault.Subject{Address: netip.MustParseAddr("10.0.0.2")}}}
			h.vips.HeldCount, h.vips.Groups[1] = 2, vip.SlotStatus{Owner: true}
		}, "default db; vips [web]"},
		"the fence":                        {func(h *eligibility) { h.vips = vip.Status{Errors: []fault.Fault{{Code: fault.VIPFence}}} }, "; vips []"},
		"no IPVS, which only web needs":    {func(h *eligibility) { h.kernel.Errors = []fault.Fault{{Code: fault.NoIPVS}} }, "default db; no-ipvs [web]"},
		"drained, which concerns them all": {func(h *eligibility) { h.set.Drained = true }, "default web db; drained []"},
	} {
		h := withTwoGroups(t)
		held := vip.SlotStatus{Owner: true, HeldCount: 1}
		h.active, h.vips = true, vip.Status{Owner: true, HeldCount: 3, Groups: map[slot.ID]vip.SlotStatus{1: held, 2: held}}
		tt.change(&h)
		var all []condition
		for h.slot = range h.slots.InUse().All() {
			all = append(all, condition{eligibility: h, leads: true, keeps: true, wanted: 1, services: 1})
		}
		all[0].groups = all[1:]
		faults := all[0].faults()
		var served []string
		for _, c := range all {
			if g := c.report("d1", faults); g.Share.Serving != nil {
				served = append(served, g.Name)
			}
		}
		got := strings.Join(served, " ")
		for _, f := range faults {
			got += fmt.Sprint("; ", f.Code, " ", f.Groups.List())
		}
		if got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
