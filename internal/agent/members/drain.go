package members

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/status"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/origin"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// drainPoll is the time between status checks of a director that is to hand over.
const drainPoll = 50 * time.Millisecond

// vacantTime is how long the voters must hear no owner of a group before a drain believes that it has none.
const vacantTime = time.Second

// lastMoveTime is how long a drain waits if every other director is drained too. One of them takes over only if it is fitter.
const lastMoveTime = 2 * time.Second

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
	// The log knows a director only by its name, so its id does not help. To undrain all that have the name guesses nothing.
	if err := reply.Ambiguous(ms.node.State(), m.Name); err != nil && (drains || s.Preference != nil) {
		return api.MemberConfigured{}, err
	}
	var carried, owned []string
	if drains {
		carried, owned = ms.carried(ctx, m), ms.owned(m)
		ms.introduce(ctx, m, len(owned) > 0)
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
		kept := ms.awaitDrained(ctx, m, owned)
		configured.StillActive = kept[api.DefaultGroup]
		delete(kept, api.DefaultGroup)
		configured.Unserved = strings.Trim(configured.Unserved+"\n"+describeKept(kept), "\n")
		warnings := []string{ms.awaitMajority(ctx, m.Name)}
		if configured.Unserved == "" { // otherwise that says it
			warnings = append(warnings, ms.awaitLearned(ctx, m))
		}
		configured.Warning = strings.Join(slices.DeleteFunc(warnings, func(w string) bool { return w == "" }), "\n")
	}
	return configured, nil
}

// introduce tells m, if it is active or owns groups, who is draining it. The cause of the move then names the caller.
func (ms *Manager) introduce(ctx context.Context, m cluster.Member, owns bool) {
	if state := ms.node.State(); state.Active != m.ID && !owns || !m.Reachable || reply.NoContact(state, m) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, status.Timeout/4)
	defer cancel()
	_, _ = peers.Call[any](ctx, ms.node, m.ID, peers.Drainer, origin.Of(ctx)) // the drain works without it
}

