package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// working looks for proof that the owner is connected, and that what it tracks works.
func (r *review) working() string {
	var results []string
	switch {
	case r.onlyGroups():
	case r.owner == nil:
		results = append(results, api.ConditionUnmet)
	default:
		results = append(results, r.connected(), r.started())
		for _, t := range r.owner.Track {
			results = append(results, r.passes(*r.owner, t))
		}
	}
	return worst(results...)
}

// connected judges the owner's path to the clients.
func (r *review) connected() string {
	f := r.find(r.owner.Name, fault.VIPLink, fault.VIPIsolated)
	if f == nil {
		return api.ConditionMet
	}
	return explainedBy(f)
}

// started judges a program that follows the VIPs. Its start is no fault of the owner, but clients have no answer yet.
func (r *review) started() string {
	f := cmp.Or(r.find(r.owner.Name, fault.HookWaits), r.find(r.owner.Name, fault.Starting))
	if f == nil {
		return api.ConditionMet
	}
	f.Severity = api.Attention
	return api.ConditionUnmet
}

// gatewayLost returns api.NodeStatus.GatewayLost of a director with these faults. An interface without VIPs has none.
func gatewayLost(isolated []cluster.Isolation, faults []api.Fault) bool {
	return slices.ContainsFunc(faults, func(f api.Fault) bool {
		return f.Code == string(fault.VIPIsolated) &&
			slices.ContainsFunc(isolated, func(i cluster.Isolation) bool { return i.NoGateway && i.Interface == f.Interface })
	})
}

// passes judges one tracked object of a director that serves.
func (r *review) passes(n api.NodeStatus, t api.Tracked) string {
	switch f := r.trackedFault(n, t); {
	case t.State == api.TrackedPassing:
		return api.ConditionMet
	case f != nil:
		return explainedBy(f)
	}
	r.add(fault.TrackedCheck, cmp.Or(t.Cause, t.Kind+" "+t.Name+" does not pass"), n.Name)
	return api.ConditionUnmet
}

// trackedFault returns the fault of n for t, or else one for another object, or nil.
func (r *review) trackedFault(n api.NodeStatus, t api.Tracked) *api.Fault {
	for i, f := range r.faults {
		if f.Code == string(fault.Tracked) && f.Message == t.Cause && r.concerns(f) && slices.Contains(f.Nodes, n.Name) {
			return &r.faults[i]
		}
	}
	if t.Kind == "interface" {
		return r.find(n.Name, fault.Tracked, fault.VIPLink)
	}
	return r.find(n.Name, fault.Tracked)
}

// tableFaults are the faults that say why a member lacks the table, or may lack it.
var tableFaults = []fault.Code{
	fault.Unreachable, fault.NotJoined, fault.CutOff, fault.NoMajority, fault.CatchingUp, fault.Diverged, fault.Disputed,
	fault.NoIPVS, fault.Kernel, fault.NoScheduler, fault.Refused,
}

// currentTable looks for proof that every member has each revision that is more than a moment old.
func (r *review) currentTable() string {
	var due uint64
	for _, n := range r.nodes {
		due = max(due, n.SettledRevision)
	}
	var results []string
	if r.find("", fault.OldRelease) != nil {
		results = append(results, api.ConditionUnmet)
	}
	for _, n := range r.nodes {
		switch f := r.find(n.Name, tableFaults...); {
		case f != nil:
			results = append(results, explainedBy(f))
		case n.AppliedRevision < due && n.Stage != api.StageRunning && (n.AppliedRevision == 0 || n.Role == api.RoleWitness):
			results = append(results, api.ConditionExcused) // it has not caught up since its start
		case n.AppliedRevision < due:
			behind := r.add(fault.Behind, fmt.Sprintf("has revision %d of the table, not yet %d", n.AppliedRevision, max(due, r.table.revision)), n.Name)
			r.excuseByDrain(n, behind)
			results = append(results, explainedBy(behind))
		case n.AppliedRevision < r.table.revision:
			results = append(results, api.ConditionExcused)
		}
	}
	return worst(results...)
}

// standby looks for a director that could take over.
func (r *review) standby() string {
	if f := r.find("", fault.OneDirector, fault.TwoVoters); f != nil {
		return explainedBy(f)
	}
	switch {
	case !slices.Contains(r.inUse(), r.group):
		return api.ConditionMet
	case r.named() && r.vips == 0: // they all wait
		return api.ConditionExcused
	}
	active := r.state.ActiveName
	if r.serving != nil {
		active = r.serving.Node
	}
	excused := false
	for _, n := range r.nodes {
		if n.Role != api.RoleDirector || n.Name == active {
			continue
		}
		eligible := n.Eligible && n.State != api.StateUnreachable && r.survivesLossOf(active)
		switch f := n.Unready(r.group); {
		case !eligible:
			excused = excused || r.excuses(n)
		case f == nil:
			return api.ConditionMet
		default:
			excused = excused || f.Severity == api.Note
		}
	}
	switch {
	case excused:
		return api.ConditionExcused
	case !slices.ContainsFunc(api.Status{Faults: r.faults}.NeedsAttention(), r.concerns):
		r.add(fault.NoStandby, "no other director can take over")
	}
	return api.ConditionUnmet
}

// survivesLossOf reports whether the other members could choose a successor of that director.
func (v view) survivesLossOf(name string) bool {
	voters, missing := v.quorum()
	return v.state.Pair.Peer != "" || 2*(voters-len(missing)-1) > voters || slices.Contains(missing, name) && 2*len(missing) < voters
}

// excuses reports whether n cannot take over only because of planned work, or for a period of grace.
func (r *review) excuses(n api.NodeStatus) bool {
	if n.Eligible { // the majority would be lost
		f := r.find("", fault.Unreachable)
		return f == nil || f.Severity == api.Note // nil: it has just answered
	}
	var own []api.Fault
	for _, f := range r.faults {
		if slices.Contains(f.Nodes, n.Name) && r.concerns(f) {
			own = append(own, f)
		}
	}
	if len(api.Status{Faults: own}.NeedsAttention()) > 0 {
		return false
	}

	// A note that keeps no director from serving says nothing about this one.
	hinders := func(f api.Fault) bool {
		return f.Blocks || fault.Code(f.Code).Ranks() || fault.Code(f.Code).Rule().Bars
	}
	inGrace := slices.ContainsFunc(own, hinders) || n.Stage != api.StageRunning
	return inGrace || n.Drained || n.Fit() || r.serving != nil && r.elsewhere(r.serving.Node)
}
