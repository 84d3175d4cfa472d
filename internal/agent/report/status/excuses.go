package status

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// No excuse lasts for ever. What planned work has caused needs attention after a while, and is then api.Fault.Planned.
const (
	// maxAbsence is how long a drain excuses that its director cannot be reached.
	maxAbsence = 10 * time.Minute
	// maxDrain is how long it excuses the faults of a director that answers.
	maxDrain = time.Hour
)

// drainedAndAbsent returns the fault of a drained director that cannot be reached.
func drainedAndAbsent(n api.NodeStatus) api.Fault {
	f := reply.Fault(fault.Unreachable, "drained by the operator, and cannot be reached")
	f.Blocks = true
	if time.Duration(n.AbsentSeconds)*time.Second < maxAbsence {
		f.Severity = api.Note
		f.Remedy = "when it is back, and unless ipvs-ha turn has drained it: ipvs-ha undrain NODE"
		return f
	}

	f.Planned = true
	f.Message = "drained by the operator, and absent for " + api.Age(n.AbsentSeconds)
	f.Remedy += "; if the host is gone for good, replace it"
	return f
}

// excuseByDrain applies the drain of n, if it has one, to one of its faults.
func (v view) excuseByDrain(n api.NodeStatus, f *api.Fault) {
	neverPlanned := []fault.Code{fault.Diverged, fault.Disputed, fault.Copied, fault.SameName}
	switch {
	case !n.Drained || servesAny(n) || slices.Contains(neverPlanned, fault.Code(f.Code)):
	case v.drained[n.Name] < maxDrain:
		f.Severity = api.Note
	default:
		f.Planned = true
	}
}

// twoVoters returns the fault of two voters that are no pair.
func (v view) twoVoters(witnesses int) api.Fault {
	f := reply.Fault(fault.TwoVoters, "not highly available: the two directors are no pair, so "+fault.EitherHost)
	f.Planned = true
	switch {
	case !v.needsBothHosts(), v.hold && witnesses == 0:
		f.Severity = api.Note
		f.Message = "not highly available: with two voting nodes the loss of either ends changes and failover"
	case witnesses > 0:
		f.Message = "not highly available: only one director and a witness vote, so " + fault.EitherHost
		f.Remedy = "add a second director"
	}

	if v.state.Pair.Wanted && v.state.Pair.Obstacle == "" {
		f.Remedy = "the two become a pair once they have met, if both have cluster.pair"
	}
	return f
}

// isPlanned returns api.Fault.Planned for a fault whose severity is final. No work plans that nobody has the VIPs.
func (r *review) isPlanned(f api.Fault) bool {
	if f.Code != string(fault.PortUnserved) {
		return f.Planned && f.Severity == api.Attention
	}

	drained := false
	for _, n := range r.reports {
		if n.Measurement == nil || !slices.Contains(f.Nodes, n.Name) {
			continue
		}
		for _, p := range n.Measurement.Ports {
			// A fault does not say which further ports it stands for.
			fails := p.State == api.ClientsNotServed || p.State == api.ClientsPartly
			if meant := p.Key() == f.Service || f.More > 0 && fails; meant && !p.Drained {
				return false
			}
			drained = drained || p.Key() == f.Service
		}
	}
	return drained
}