// director returns the director with this name or id.
func (ms *Manager) director(node string) (cluster.Member, error) {
	members := ms.node.State().Members
	if len(members) == 0 {
		return cluster.Member{}, api.NewProblem(api.NoLeader, "this agent does not know the members of its cluster yet; try again, or see: ipvs-ha status")
	}

	for _, m := range members {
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

// owned returns the groups with one owner that m has.
func (ms *Manager) owned(m cluster.Member) (names []string) {
	for _, g := range ms.node.State().Groups {
		if g.Owner == m.ID {
			names = append(names, g.Name)
		}
	}
	return names
}

// awaitDrained waits until other members have the default group and those in owned, and m has no group. It returns the
// reasons for each group that has not moved when ctx ends, or whose only primary is m. If m does not answer, it may own
// any group that is not seen to have another owner, or none.
func (ms *Manager) awaitDrained(ctx context.Context, m cluster.Member, owned []string) (kept map[string]string) {
	ctx, cancel := reply.InTime(ctx)
	defer cancel()
	began := time.Now()
	doubted := map[string]time.Time{} // when each group was last not known to be vacant
	for {
		asked, cancel := context.WithTimeout(context.WithoutCancel(ctx), status.Timeout)
		state, report := ms.node.State(), ms.reporter.Member(asked, m)
		reports := sync.OnceValue(func() []api.NodeStatus { return ms.others(ctx, m) }) // a routine drain asks no other director
		// If m is lost, even a drained director takes over, but only once the lease has ended.
		mayMove := time.Since(began) < lastMoveTime || report.State == api.StateUnreachable || ms.hasUndrainedPeer(state, m)

		var left []string
		waits := false
		for _, group := range ms.movable() {
			own, owner := report.For(group), status.LeaseOf(state, group).Active
			if own.State == api.StateActive && !slices.Contains(owned, group) { // a witness knows no owners
				owned = append(owned, group)
			}
			if doubted[group].IsZero() || own.State == api.StateUnreachable && (owner != "" || !ms.node.GroupVacant(group)) {
				doubted[group] = time.Now()
			}
			had := group == api.DefaultGroup || slices.Contains(owned, group)
			mayHave := own.State == api.StateUnreachable && time.Since(doubted[group]) < vacantTime
			serves := func(n api.NodeStatus) bool { return n.For(group).State == api.StateActive }
			barred := own.Barred() || own.FailsRequired()
			switch {
			case own.Primary == api.PrimaryYes && !own.Barred() && !slices.ContainsFunc(reports(), func(n api.NodeStatus) bool { return !n.For(group).Barred() }):
				left = append(left, group)
			case own.State == api.StateActive, !barred && owner == m.ID:
				left, waits = append(left, group), waits || mayMove
			case barred || owner != "" || !had && !mayHave:
			case group == api.DefaultGroup || !slices.ContainsFunc(reports(), serves):
				left, waits = append(left, group), true
			}
		}
		cancel()
		if waits && notify.Sleep(ctx, drainPoll) {
			continue
		}
		kept = map[string]string{}
		for _, group := range left {
			if kept[group] = whyNotReplaced(group, reports()); waits && group != api.DefaultGroup {
				kept[group] = whyUnmoved(group, m, report) + kept[group]
			}
			if i := slices.IndexFunc(report.Faults, func(f api.Fault) bool { return f.Code == string(fault.MoveWaits) }); i >= 0 {
				kept[group] += "\n" + m.Name + ": " + report.Faults[i].Message
			}
		}
		return kept
	}
}

// hasUndrainedPeer reports whether a director other than m is not drained. It may still be waiting to join.
func (ms *Manager) hasUndrainedPeer(state cluster.State, m cluster.Member) bool {
	replicated := ms.replica.State()
	return slices.ContainsFunc(state.Members, func(o cluster.Member) bool {
		return o.ID != m.ID && !o.Witness && !replicated.Director(o.Name).Drained
	})
}

// learnTime is how long a drain waits for the drained director to apply it.
const learnTime = 5 * time.Second

// awaitLearned returns a warning if m answers, but does not learn of its drain. It could then still take a group.
func (ms *Manager) awaitLearned(ctx context.Context, m cluster.Member) string {
	ctx, cancel := reply.InTime(ctx)
	defer cancel()
	for end := time.Now().Add(learnTime); ; {
		asked, cancel := context.WithTimeout(context.WithoutCancel(ctx), status.Timeout)
		report := ms.reporter.Member(asked, m)
		if cancel(); report.State == api.StateUnreachable || !report.Voter || report.Drained {
			return ""
		}
		if time.Now().After(end) || !notify.Sleep(ctx, drainPoll) {
			return m.Name + " has not learned of the drain, and may still take over a group; repair its network to the leader, or stop its agent"
		}
	}
}

// whyUnmoved returns a line if the drained director m, which has sent report, is itself the reason why a group has not moved.
func whyUnmoved(group string, m cluster.Member, report api.NodeStatus) string {
	switch {
	case report.State == api.StateUnreachable:
		return fmt.Sprintf("%s: does not answer, and may still serve; repair the network, or run: ipvs-ha transfer --group %s\n", m.Name, group)
	case report.Voter && !report.Drained:
		return fmt.Sprintf("%s: has not learned of the drain; repair its network to the leader, or run: ipvs-ha transfer --group %s\n", m.Name, group)
	}
	return ""
}

// whyNotReplaced returns the reasons why none of the other directors has taken over a group, one line for each.
func whyNotReplaced(group string, others []api.NodeStatus) string {
	var lines []string
	for _, n := range slices.SortedFunc(slices.Values(others), func(a, b api.NodeStatus) int { return cmp.Compare(a.Name, b.Name) }) {
		reason := "has not taken over yet"
		if n = n.For(group); !n.Eligible {
			reason = strings.Join(n.Obstacles, "; ")
		}
		lines = append(lines, n.Name+": "+reason)
	}
	return cmp.Or(strings.Join(lines, "\n"), "there is no other director")
}

// describeKept lists the groups that have not moved, with their reasons. Groups with the same reasons come together.
func describeKept(kept map[string]string) (text string) {
	groups := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(kept)) {
		groups[kept[name]] = append(groups[kept[name]], name)
	}
	for _, why := range slices.Sorted(maps.Keys(groups)) {
		text += fmt.Sprintf("%s: no other director can take over:\n  %s\n", api.GroupsText(groups[why]), strings.ReplaceAll(why, "\n", "\n  "))
	}
	return text
}
