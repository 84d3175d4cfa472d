package members

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/status"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// voteTime is how long a drain waits for the leader to move a vote.
const voteTime = 5 * time.Second

// A census says what would be left of the voters if all drained directors were stopped.
type census struct {
	voters, needed  int
	drained, silent []string // names of voters; one that is both counts as silent
	spare           bool     // an undrained director answers, and has no vote
}

// takeCensus counts the members of state. hold is cluster.on_quorum_loss: hold.
func takeCensus(state cluster.State, hold bool, drained func(cluster.Member) bool) (c census) {
	for _, m := range state.Members {
		switch {
		case m.Waiting != "":
			continue
		case !m.Voter:
			c.spare = c.spare || m.Reachable && !m.Witness && !drained(m)
			continue
		case !m.Reachable:
			c.silent = append(c.silent, m.Name)
		case drained(m):
			c.drained = append(c.drained, m.Name)
		}
		c.voters++
		hold = hold && !m.Witness
	}
	if c.needed = c.voters/2 + 1; c.voters == 2 && (hold || state.Pair.Peer != "") { // one of the two serves alone
		c.needed = 1
	}
	return c
}

func (c census) left() int { return c.voters - len(c.drained) - len(c.silent) }

// endangered reports whether the cluster needs a drained voter. That a single node is needed is no news.
func (c census) endangered() bool { return c.voters > 1 && len(c.drained) > 0 && c.left() < c.needed }

// warning says what endangers the cluster. last is the director that has just been drained.
func (c census) warning(last string) string {
	if c.needed == 1 && len(c.silent) == 1 {
		return fmt.Sprintf("%s is the only director that runs, so it keeps the VIPs; first start %s", c.drained[0], c.silent[0])
	}
	if others := slices.DeleteFunc(slices.Clone(c.drained), func(name string) bool { return name == last }); c.needed == 1 && len(others) == 1 {
		return fmt.Sprintf("both directors are drained, so one of them keeps the VIPs; before you stop %s, run: ipvs-ha undrain %s", last, others[0])
	}

	text := fmt.Sprintf("if you stopped the drained directors (%s), the cluster would lose the majority, and nobody would have the VIPs: %d of %d votes would remain",
		strings.Join(c.drained, ", "), c.left(), c.voters)
	if len(c.silent) > 0 {
		return text + fmt.Sprintf("; first start %s, or keep %d of the drained running", strings.Join(c.silent, ", "), c.needed-c.left())
	}
	return text + fmt.Sprintf("; keep %d of the drained running, or first add a node", c.needed-c.left())
}

// awaitMajority waits until the drained directors can be stopped, while a vote may still move. It returns a warning if
// they cannot. A routine drain leaves a majority, and does not wait.
func (ms *Manager) awaitMajority(ctx context.Context, last string) (warning string) {
	ctx, cancel := reply.InTime(ctx)
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, voteTime)
	defer cancel()
	drained := func(m cluster.Member) bool { return !m.Witness && ms.replica.State().Director(m.Name).Drained }
	for {
		state := ms.node.State()
		c := takeCensus(state, ms.Hold, drained)
		if !c.endangered() {
			return ""
		}
		if c.spare && notify.Sleep(ctx, drainPoll) {
			continue
		}
		if c = takeCensus(ms.askSilent(ctx, state), ms.Hold, drained); c.endangered() {
			return c.warning(last)
		}
		return ""
	}
}

// askSilent returns state with the voters marked as reachable that have returned since the last round of hellos.
func (ms *Manager) askSilent(ctx context.Context, state cluster.State) cluster.State {
	ctx, cancel := context.WithTimeout(ctx, status.Timeout/4)
	defer cancel()
	state.Members = slices.Clone(state.Members)
	for i, m := range state.Members {
		if m.Voter && !m.Reachable {
			state.Members[i].Reachable = ms.reporter.Member(ctx, m).State != api.StateUnreachable
		}
	}
	return state
}
