package status

import (
	"cmp"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
)

// blamePort gives the fault of a measured port its diagnosis and remedy, and reports whether an outage now tells of the
// port. Without an impact, it makes none.
func (r *review) blamePort(c clients.Cause, impact string) bool {
	i := slices.IndexFunc(r.faults, func(f api.Fault) bool {
		return clients.IsMeasured(f) && f.Service == c.Port.Key() && slices.Contains(f.Nodes, c.Node)
	})
	if i < 0 {
		return false
	}

	f := &r.faults[i]
	if at := clients.Explain(c.Port, c.Node, r.faults); at >= 0 && f.Severity != api.Note {
		known := &r.faults[at]
		f.Remedy = cmp.Or(known.Remedy, f.Remedy)
		if known.Severity == api.Outage && impact != "" {
			known.Reason = cmp.Or(known.Reason, known.Cause()) + "; " + c.Title
			return true
		}
		f.Message = c.Port.Cause + ": " + clients.Explanation(*known)
	}
	if impact == "" {
		return false
	}

	reason := "on " + c.Node + ", " + c.Port.Key().String() + ": " + f.Message
	r.own(f)
	raise(f, impact, reason)
	return true
}

// blameListener adds the outage of a tracked program that has stopped listening, and reports whether there is one. A port
// is closed for a moment in each restart.
func (r *review) blameListener(c clients.Cause, impact string) bool {
	if !c.StaysClosed {
		return false
	}

	f := r.add(fault.NotListening, c.Text, c.Node)
	if c.Reconfigured {
		f.Remedy += "; if that is on purpose, restart the agent there"
	}
	raise(f, impact, "on "+c.Node+", "+c.Text)
	return true
}
