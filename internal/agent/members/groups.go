package members

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/status"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// outageGrace is how long a drain waits for another director while nobody announces a group. The operator must learn
// of that soon.
const outageGrace = 2 * time.Second

// carried returns the anycast groups that m announces.
func (ms *Manager) carried(ctx context.Context, m cluster.Member) (names []string) {
	if len(ms.replica.State().Table().Anycast()) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, status.Timeout)
	defer cancel()
	own := ms.reporter.Member(ctx, m)
	for _, g := range ms.replica.State().Table().Anycast() {
		if state := own.Group(g.Name).State; state != api.GroupWithdrawn && (state != "" || m.Reachable) { // a late answer proves nothing
			names = append(names, g.Name)
		}
	}
	return names
}

// awaitGroups waits until other directors serve the groups, and m does not. If that takes too long, it returns
// the reasons.
func (ms *Manager) awaitGroups(ctx context.Context, m cluster.Member, groups []string) (reasons string) {
	ctx, cancel := reply.InTime(ctx)
	defer cancel()
	for began := time.Now(); ; {
		own, others := ms.directors(ctx, m)
		var lines []string
		outage := false
		for _, name := range groups {
			problem, announced := handover(name, own, others)
			lines, outage = append(lines, problem...), outage || !announced
		}
		reasons = strings.Join(lines, "\n")
		if reasons == "" || outage && time.Since(began) >= outageGrace {
			return reasons
		}
		if !notify.Sleep(ctx, drainPoll) {
			return reasons
		}
	}
}

// directors returns the status of m, and of the other directors.
func (ms *Manager) directors(ctx context.Context, m cluster.Member) (own api.NodeStatus, others []api.NodeStatus) {
	var wg sync.WaitGroup
	wg.Go(func() { others = ms.others(ctx, m) })
	own = ms.ask(ctx, m)
	wg.Wait()
	return own, others
}

// others returns the status of the directors other than m.
func (ms *Manager) others(ctx context.Context, m cluster.Member) []api.NodeStatus {
	members := slices.DeleteFunc(peers.Directors(ms.node.State()), func(o cluster.Member) bool { return o.ID == m.ID })
	others := make([]api.NodeStatus, len(members))
	var wg sync.WaitGroup
	for i, o := range members {
		wg.Go(func() { others[i] = ms.ask(ctx, o) })
	}
	wg.Wait()
	return others
}

// ask returns the status of m in time for the answer to the operator, even if ctx has ended.
func (ms *Manager) ask(ctx context.Context, m cluster.Member) api.NodeStatus {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reply.Margin/2)
	defer cancel()
	status := ms.reporter.Member(ctx, m)
	status.Name = m.Name
	return status
}

// handover returns lines that say why a group has not passed from own to others, and whether anybody announces it.
func handover(group string, own api.NodeStatus, others []api.NodeStatus) (lines []string, announced bool) {
	switch own.Group(group).State {
	case api.GroupServing:
		return []string{fmt.Sprintf("group %s: %s still serves it", group, own.Name)}, true
	case "":
		return []string{fmt.Sprintf("group %s: %s does not answer, and may still serve it", group, own.Name)}, true
	case api.GroupReserve:
		announced = true
	}
	for _, n := range others {
		g := n.Group(group)
		if g.State == api.GroupServing {
			return nil, true
		}
		announced = announced || g.State == api.GroupReserve
		lines = append(lines, fmt.Sprintf("  %s: %s", n.Name, cmp.Or(g.Reason, "does not answer")))
	}
	effect := "nobody announces it"
	if announced {
		effect = "routers use the reserves, which may include " + own.Name
	}
	return slices.Insert(lines, 0, fmt.Sprintf("group %s: no other director serves it, so %s", group, effect)), announced
}
