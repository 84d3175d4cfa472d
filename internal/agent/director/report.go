package director

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/metrics"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxLookups is the number of addresses that one status request looks for on the host.
const maxLookups = 10

// Report adds to status the role, the eligibility and the faults of this director. It reports whether the director
// is serving the default group.
func (d *Director) Report(status *api.NodeStatus, state cluster.State) (serves bool) {
	role := d.role.Get()
	status.State = api.StateStandby
	if role.Active {
		status.State = api.StateActive
	}
	shares := d.shares()
	h := shares[0]
	fitness := h.fitness()
	status.Eligible, status.Obstacles = eligible(fitness), append(status.Obstacles, fitness.Reasons...)
	status.Drained, status.Preference = h.set.Drained, h.set.Preference
	status.Primary = h.primaryState()
	programs := d.programs()
	status.Track, status.WaitForStandbyMS = d.tracked(programs), new(d.settings.Get().Hooks.WaitForStandby.Milliseconds())
	loop := d.loop.Status()
	status.AppliedRevision = loop.AppliedRevision
	status.SyncDaemons = append(status.SyncDaemons, loop.Daemons...)
	status.Foreign = len(loop.Foreign)
	status.ForeignServices = loop.Foreign[:min(len(loop.Foreign), reconcile.MaxListed)]
	status.DriftRepaired = loop.DriftRepaired
	d.vipStatus(status, role.VIPs, role.Slots)
	status.Practice = d.inMemory
	if d.inMemory {
		status.Errors = append(status.Errors, api.ObjectError{Object: "kernel", Message: "ip_vs is not available; the table is in memory and no traffic is balanced"})
	}
	status.Errors = append(status.Errors, objectErrors(loop.Warnings)...)
	status.Errors = append(status.Errors, objectErrors(loop.Errors)...)
	status.Errors = append(status.Errors, objectErrors(loop.StandIns)...)
	status.Errors = append(status.Errors, objectErrors(h.unmet)...)
	if !role.CaughtUp {
		waits := "waiting for a leader"
		if state.Leader != "" {
			waits = "catching up with the leader"
		}
		status.Errors = append(status.Errors, api.ObjectError{Object: "table", Message: waits + "; the kernel is not programmed until then"})
	}
	c := d.condition(shares, role, state)
	synced := d.connections.Report(role)
	status.Connections, c.unproven, c.master = synced.Connections, synced.Unproven, synced.OtherMaster
	status.SyncPaths = synced.Paths
	unanswered, services := d.unserved()
	status.Unserved = services
	c.notices = slices.Concat(c.notices, programs, d.reportGroups(status), unanswered)
	status.Faults = c.faults()
	for _, g := range c.groups {
		status.Groups = append(status.Groups, g.report(d.cfg.Node, status.Faults))
	}
	slices.SortStableFunc(status.Groups, func(a, b api.GroupStatus) int { return cmp.Compare(a.Name, b.Name) })
	return c.serves(status.Faults)
}

// blocker returns the first of the director's faults that keeps it from serving the slot, or nil.
func (c condition) blocker(faults []api.Fault) *api.Fault {
	if i := slices.IndexFunc(faults, func(f api.Fault) bool { return f.Blocks && f.Concerns(c.group()) }); i >= 0 {
		return &faults[i]
	}
	return nil
}

// serves reports whether a director with these faults is serving the slot.
func (c condition) serves(faults []api.Fault) bool {
	return c.leads && c.active && c.bar() == nil && c.blocker(faults) == nil
}

// report returns what node, which has these faults, does for the slot's group.
func (c condition) report(node string, faults []api.Fault) api.GroupStatus {
	fitness, held := c.fitness(), c.vips.Slot(c.slot)
	share := &api.GroupShare{Obstacles: fitness.Reasons, Primary: c.primaryState(), Fence: string(c.vips.Fence), VIPCount: held.HeldCount}
	switch {
	case c.vips.Fence == "" || c.vips.Fence == vip.FenceOff:
	case held.Shut:
		share.Fence = string(vip.FenceShut)
	case held.Owner:
		share.Fence = string(vip.FenceOpen)
	default:
		share.Fence = string(vip.FenceUnknown)
	}
	g := api.GroupStatus{Name: c.group(), State: api.GroupWithdrawn, OneOwner: true, Eligible: eligible(fitness), Share: share}
	if c.serves(faults) {
		g.State, share.Serving = api.GroupServing, &api.Serving{Node: node}
	} else if f := c.blocker(faults); f != nil {
		g.Reason = f.Message
	} else {
		g.Reason = strings.Join(fitness.Reasons, "; ")
	}
	return g
}

// tracked returns what this director tracks, given the result of Config.Programs. The result is not nil.
func (d *Director) tracked(programs []fault.Fault) []api.Tracked {
	list := []api.Tracked{}
	for _, s := range d.tracker.States(d.cfg.Cluster.Address) {
		t := api.Tracked{Kind: s.Kind, Name: s.Name, Primary: s.Primary, Optional: s.Optional, OwnerOnly: s.OwnerOnly, Groups: s.Groups, State: api.TrackedPassing}
		if s.Idle {
			t.State = api.TrackedIdle
		} else if s.Unknown != "" {
			t.State, t.Cause = api.TrackedUnknown, s.Unknown
		} else if s.Failing != "" {
			t.State, t.Cause, t.Remedy = api.TrackedFailing, s.Failing, s.Remedy
			t.NeverPassed = s.NeverPassed
		} else if s.Optional && s.HeldBack != "" { // no fault explains its rank
			t.State, t.Cause = api.TrackedFailing, s.HeldBack
		}
		if s.OwnerOnly {
			t.Hooked = new(startsProgram(d.settings.Get().Hooks, t))
		}
		for _, f := range programs {
			if s.Idle && s.Program != "" && f.Tracked == s.Program {
				t.SecondCopy = t.SecondCopy || f.Code == fault.SecondCopy
				t.Unready = t.Unready || f.Code.Rule().Unready
			}
		}
		list = append(list, t)
	}
	return list
}

