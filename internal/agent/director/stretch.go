package director

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// stretchEventGap keeps a lossy network from pushing other events out.
const stretchEventGap = time.Minute

// A stretchWatch compares the lease with what the events have reported.
type stretchWatch struct {
	told bool
	next time.Duration // no stretch is reported before this time since boot
}

// look returns an event if the lease has become stretched, or is no longer. leased says that this node has a lease.
func (w *stretchWatch) look(state cluster.State, leased bool, now time.Duration) (api.Event, bool) {
	switch stretched := state.Stretch.Length != 0; {
	case stretched && !w.told && now >= w.next && !state.Stretch.Restart:
		w.told, w.next = true, now+stretchEventGap
		return api.Event{Kind: events.Stretched, Term: state.Term, Cause: reply.Stretched(state.Stretch)}, true
	case !stretched && w.told:
		w.told = false // without a lease, the event standby tells the end
		return api.Event{Kind: events.StretchEnded, Term: state.Term, Cause: "the lease has its usual length again"}, leased && state.IsLeader && !state.Pair.Alone
	}
	return api.Event{}, false
}
