package status

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/history"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/role"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/spans"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/track"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

const (
	verdictDelay   = time.Second      // until a verdict has reached all directors
	isolationDelay = 15 * time.Second // the longest that a director takes to notice that it has lost its network
)

// A Prover tells the record of service whether this director's clients are served. Only one goroutine may use it.
type Prover struct {
	Reporter *Reporter
	Tracker  *track.Tracker
	Role     *role.Current
	Doubts   func() []cluster.Contact
	VIPs     func() vip.Status

	looked  time.Time
	servers serverWatch
	held    map[string]held
	// hasVIPs is kept for table, because with auto it takes a visit to all services.
	table   ipvs.Table
	hasVIPs bool
}

// held dates those conditions of a group's service that have no time of their own.
type held struct {
	// These are the last looks with no fault that blocks the group, and with a passed attempt of each check.
	unblocked, checked time.Time
	// failed means that the last look found more amiss than a tracked check. mended is the look after the last such one.
	failed bool
	mended time.Time
	// These are the last lapses that a Proof has had.
	lapse       *role.Lapse
	fenceLapses uint64
}

// Look implements history.Config.Look.
func (p *Prover) Look(owned []string, now time.Time) history.Look {
	defer func() { p.looked = now }()
	r, state := p.Reporter, p.Reporter.replica.State()
	look := history.Look{Proofs: map[string]history.Proof{}, Obstacles: p.obstacles()}
	if woke := r.pace.woke.Load(); woke != nil {
		look.Woke = *woke
	}
	if p.Role.Get().CaughtUp {
		if !state.Table().SameVIPs(p.table) {
			p.hasVIPs = len(state.Table().VIPs()) > 0
		}
		p.table, look.InUse = state.Table(), map[string]bool{api.DefaultGroup: p.hasVIPs}
		for _, g := range state.Table().Owned() {
			look.InUse[g.Name] = true
		}
	}
	before := p.held
	p.held = map[string]held{}
	if len(owned) == 0 {
		// A lack of servers that a new owner inherits counts at once.
		p.servers.enough = now.Add(-verdictDelay)
		return look
	}
	var own api.NodeStatus
	nodes := r.node.State()
	r.director.Report(&own, nodes)
	bereft := p.servers.look(state.Table(), r.director.Sample(state, false).Effective, p.looked)
	// The view takes long for a large table, and is needed only after a failure.
	table := sync.OnceValue(func() outline { return r.view(nodes, state, nil).table })
	for _, name := range owned {
		g := groupProof{Prover: p, name: name, now: now, last: before[name], table: table}
		g.faults(own.For(name), nodes)
		if !bereft.IsZero() && g.services() > 0 {
			g.lose(bereft, "no service has enough healthy real servers", spans.Doubt{Estimate: true})
		}
		if g.last.failed {
			g.last.mended = now
		}
		g.last.failed, g.Since = len(g.Lacks) > 0, g.last.mended
		g.programs()
		look.Proofs[name], p.held[name] = g.Proof, g.last
	}
	return look
}

// obstacles returns the value of history.Look.Obstacles.
func (p *Prover) obstacles() map[string][]string {
	r, found := p.Reporter, map[string][]string{}
	if r.replica.State().Director(r.cfg.Node).Drained {
		found[""] = []string{"it was drained"}
	}
	for _, s := range p.Tracker.States(r.cfg.Cluster.Address) {
		if s.Failing == "" || s.Optional || s.OwnerOnly {
			continue
		}
		groups := s.Groups.List()
		if len(groups) == 0 {
			groups = []string{""}
		}
		for _, g := range groups {
			found[g] = append(found[g], s.Failing)
		}
	}
	return found
}

// A groupProof gathers the Proof for one group.
type groupProof struct {
	*Prover
	history.Proof
	name  string
	now   time.Time
	last  held
	table func() outline
}

// lose notes that a condition of service last held at that time.
func (g *groupProof) lose(until time.Time, cause string, doubt spans.Doubt) {
	if len(g.Lacks) == 0 || until.Before(g.Until) {
		g.Until = until
	}
	g.Lacks = append(g.Lacks, "on "+g.Reporter.cfg.Node+", "+cause)
	g.Add(doubt)
}

func (g *groupProof) services() int {
	if table := g.table(); g.name == api.DefaultGroup {
		return table.services - table.grouped
	}
	return g.table().owned[g.name].services
}

