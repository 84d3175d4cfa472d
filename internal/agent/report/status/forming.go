package status

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

const (
	// forming replaces the impact and the title of a new cluster that has not got to serving yet.
	forming = "the cluster is forming"
	// maxFounding is how long a node may wait for the others before that is bad news. It may have lost its data, and
	// they may be down.
	maxFounding = 5 * time.Minute
	// maxFirstElection is how long a new cluster may be without an active director before that is bad news.
	maxFirstElection = 10 * time.Second
)

// A formation follows the first moments of a cluster that this run of the agent has helped to found. It is safe for
// concurrent use.
type formation struct {
	mu          sync.Mutex
	began, over bool
	// waited is when this node began to wait for a cluster, founded when it got one, and elected when that first had an
	// active director; 0: not yet.
	waited, founded, elected time.Duration
}

// note takes the newest state, and reports whether the cluster is still forming.
func (f *formation) note(state cluster.State, now time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if state.ClusterID == "" {
		f.began = state.Founding
		f.waited = cmp.Or(f.waited, now)
		return f.began && now-f.waited <= maxFounding
	}
	if !f.began || !state.Founder || f.over {
		return false
	}
	f.founded = cmp.Or(f.founded, now)
	if state.Active != "" {
		f.elected = cmp.Or(f.elected, now)
	}
	if f.elected == 0 {
		f.over = now-f.founded > maxFirstElection
	} else {
		f.over = state.Active == "" || now-f.elected > takeoverSeconds*time.Second
	}
	return !f.over
}

// awaitFirstDirector words f, the reason why nobody serves, as a step in forming the cluster.
func (v view) awaitFirstDirector(f *api.Fault) {
	f.Impact, f.Remedy = forming, fault.Election.Rule().Remedy
	switch {
	case v.state.Founding:
		// Another fault names the nodes, and has the remedy.
		f.Reason, f.Remedy = v.node+" waits for the other nodes, so no director serves yet", ""
	case v.state.Active == "":
		f.Reason = "the nodes are choosing their first director"
	default:
		f.Reason = "the first director is about to serve"
	}
}

// isFormingStep reports whether every new cluster may have that fault for a moment.
func isFormingStep(f api.Fault) bool {
	steps := []fault.Code{fault.NotJoined, fault.Unreachable, fault.CatchingUp, fault.OneDirector, fault.TwoVoters, fault.InitialWaits}
	return slices.Contains(steps, fault.Code(f.Code))
}

// calm replaces the advice of the faults that will end by themselves, once all nodes have founded the cluster.
func (v view) calm(list []api.Fault) {
	if !v.forming || v.state.Founding {
		return
	}
	for i, f := range list {
		switch fault.Code(f.Code) {
		case fault.NotJoined:
			if len(f.Nodes) == 0 {
				list[i].Message = v.node + " is joining the cluster"
			}
		case fault.Unreachable, fault.OneDirector:
			list[i].Remedy = fault.Election.Rule().Remedy
		}
	}
}

// onlyForms reports whether all faults that need attention are steps in forming the cluster.
func (r *review) onlyForms() bool {
	urgent := api.Status{Faults: r.faults}.NeedsAttention()
	return r.forming && len(urgent) > 0 && !slices.ContainsFunc(urgent, func(f api.Fault) bool { return !isFormingStep(f) })
}
