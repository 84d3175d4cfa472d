package replica

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// examineTimeout is how long a director that hangs can delay a write.
const examineTimeout = 2 * time.Second

// Plan implements api.Agent.
func (r *Replica) Plan(ctx context.Context, p api.Proposal) (api.Plan, error) {
	dropped := r.dropNoDelay(ctx, &p.Replace, &p.Changes)
	c := fsm.Command{ID: "plan", Only: p.Only, Team: p.Granted, Request: fsm.Edit(p.Changes)}
	switch {
	case p.Replace != nil:
		c.Request = r.replacement(*p.Replace, p.Only)
	case p.Rollback != nil:
		c.Request = fsm.Rollback{To: *p.Rollback}
	case p.Drain != nil:
		c.Only, c.Request = nil, fsm.DrainServers{Add: []ipvs.Drain{*p.Drain}}
	}
	before, alone, err := r.read(ctx)
	if err != nil {
		return api.Plan{}, err
	}
	// One may plan the next change while the last awaits confirmation.
	after, err := before.PreviewConfirmed(c)
	if err != nil {
		return api.Plan{}, reply.Problem(err)
	}
	if err := r.admit(ctx, after); err != nil {
		return api.Plan{}, err
	}
	rehearsed := r.spare(ctx, c, before, after, p.Cut, true)
	c, after = rehearsed.command, rehearsed.after
	ofRules, err := r.checkRules(ctx, c, before.Effective().Merged(), after.Effective().Merged())
	if err != nil {
		return api.Plan{}, err
	}

	// Commands plan an edit only on the way to its write. A limited token must not try hosts without leaving a revision.
	var unfit []api.Warning
	var trying sync.WaitGroup
	if p.Replace != nil && len(p.Granted) == 0 {
		servers := impact.FindNewServers(before.Table(), after)
		trying.Go(func() { unfit = r.tryServers(ctx, servers) })
	}
	plan := r.rehearse(ctx, before, after, p.Replace != nil && len(p.Only) == 0)
	trying.Wait()

	plan.Warnings = slices.Concat(ofRules, plan.Warnings, dropped, unfit)
	plan.Leaving = rehearsed.leaving()
	if p.Drain == nil { // its level depends on the form in which it is stored
		plan.Warnings = append(plan.Warnings, r.NoDowngrade(c)...)
	} else {
		plan.Warnings = append(plan.Warnings, impact.OfDeadline(before, *p.Drain, p.Granted)...)
	}
	plan.Alone = alone
	if p.Rollback != nil { // the caller of any other change knows both tables
		plan.Changes = impact.Lines(before.Table(), after.Table(), plan.VIPs)
	}
	if clash := overreach(p.Granted, before.Table(), after.Table()); clash != "" {
		// Clients take Forbidden for a caller who may not plan at all, and then plan by themselves.
		return api.Plan{}, api.NewProblem(api.Refused, "a limited token "+clash)
	}
	if p.Replace != nil {
		old, next := before.Table(), after.Table()
		plan.Warnings = slices.Concat(plan.Warnings, impact.MissingKeys(old, next, *p.Replace), r.lostClients(ctx, old, impact.Cutoffs(old, next)))
	}
	plan.Warnings = append(plan.Warnings, r.breaks(ctx, rehearsed, plan.VIPs, p.Granted)...)
	return plan, nil
}

// rehearse is foresee for a change that is not made. It also warns if a silent director would make guard refuse it.
func (r *Replica) rehearse(ctx context.Context, before, after fsm.State, all bool) api.Plan {
	silence := make(chan string, 1)
	go func() { silence <- r.checkDirectors(ctx, before, after) }()
	plan := r.foresee(ctx, before, after, all)
	if text := <-silence; text != "" {
		plan.Warnings = slices.Insert(plan.Warnings, 0, api.Warning{Code: impact.Silent, Message: "the change will be refused: " + text})
	}
	return plan
}

// foresee returns what the step between two states does to traffic. With all, it examines unchanged VIPs too.
func (r *Replica) foresee(ctx context.Context, before, after fsm.State, all bool) api.Plan {
	lacks := make(chan []api.Warning, 1)
	go func() { lacks <- r.lacks(ctx, before.Table(), after.Table(), all) }()

	plan := r.servers.Of(before, after)
	plan.Warnings = append(plan.Warnings, impact.OfDirectors(before.Table(), after.Table(), r.DirectorTest(before.Table(), after.Table()))...)
	if q := impact.Ask(before.Table(), after.Table(), all); !q.Empty() {
		plan.Warnings = append(q.Knowing(before.Effective()).Judge(r.AskDirectors(ctx, q)), plan.Warnings...)
	}
	plan.Warnings = slices.Concat(r.untracked(ctx, before, after), <-lacks, plan.Warnings)
	return plan
}

// untracked returns the warnings about the addresses that the step between two states takes from tracked checks.
func (r *Replica) untracked(ctx context.Context, before, after fsm.State) []api.Warning {
	tracks := r.Tracks()
	if r.tracks != nil && !before.Table().Groups().Equal(after.Table().Groups()) { // a reload may have come just before
		tracks = r.tracks.AskTracks(ctx)
	}
	return append(impact.OfTracking(before.Table(), after.Table(), tracks), r.contested(ctx, before, after, tracks)...)
}

// contested warns if an address with two primaries changes groups. Its next group has another lease, which either may get.
func (r *Replica) contested(ctx context.Context, before, after fsm.State, tracks tracked.Cluster) []api.Warning {
	var nodes []api.NodeStatus
	for _, a := range regroupedInService(before, after) {
		group := before.Slots().Name(before.Slots().Home(a))
		if !tracks.Follows(group) {
			continue
		}
		if nodes == nil {
			ctx, cancel := context.WithTimeout(ctx, askLimit(ctx))
			nodes = r.tracks.AskStatus(ctx)
			cancel()
		}
		for _, n := range nodes {
			if text := n.ContestedFor(group, nodes); text != "" {
				return []api.Warning{{Code: impact.TwoPrimaries, Message: "VIP " + a.String() + " changes groups while " + text}}
			}
		}
	}
	return nil
}

// askLimit returns how long a write may wait for the answers of the directors.
func askLimit(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(examineTimeout, time.Until(deadline)/3) // the write needs the rest
	}
	return examineTimeout
}

// AskDirectors returns all members, and the directors' answers to q.
func (r *Replica) AskDirectors(ctx context.Context, q impact.Question) []impact.Member {
	ctx, cancel := context.WithTimeout(ctx, askLimit(ctx))
	defer cancel()
	members := r.node.State().Members
	answers := make([]impact.Member, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		address, _ := netip.ParseAddrPort(m.Address) // an unknown address equals no VIP
		answers[i] = impact.Member{Name: m.Name, Address: address.Addr(), Port: address.Port(), Witness: m.Witness}
		if !m.Witness && m.Waiting == "" {
			wg.Go(func() { answers[i].Answer, answers[i].Silent = askDirector[impact.Answer](ctx, r, m, peers.Examine, q) })
		}
	}
	wg.Wait()
	return answers
}

func askDirector[A any](ctx context.Context, r *Replica, m cluster.Member, method string, q any) (answer A, silent string) {
	var none A
	if !m.Reachable || !m.Local && r.node.Alone() != nil { // a lost peer counts as reachable for a moment
		return none, "cannot be reached"
	}
	answer, err := peers.Call[A](ctx, r.node, m.ID, method, q)
	switch {
	case err == nil:
		return answer, ""
	case ctx.Err() != nil:
		return none, "no answer in time"
	}
	return none, err.Error()
}