// startsProgram reports whether one of the groups of t has a hook active.
func startsProgram(hooks configs.Hooks, t api.Tracked) bool {
	return slices.ContainsFunc(hooks.NamedGroups(), func(group string) bool { return t.Concerns(group) && hooks.ActsOnRise(group) })
}

// primaryState returns the value of api.NodeStatus.Primary.
func (h eligibility) primaryState() string {
	switch bar := h.bar(); {
	case bar != nil && bar.Code == fault.NotPrimary:
		return api.PrimaryNo
	case bar != nil && bar.Code == fault.PrimaryUnknown:
		return api.PrimaryUnknown
	case h.primary:
		return api.PrimaryYes
	}
	return ""
}

// Faults returns the faults of Report.
func (d *Director) Faults() []api.Fault {
	var status api.NodeStatus
	d.Report(&status, d.node.State())
	return status.Faults
}

// Sample returns the state of this director for its metrics. serves is the result of Report.
func (d *Director) Sample(state fsm.State, serves bool) *metrics.Director {
	return &metrics.Director{
		Active: serves, Synced: d.role.Get().Synced, Effective: d.servers.Effective(state), Kernel: d.loop.Status(), VIPs: d.path.Status(),
	}
}

// condition gathers the input for the faults of this director. shares is the result of Director.shares.
func (d *Director) condition(shares []eligibility, role role.Role, state cluster.State) condition {
	table := d.replica.State().Table()
	c := d.slotCondition(shares[0], role.Active, table.VIPs())
	c.follows, c.services = state.Leader != "", table.Len()
	c.otherClients = d.otherClients
	if len(c.kernel.Foreign) > 0 && d.onVIP != nil {
		c.onVIP = d.onVIP()
	}
	for _, h := range shares[1:] {
		var vips []ipvs.VIP
		if i := slices.IndexFunc(table.Groups(), func(g ipvs.Group) bool { return g.Name == h.group() }); i >= 0 {
			vips = table.Groups()[i].Detailed()
		}
		c.groups = append(c.groups, d.slotCondition(h, h.active, vips))
	}
	c.notices = append(c.notices, d.isolationFaults().undecided...)
	for _, notice := range d.notices {
		if f := notice(); f != nil {
			c.notices = append(c.notices, *f)
		}
	}
	c.servers = d.servers.Faults(role.Active)
	return c
}

// slotCondition gathers the input for the faults of one slot, which has these VIPs.
func (d *Director) slotCondition(h eligibility, leads bool, vips []ipvs.VIP) condition {
	c := condition{eligibility: h, leads: leads, inMemory: d.inMemory, keeps: d.path.TakesVIPs()}
	if m := h.placed; m != nil && c.keeps {
		c.wanted = m.Count(h.slot) + len(c.own(m.Refused))
		c.wanted += max(min(m.Undecided, len(vips)-c.wanted), 0)
	}
	if !c.keeps {
		c.wanted = len(vips)
	}
	if !c.keeps && h.slot == slot.Default || c.leads && h.vips.Slot(h.slot).HeldCount == 0 {
		c.elsewhere = slices.ContainsFunc(vips[:min(len(vips), maxLookups)], func(v ipvs.VIP) bool {
			return host.IsLocal(v.Prefix.Addr()) && !slices.Contains(h.vips.Served, v.Prefix.Addr())
		})
	}
	return c
}

// vipStatus adds to status the VIPs of this host and their faults. m is nil before the table is known.
func (d *Director) vipStatus(status *api.NodeStatus, m *ingress.Placement, slots *slot.Map) {
	if m != nil {
		status.Errors = append(status.Errors, objectErrors(m.Refused)...)
	}
	s := d.path.Status()
	status.VIPs, status.VIPCount = append(status.VIPs, s.Held...), s.HeldCount
	status.Fence, status.FenceKind, status.FenceReason = string(s.Fence), string(s.FenceKind), s.FenceReason
	status.Errors = append(status.Errors, objectErrors(s.Warnings)...)
	for _, e := range s.Errors {
		status.Errors = append(status.Errors, api.ObjectError{Object: "vip " + e.Object, Message: e.Message})
	}
	status.OccupiedVIPs = occupiedVIPs(s, slots, host.IsLocal)
}

// occupiedVIPs returns the first VIPs that an owner lacks, although its host has the address.
func occupiedVIPs(s vip.Status, slots *slot.Map, isLocal func(netip.Addr) bool) (list []netip.Addr) {
	for _, e := range s.Errors[:min(len(s.Errors), maxLookups)] {
		if a := e.Address; s.Slot(slots.Home(a)).Owner && e.Code == fault.VIP && a.IsValid() && !slices.Contains(s.Held, a) && !slices.Contains(s.Served, a) && isLocal(a) {
			list = append(list, a)
		}
	}
	return list
}

// objectErrors returns faults in the form of api.NodeStatus.Errors.
func objectErrors(faults []fault.Fault) []api.ObjectError {
	list := make([]api.ObjectError, len(faults))
	for i, f := range faults {
		list[i] = api.ObjectError{Object: f.Object, Message: f.Message}
	}
	return list
}
