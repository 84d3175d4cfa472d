package members

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/peers"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/reply"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/status"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/origin"
)

// drainPoll is the time between status checks of a director that is to hand over.
const drainPoll = 50 * time.Millisecond

// Configure implements api.Agent. It commits an operator's settings for a director. If they
// drain the director, Configure waits until another director is active, others serve its groups, and a majority
// can do without it.
func (ms *Manager) Configure(ctx context.Context, node string, s api.MemberSettings) (api.MemberConfigured, error) {
	m, err := ms.director(node)
	if err != nil {
		return api.MemberConfigured{}, err
	}
	before := ms.replica.State().Director(m.Name)
	drains := s.Drained != nil && *s.Drained
	var carried []string
	if drains {
		carried = ms.carried(ctx, m)
		ms.introduce(ctx, m)
	}
	request := fsm.Configure{{Node: m.Name, Drained: s.Drained, Preference: s.Preference}}
	for _, o := range peers.Directors(ms.node.State()) {
		if s.Exclusive && o.Name != m.Name {
			request = append(request, fsm.DirectorSetting{Node: o.Name, IfNotDrained: true})
		}
	}
	_, _, err = ms.replica.Propose(ctx, fsm.Command{V: fsm.Version, ID: api.NewID(), By: s.By, Request: request})
	if p := ms.aloneProblem(err, "a change to the drain or the preference of "+m.Name); p != nil {
		return api.MemberConfigured{}, p
	}
	if err != nil {
		return api.MemberConfigured{}, err
	}
	configured := api.MemberConfigured{Changed: ms.replica.State().Director(m.Name) != before}
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	if len(carried) > 0 {
		if configured.Unserved = ms.awaitGroups(ctx, m, carried); configured.Unserved != "" {
			giveUp() // this may be an outage, which the operator must learn of now
		}
	}
	if drains {
		configured.StillActive = ms.awaitDrained(ctx, m)
		configured.Warning = ms.awaitMajority(ctx)
	}
	return configured, nil
}

// introduce tells m, if it is active, who is draining it. The cause of the move then names the caller.
func (ms *Manager) introduce(ctx context.Context, m cluster.Member) {
	if state := ms.node.State(); state.Active != m.ID || !m.Reachable || reply.NoContact(state, m) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, status.Timeout/4)
	defer cancel()
	_, _ = peers.Call[any](ctx, ms.node, m.ID, peers.Drainer, origin.Of(ctx)) // the drain works without it
}

// director returns the director with this name or id.
func (ms *Manager) director(node string) (cluster.Member, error) {
	for _, m := range ms.node.State().Members {
		if m.Waiting != "" || m.Name != node && m.ID != node {
			continue
		}
		if m.Witness {
			return m, api.NewProblem(api.Refused, fmt.Sprintf("%s is a witness and cannot become the active director", m.Name))
		}
		return m, nil
	}
	return cluster.Member{}, reply.Problem(cluster.NotFound(node))
}

// awaitDrained waits until another member serves and m is not active. If ctx ends first, or m is the
// only primary, it returns the reason.
func (ms *Manager) awaitDrained(ctx context.Context, m cluster.Member) (reason string) {
	ctx, cancel := reply.InTime(ctx)
	defer cancel()
	for {
		asked, cancel := context.WithTimeout(context.WithoutCancel(ctx), status.Timeout)
		state := ms.node.State()
		own := ms.reporter.Member(asked, m)
		active := own.State == api.StateActive || !own.Barred() && (state.Active == m.ID || state.Active == "")
		stays := own.Primary == api.PrimaryYes && ms.othersAreBarred(asked, m)
		cancel()
		switch {
		case stays:
			return ms.whyNotReplaced(m)
		case !active:
			return ""
		}
		if !notify.Sleep(ctx, drainPoll) {
			return ms.whyNotReplaced(m)
		}
	}
}

// othersAreBarred reports whether no director but m may serve.
func (ms *Manager) othersAreBarred(ctx context.Context, m cluster.Member) bool {
	return !slices.ContainsFunc(ms.node.State().Members, func(o cluster.Member) bool {
		return o.ID != m.ID && !o.Witness && o.Waiting == "" && !ms.reporter.Member(ctx, o).Barred()
	})
}

// whyNotReplaced returns the reasons why no other director has taken over from m, one line
// for each.
func (ms *Manager) whyNotReplaced(m cluster.Member) string {
	ctx, cancel := context.WithTimeout(context.Background(), reply.Margin/2)
	defer cancel()
	var others []string
	for _, o := range ms.node.State().Members {
		if o.ID == m.ID || o.Witness || o.Waiting != "" {
			continue
		}
		reason := "has not taken over yet"
		if s := ms.reporter.Member(ctx, o); !s.Eligible {
			reason = strings.Join(s.Obstacles, "; ")
		}
		others = append(others, o.Name+": "+reason)
	}
	return cmp.Or(strings.Join(others, "\n"), "there is no other director")
}