// faults judges the lease, the kernel, the VIPs and their network.
func (g *groupProof) faults(n api.NodeStatus, nodes cluster.State) {
	role, blocked := g.Role.Get(), false
	id, _ := role.Slots.Named(g.name)
	at := func(sinceBoot time.Duration) time.Time { return time.Now().Add(sinceBoot - boottime.Now()) }
	if lapse := g.Role.Lapse(id); lapse != nil && lapse != g.last.lapse {
		g.Lapsed, g.Renewed, g.last.lapse = at(lapse.From), at(lapse.To), lapse
		g.LapseCause = "lease renewed too late: the process was stopped, or the host too busy"
	} else if s := g.VIPs(); s.FenceLapseSlots.Has(id) && s.FenceLapses != g.last.fenceLapses {
		g.Lapsed, g.Renewed, g.last.fenceLapses = at(s.FenceLapseEnd-s.FenceLapse), at(s.FenceLapseEnd), s.FenceLapses
		g.LapseCause = "fence renewed too late: nftables or the host was too busy"
	}
	contacts := map[string]time.Time{}
	for _, c := range g.Doubts() {
		contacts[c.Link] = at(c.Last)
		if c.Lost && !role.VIPs.Unused(c.Link) && !role.VIPs.Spares(id, c.Link) {
			// If the peer and the gateway have failed instead, clients on the same subnet are still served.
			g.lose(contacts[c.Link], "neither another member nor the gateway is heard on "+c.Link, spans.Doubt{Estimate: true})
			g.CutOff = true
		}
	}
	for _, f := range n.Faults {
		code := fault.Code(f.Code)
		blocks := f.Blocks && code != fault.NoLease
		blocked = blocked || blocks || code == fault.HookWaits
		isolated := code == fault.VIPIsolated && (!n.Eligible || gatewayLost(nodes.Isolated, n.Faults))
		switch {
		// The other notes are steps of a move, or of a new VIP.
		case blocks && f.Severity != api.Note, code == fault.Attaching:
			g.lose(g.last.unblocked, f.Cause(), spans.Doubt{})
			g.CutOff = g.CutOff || code == fault.VIPLink
		case code == fault.HookWaits:
			g.lose(g.last.unblocked, f.Message, spans.Doubt{})
		case isolated && !g.CutOff:
			g.lose(spans.Later(contacts[f.Interface], g.looked.Add(-isolationDelay)), f.Cause(), spans.Doubt{Estimate: true})
			g.CutOff = true
		}
	}
	if !blocked {
		g.last.unblocked = g.now
	}
}

// programs judges the tracked checks that clients need.
func (g *groupProof) programs() {
	var vips []netip.Addr
	role := g.Role.Get()
	id, exists := role.Slots.Named(g.name)
	if role.VIPs != nil {
		for i := range role.VIPs.Addresses {
			if a := &role.VIPs.Addresses[i]; a.Slot == id {
				vips = append(vips, a.Addr())
			}
		}
	}
	proofs := slices.DeleteFunc(g.Tracker.Proofs(vips), func(p track.Proof) bool { return !api.Tracked{Groups: p.Groups}.Concerns(g.name) })
	program := func(p track.Proof) bool { return isProgram(api.Tracked{Kind: p.Kind}) }
	checked := true
	for _, p := range proofs {
		checked = checked && !p.Until.IsZero()
		switch {
		case p.Pending && (!exists || g.Role.Lease(id) == 0): // the check has ended with the tenure, and proves nothing new
			g.Since = g.now
		case p.Failure == "":
			g.Since = spans.Later(g.Since, p.Since)
		// A file stands for the program only if nothing else tells of it.
		case program(p), p.Kind == "file" && !slices.ContainsFunc(proofs, program) && g.services() == 0:
			g.lose(cmp.Or(p.Until, g.last.checked), p.Failure, spans.Doubt{Estimate: p.Coarse, AtLeast: p.PortUnknown})
		}
	}
	if checked {
		g.last.checked = g.now
	}
}

// A serverWatch follows whether the health checks have left no service with enough real servers. It reads the verdicts,
// because only the active director has a fault for that.
type serverWatch struct{ enough time.Time } // the last look before the lack; zero: there is none

// look returns the earliest time at which the servers may have failed, or zero. looked is the time of the previous call.
// A lack must outlast verdictDelay, so that new servers have had their first check.
func (w *serverWatch) look(table ipvs.Table, effective ipvs.Effective, looked time.Time) time.Time {
	if !lacksServers(table, effective) {
		w.enough = time.Time{}
		return time.Time{}
	}
	if w.enough = cmp.Or(w.enough, looked); looked.Sub(w.enough) < verdictDelay {
		return time.Time{}
	}
	// The first failed attempt begins within an interval, and the retries follow it.
	detection := func(c ipvs.Check) time.Duration {
		c = c.WithDefaults()
		return time.Duration(max(c.Interval, c.Timeout)) + time.Duration(c.Fall)*time.Duration(max(c.Retry, c.Timeout))
	}
	longest := detection(ipvs.Check{}) // of the built-in checks
	for _, c := range table.Checks() {
		longest = max(longest, detection(c))
	}
	return w.enough.Add(-longest - verdictDelay)
}

// lacksServers reports whether no service works, and health checks are a reason for that.
func lacksServers(table ipvs.Table, effective ipvs.Effective) (lacks bool) {
	for s := range table.Services() {
		if !isClosed(s, effective) && !ignoresChecks(s, effective) {
			return false
		}
		lacks = lacks || s.Standing(effective.Verdicts().Of(s.Key), effective.Drains()).Servers > 0
	}
	return lacks
}
