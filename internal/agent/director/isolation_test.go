package director

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

func TestIsolation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, node := startStandby(t, memkernel.New(), &routedPath{}, &fakeConnections{})
		expect := func(after time.Duration, standby, active fault.Class, listed bool) {
			t.Helper()
			time.Sleep(after)
			h := d.eligibility(d.role.Get())
			got := h.fitness().Class
			if h.active = true; got != int(standby) || h.fitness().Class != int(active) {
				t.Errorf("class %d as a standby, and %+v if active; want %d and %d", got, h.fitness(), standby, active)
			}
			var status api.NodeStatus
			d.Report(&status, node.State())
			if slices.ContainsFunc(status.Faults, func(f api.Fault) bool { return f.Code == string(fault.VIPIsolated) }) != listed {
				t.Errorf("status lists %+v", status.Faults)
			}
		}
		node.SetIsolated(cluster.Isolation{Interface: "eth0"})
		expect(100*time.Millisecond, fault.ClassIsolated, 0, true)
		expect(400*time.Millisecond, fault.ClassIsolated, fault.ClassIsolated, true)
		if got := d.isolation()[0].Interface; got != "eth0" {
			t.Errorf("the fault concerns the interface %q", got)
		}
		node.SetIsolated(cluster.Isolation{Interface: "eth0", Undecided: true})
		expect(time.Minute, 0, 0, true)
		node.SetIsolated(cluster.Isolation{Interface: "eth0", Mutual: true})
		expect(2*time.Second, fault.ClassIsolated, 0, true)
		expect(time.Second, fault.ClassIsolated, fault.ClassIsolated, true)
		node.SetIsolated()
		expect(time.Second, 0, 0, false)
	})
}

// TestIsolationFollowsTheTable changes the table while eth1 has lost its network.
func TestIsolationFollowsTheTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, node := startStandby(t, memkernel.New(), &slottedPath{mark: 1000}, &fakeConnections{})
		const inside = "{address: 10.1.0.3, network: inside}"
		for i, step := range []struct{ keys, unfit string }{
			{"vips: [10.0.0.1]", ""},
			{"vips: [10.0.0.1, " + inside + "]", "default"},
			{"vips: [10.0.0.1], groups: {db: {vips: [" + inside + "]}}", "db"},
			{"vips: [10.0.0.1], groups: {db: {vips: [10.0.0.3]}}", ""},
			{"vips: [], groups: {edge: {vips: [192.0.2.6], everywhere: true}}", ""},
			{"vips: []", ""},
		} {
			table := parseTable(t, "{services: [], "+step.keys+"}")
			if _, err := node.Replica.Write(t.Context(), api.Write{ID: fmt.Sprint(i), Replace: &table, AllowDeletes: new(9), Wait: api.WaitNone}); err != nil {
				t.Fatal(err)
			}
			for _, undecided := range []bool{true, false} {
				node.SetIsolated(cluster.Isolation{Interface: "eth1", Undecided: undecided})
				time.Sleep(time.Second)
				if listed := slices.ContainsFunc(d.Faults(), func(f api.Fault) bool { return f.Code == string(fault.VIPIsolated) }); listed != (step.unfit != "") {
					t.Errorf("%s: status lists %+v", step.keys, d.Faults())
				}
			}
			var got string
			for _, h := range d.shares() {
				if fault.Class(h.fitness().Class)&fault.ClassIsolated != 0 {
					got += h.group()
				}
			}
			if _, watched := d.Networks()["eth1"]; got != step.unfit || watched != (got != "") {
				t.Errorf("%s: unfit for %q, want %q; the networks are %v", step.keys, got, step.unfit, d.Networks())
			}
		}
	})
}
