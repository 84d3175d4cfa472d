package agent

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

// maxLookups is the number of addresses that one status request looks for on the host.
const maxLookups = 10

// report adds to status the role, the eligibility and the faults of this director. It reports whether the director
// is serving.
func (d *director) report(status *api.NodeStatus, state cluster.State) (serves bool) {
	role := d.role.get()
	status.State = api.StateStandby
	if role.active {
		status.State = api.StateActive
	}
	h := d.eligibility(role)
	fitness := h.fitness()
	status.Eligible, status.Obstacles = fitness.Class == 0, append(status.Obstacles, fitness.Reasons...)
	status.Drained, status.Preference = h.set.Drained, h.set.Preference
	loop := d.loop.Status()
	status.AppliedRevision = loop.AppliedRevision
	status.SyncDaemons = append(status.SyncDaemons, loop.Daemons...)
	status.Foreign = loop.ForeignCount
	status.ForeignServices = loop.Foreign
	status.DriftRepaired = loop.DriftRepaired
	d.vipStatus(status, role.vips)
	if d.inMemory {
		status.Errors = append(status.Errors, api.ObjectError{Object: "kernel", Message: "ip_vs is not available; the table is in memory and no traffic is balanced"})
	}
	status.Errors = append(status.Errors, objectErrors(loop.Warnings)...)
	status.Errors = append(status.Errors, objectErrors(loop.Errors)...)
	if !role.caughtUp {
		waits := "waiting for a leader"
		if state.Leader != "" {
			waits = "catching up with the leader"
		}
		status.Errors = append(status.Errors, api.ObjectError{Object: "table", Message: waits + "; the kernel is not programmed until then"})
	}
	c := d.condition(h, role, state)
	if d.standby != nil {
		f := d.knowledge(role)
		status.Connections, c.unproven = f.status(), f.fault()
	}
	status.Faults = c.faults()
	return c.leads && c.active && !slices.ContainsFunc(status.Faults, func(f api.Fault) bool { return f.Blocks })
}

// condition gathers the input for the faults of this director.
func (d *director) condition(h eligibility, role role, state cluster.State) condition {
	table := d.replica.machine.State().Table()
	c := condition{
		eligibility: h, leads: role.active, follows: state.Leader != "", inMemory: d.inMemory,
		services: table.Len(), keeps: d.keeper != nil,
	}
	if m := role.vips; m != nil && c.keeps {
		c.wanted = len(m.addresses) + len(m.refused)
	}
	c.master, c.hook = d.knownMaster(), d.hooks.fault.Load()
	if s := d.checker.newest.Load(); s != nil && s.active == role.active {
		c.servers = s.faults
	}
	vips := table.VIPs()
	if !c.keeps {
		c.wanted = len(vips)
	}
	if !c.keeps || c.leads && h.vips.HeldCount == 0 {
		c.elsewhere = slices.ContainsFunc(vips[:min(len(vips), maxLookups)], func(v ipvs.VIP) bool {
			local, err := vip.IsLocal(v.Prefix.Addr())
			return err == nil && local && !slices.Contains(h.vips.Served, v.Prefix.Addr())
		})
	}
	return c
}

// vipStatus adds to status the VIPs of this host and their faults. m is nil before the table is known.
func (d *director) vipStatus(status *api.NodeStatus, m *mapped) {
	if m != nil {
		status.Errors = append(status.Errors, objectErrors(m.refused)...)
	}
	if d.keeper == nil {
		return
	}
	s := d.keeper.Status()
	status.VIPs, status.VIPCount = append(status.VIPs, s.Held...), s.HeldCount
	status.Fence = string(s.Fence)
	status.Errors = append(status.Errors, objectErrors(s.Warnings)...)
	for _, e := range s.Errors {
		status.Errors = append(status.Errors, api.ObjectError{Object: "vip " + e.Object, Message: e.Message})
	}
}

// objectErrors returns faults in the form of api.NodeStatus.Errors.
func objectErrors(faults []fault.Fault) []api.ObjectError {
	list := make([]api.ObjectError, len(faults))
	for i, f := range faults {
		list[i] = api.ObjectError{Object: f.Object, Message: f.Message}
	}
	return list
}
