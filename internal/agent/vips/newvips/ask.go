package newvips

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

const (
	// askTimeout is how long a director that hangs can delay a new VIP without services.
	askTimeout = 500 * time.Millisecond
	// The pause between two rounds grows from the first value to the second, since a wait may last for days.
	firstPause, lastPause = 20 * time.Millisecond, 500 * time.Millisecond
)

// Run asks about the VIPs that have not started, until ctx ends. Without such VIPs it is idle. It returns nil.
func (g *Gate) Run(ctx context.Context) error {
	var scans sync.WaitGroup
	defer scans.Wait()
	scans.Go(func() { g.restoreServices(ctx) })

	var saved uint64
	var again <-chan time.Time
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		select {
		case <-ctx.Done():
			return nil
		case <-g.wake:
			pause = firstPause
		case <-again:
		}
		if again = nil; g.round(ctx) {
			again = time.After(pause)
		}
		g.mu.Lock()
		mark := g.mark
		g.mu.Unlock()
		if mark != saved {
			if saved = mark; !g.save(ctx, mark) {
				return nil
			}
		}
	}
}

// round asks once, and reports whether VIPs are still pending.
func (g *Gate) round(ctx context.Context) (more bool) {
	g.mu.Lock()
	pending, before, state := g.pending, g.holders, g.state
	if len(pending) == 0 {
		g.holders, g.courses = nil, [slot.Count]course{}
		g.search = search{}
		g.mu.Unlock()
		return false
	}
	started := maps.Clone(g.started)
	g.mu.Unlock()
	q := Question{VIPs: make([]netip.Addr, len(pending))}
	for i, a := range pending {
		q.VIPs[i] = a.Addr()
	}
	g.search.plan(state, q.VIPs, started)
	q.Services = g.search.services
	owner := g.owned() != 0
	findings := g.ask(ctx, q)
	for i, f := range findings { // a director may lag behind
		started := setOf(f.Started)
		forgetRemoved(started, f.Revision, state)
		findings[i].Started = listOf(started)
	}
	unasked := g.probe(ctx, findings, pending, before)
	start, after := judge(q.VIPs, findings, unasked, before, owner && g.owned() != 0, time.Now())
	waited := before.with(g.search.found)
	start = g.awaitCarriers(state, findings, before, start, time.Now())
	start = postpone(start, unasked, before, after)
	g.steer(ctx, state, findings, waited, after.with(g.search.found))
	if ctx.Err() != nil { // that is why nobody has answered
		return false
	}
	if slices.ContainsFunc(start, func(a netip.Addr) bool { return len(waited[a]) > 0 }) {
		g.tookOver.Store(int64(boottime.Now()))
		g.rescan.Send()
	}
	g.publish(start, before, after)
	return len(start) < len(pending)
}

// owned returns the groups whose lease this director has. With any of them, it is not the one that is cut off.
func (g *Gate) owned() slot.Set { return role.Owned(g.c.Role, boottime.Now()) }

// publish records the result of a round.
func (g *Gate) publish(start []netip.Addr, before, after holders) {
	sameNodes := func(a, b map[string]hold) bool {
		return maps.EqualFunc(a, b, func(hold, hold) bool { return true })
	}
	changed := len(start) > 0 || !maps.EqualFunc(before, after, sameNodes)
	g.mu.Lock()
	if g.holders = after; changed {
		starts := setOf(start)
		for _, a := range g.pending { // the table may have lost some meanwhile
			if starts[a.Addr()] {
				g.started[a.Addr()] = true
			}
		}
		g.split()
	}
	passed := g.passed
	g.mu.Unlock()
	if !changed {
		return
	}
	g.changed.Tell()
	if freed := slices.DeleteFunc(start, func(a netip.Addr) bool { return before[a] == nil }); len(freed) > 0 {
		g.c.Logger.Info("a VIP that has waited for another program starts", "vip", freed[0], "count", len(freed))
	}
	if waiting := passed.Waiting; len(waiting) > 0 && !maps.EqualFunc(before, after, sameNodes) {
		g.c.Logger.Warn("a new VIP waits", "vip", waiting[0].Address, "count", len(waiting), "reason", waiting[0].Message)
	}
}

// ask returns a finding for each director.
func (g *Gate) ask(ctx context.Context, q Question) []finding {
	state := g.c.Node.State()
	directors := peers.Directors(state)
	findings := make([]finding, len(directors))
	var wg sync.WaitGroup
	for i, m := range directors {
		m.Reachable = m.Reachable || m.ID == state.Leader // after a start, its table may come before its first hello
		wg.Go(func() { findings[i] = g.askDirector(ctx, m, q) })
	}
	wg.Wait()
	return findings
}

// probe adds to the findings of silent directors what their hosts answer for. It returns the VIPs that must wait for a later
// round, because the limit on ARP frames had no room for them.
func (g *Gate) probe(ctx context.Context, findings []finding, pending []vip.Address, before holders) (unasked map[netip.Addr]bool) {
	if !slices.ContainsFunc(findings, func(f finding) bool { return f.silent }) {
		return nil
	}

	answering, err := g.c.Host.Answering(ctx, toProbe(pending, findings, before, time.Now()))
	if err != nil {
		g.c.Logger.Debug("cannot ask the network about new VIPs", "error", err)
	}

	unasked = map[netip.Addr]bool{}
	for a, mac := range answering {
		unasked[a] = mac == nil
		for i, f := range findings {
			if f.silent && slices.Contains(f.macs, mac.String()) {
				findings[i].Occupied = append(findings[i].Occupied, a)
			}
		}
	}
	return unasked
}

func (g *Gate) askDirector(ctx context.Context, m cluster.Member, q Question) finding {
	deadline := time.Now().Add(askTimeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	var r peers.Reply[Answer]
	if m.Local {
		r.Result, r.Err = g.Answer(ctx, q)
	} else {
		r = peers.Ask[Answer](ctx, g.c.Node, m, peers.NewVIPs, q)
	}
	if r.Err == nil {
		return finding{id: m.ID, node: m.Name, Answer: r.Result}
	}
	f := finding{id: m.ID, node: m.Name, silent: true, macs: strings.Fields(m.MACs)}
	// A kernel that starts or stops a sync daemon can delay the whole answer. Once a director is known to be
	// unreachable, the request fails at once.
	isLate := !time.Now().Before(deadline)
	f.Busy = isLate && len(q.Services) > 0
	return f
}
