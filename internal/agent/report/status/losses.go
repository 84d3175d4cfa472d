package status

import (
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// shown returns the state that the operator sees, and whether it is only the content of this node's log.
func (r *Reporter) shown(state cluster.State) (_ fsm.State, unconfirmed bool) {
	if !r.replica.OnlyStored(state) || state.Pair.Alone && !state.Pair.Outdated {
		return r.replica.State(), false
	}
	stored, _ := r.replica.Stored() // then it is unknown, and get --stale has the error
	return stored, true
}

// survival returns the fault of the members without which there is no majority, and which have lost their data.
// state.Recovery must be set. node is this one, whose table has that revision.
func survival(state cluster.State, node string, revision uint64) api.Fault {
	var names []string
	var what string
	for _, m := range state.Members {
		if loss := reply.Loss(m); loss != "" {
			names, what = append(names, m.Name), loss
		}
	}
	if len(names) > 1 {
		what = "were reinstalled"
	}

	f := reply.Fault(fault.NoMajority, fmt.Sprintf("%s; %s still has the table, at revision %d", what, node, revision))
	if voters, _ := (view{state: state}).quorum(); voters > 2 || state.Pair.Outdated {
		f.Message += ", except for any change that was accepted without it"
	}
	f.Nodes, f.Remedy = names, state.Recovery
	return f
}

// lossOf returns the fault of a member that has lost its data.
func (v view) lossOf(m cluster.Member) api.Fault {
	f := reply.Fault(fault.Unreachable, reply.Loss(m))
	if v.state.Recovery != "" {
		all := survival(v.state, v.node, v.table.revision)
		f.Message, f.Remedy = all.Message, all.Remedy
	} else {
		f.Remedy = "it joins again by itself as soon as the other members have a leader"
	}

	if m.Damaged {
		f.Remedy = reply.Replace(v.state, m.Name)
	}
	f.Blocks = !m.Witness
	return f
}

// hasUnnamedCause reports whether node i is rejected or was reinstalled, although the outage says only that it cannot be reached.
func (v view) hasUnnamedCause(i int) bool {
	if i >= len(v.state.Members) {
		return false
	}
	m := v.state.Members[i]
	return m.Rejection != "" || m.Reinstalled && v.state.Recovery == ""
}
