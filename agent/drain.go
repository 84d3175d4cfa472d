package agent

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
)

// drainPoll is the time between status checks of a director that is to hand over.
const drainPoll = 50 * time.Millisecond

// Configure implements api.Agent. It commits an operator's settings for a director. If they
// drain the director, Configure waits until another director is active.
func (ms *members) Configure(ctx context.Context, node string, s api.MemberSettings) (api.MemberConfigured, error) {
	m, err := ms.director(node)
	if err != nil {
		return api.MemberConfigured{}, err
	}
	before := ms.replica.machine.State().Director(m.Name)
	_, _, err = ms.replica.propose(ctx, fsm.Command{
		V: fsm.Version, ID: api.NewID(), By: s.By,
		Request: fsm.Configure{{Node: m.Name, Drained: s.Drained, Preference: s.Preference}},
	})
	if err != nil {
		return api.MemberConfigured{}, err
	}
	configured := api.MemberConfigured{Changed: ms.replica.machine.State().Director(m.Name) != before}
	if s.Drained != nil && *s.Drained {
		configured.StillActive = ms.awaitDrained(ctx, m)
	}
	return configured, nil
}

// director returns the director with this name or id.
func (ms *members) director(node string) (cluster.Member, error) {
	for _, m := range ms.replica.node.State().Members {
		if m.Waiting != "" || m.Name != node && m.ID != node {
			continue
		}
		if m.Witness {
			return m, api.NewProblem(api.Refused, fmt.Sprintf("%s is a witness and cannot become the active director", m.Name))
		}
		return m, nil
	}
	return cluster.Member{}, problem(cluster.NotFound(node))
}

// awaitDrained waits until another member leads and m is not active. If ctx ends first, it
// returns the reason.
func (ms *members) awaitDrained(ctx context.Context, m cluster.Member) (reason string) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-min(answerMargin, time.Until(deadline)/4)))
		defer cancel()
	}
	for {
		asked, cancel := context.WithTimeout(context.WithoutCancel(ctx), statusTimeout)
		state := ms.replica.node.State()
		active := state.Leader == m.ID || state.Leader == "" || ms.reporter.memberStatus(asked, m).State == api.StateActive
		cancel()
		if !active {
			return ""
		}
		select {
		case <-ctx.Done():
			return ms.whyNotReplaced(m)
		case <-time.After(drainPoll):
		}
	}
}

// whyNotReplaced returns the reasons why no other director has taken over from m, one line
// for each.
func (ms *members) whyNotReplaced(m cluster.Member) string {
	ctx, cancel := context.WithTimeout(context.Background(), answerMargin/2)
	defer cancel()
	var others []string
	for _, o := range ms.replica.node.State().Members {
		if o.ID == m.ID || o.Witness || o.Waiting != "" {
			continue
		}
		reason := "has not taken over yet"
		if s := ms.reporter.memberStatus(ctx, o); !s.Eligible {
			reason = strings.Join(s.Obstacles, "; ")
		}
		others = append(others, o.Name+": "+reason)
	}
	return cmp.Or(strings.Join(others, "\n"), "there is no other director")
}
