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
	open bool          // the end of a stretch is still to be reported
	told time.Duration // the last length that was reported
	next time.Duration // before this time since boot, only a longer one is reported
}

// look returns an event if the lease has become stretched, has grown, or has its usual length again. leased says that this
// node has a lease.
func (w *stretchWatch) look(state cluster.State, leased bool, now time.Duration) (api.Event, bool) {
	if !w.open && now >= w.next {
		w.told = 0
	}

	switch length := state.Stretch.Length; {
	case length > w.told:
		*w = stretchWatch{open: true, told: length, next: now + stretchEventGap}
		return api.Event{Kind: events.Stretched, Term: state.Term, Cause: reply.Stretched(state.Stretch)}, true
	case length == 0 && w.open:
		w.open = false // without a lease, the event standby tells the end
		return api.Event{Kind: events.StretchEnded, Term: state.Term, Cause: "the lease has its usual length again"}, leased && state.IsLeader && !state.Pair.Alone
	}
	return api.Event{}, false
}
