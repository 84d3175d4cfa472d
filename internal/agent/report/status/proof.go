package status

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/history"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	verdictDelay   = time.Second      // until a verdict has reached all directors
	isolationDelay = 15 * time.Second // the longest that a director takes to notice that it has lost its network
	unservedDelay  = 30 * time.Second // about the longest until it finds busy servers that do not answer
)

// A Prover tells the record of service whether this director's clients are served. Package clients decides that, and the
// Prover adds since when. Only one goroutine may call Look.
type Prover struct {
	Reporter *Reporter
	Tracker  *track.Tracker
	Role     *role.Current
	Doubts   func() []cluster.Contact
	VIPs     func() vip.Status
	// UsedPorts is handshakes.Watcher.UsedPorts. It may be nil.
	UsedPorts func() ([]netip.AddrPort, bool)
	// ClosedPorts returns the notes about this host's firewall. It may be nil.
	ClosedPorts func() []api.Fault
	// EndedUnanswered is history.Keeper.EndedUnanswered, and Working is unserved.Watcher.Working.
	EndedUnanswered func(group string) bool
	Working         func() []ipvs.ServiceKey
	// Clients may be nil, and so may WhyDown, which is servers.Checker.WhyDown.
	Clients Measurer
	WhyDown func(ipvs.ServiceKey) string

	looked time.Time
	held   map[string]held
	notes  hostNotes
	// unanswered has the names of the groups with api.Signs.Unanswered as its keys.
	unanswered sync.Map
	// guessed has held.guesses for other goroutines.
	guessed sync.Map
	// counts has the number of each group's VIPs in table, because with auto that takes a visit to all services.
	table  ipvs.Table
	counts map[string]int
	// serverless remembers the services without servers, for the same reason.
	serverless serverless
}

// held dates those conditions of a group's service that have no time of their own.
type held struct {
	// These are the last looks with no fault that blocks the group, and with a passed attempt of each check.
	unblocked, checked time.Time
	// attached has the first VIPs that this host had when it was last unblocked.
	attached []netip.Addr
	// lacking is the look since which a lack of servers leaves the group no client, or zero.
	lacking time.Time
	// unused means that the group has had VIPs without services, and that none of its new services has worked yet.
	unused bool
	// failed means that the last look found more amiss than a tracked check. mended is the look after the last such one.
	failed bool
	mended time.Time
	// vouched is the last reply that has spoken against one of guesses.
	guesses guesses
	vouched time.Time
	// measured means that the last look found a port with an outage, and ending is the end of the last such one.
	measured bool
	ending   rule.Ending
	// explained is the last look, if that found an outage with a known cause, and otherwise zero.
	explained time.Time
	// services is what the last look has found for each service.
	services serviceFindings
	// These are the last lapses that a Proof has had.
	lapse         *role.Lapse
	fenceLapseEnd time.Duration
}

// Look implements history.Config.Look.
func (p *Prover) Look(owned []string, now time.Time) history.Look {
	defer func() { p.looked = now }()
	r, state := p.Reporter, p.Reporter.replica.State()
	look := history.Look{Proofs: map[string]history.Proof{}}
	look.Obstacles, look.Topics = p.obstacles()
	if woke := r.pace.woke.Load(); woke != nil {
		look.Woke = *woke
	}
	p.countVIPs(state.Table())
	look.Unserved = p.unserved()
	if p.Role.Get().CaughtUp {
		look.InUse = map[string]bool{api.DefaultGroup: p.counts[api.DefaultGroup] > 0}
		for _, g := range state.Table().Owned() {
			look.InUse[g.Name] = true
		}
	}
	before := p.held
	p.held = map[string]held{}
	for name := range before {
		if !slices.Contains(owned, name) {
			p.unanswered.Delete(name)
			p.guessed.Delete(name)
		}
	}

	explained := map[string]bool{}
	if p.Clients != nil {
		defer p.Clients.Explained(explained)
	}
	if len(owned) == 0 {
		return look
	}
	own, nodes := api.NodeStatus{Name: r.cfg.Node, Role: api.RoleDirector}, r.node.State()
	if r.director.Report(&own, nodes) {
		own.Serving = &api.Serving{Node: own.Name}
	}
	own.GatewayLost = gatewayLost(nodes.Isolated, own.Faults)
	troubled := 0
	for _, name := range owned {
		troubled += len(p.measured(name).Troubled)
	}
	notes := p.standingNotes(own, troubled, now)
	// The tracker's proofs tell of a program that starts, and have its times.
	own.Faults = slices.DeleteFunc(own.Faults, func(f api.Fault) bool { return f.Code == string(fault.Starting) })
	own.Faults = append(own.Faults, notes...)
	services := r.services(state)
	p.serverless.update(state.Table(), r.director.Sample(state, false).Effective)
	// A change of groups is a planned move, unless it takes long.
	var waiting []netip.Addr
	if settled, _ := r.past.settled(boottime.Now()); settled.SameVIPs(state.Table()) {
		waiting = state.Slots().Waiting()
	}
	for _, name := range owned {
		last, had := before[name]
		if !had {
			// A lack of servers that a new owner inherits counts at once.
			last.lacking = p.looked.Add(-verdictDelay)
			if p.EndedUnanswered(name) {
				p.unanswered.Store(name, true)
			}
		}
		g := groupProof{Prover: p, name: name, now: now, state: state, waiting: waiting, last: last, clients: p.measured(name)}
		if g.prove(own, services[name]) {
			explained[name] = true
		}
		look.Proofs[name], p.held[name] = g.Proof, g.last
	}
	return look
}

func (p *Prover) countVIPs(table ipvs.Table) {
	if p.counts != nil && table.SameVIPs(p.table) {
		return
	}
	p.table = table
	p.counts = map[string]int{api.DefaultGroup: len(table.VIPs())}
	for _, g := range table.Owned() {
		p.counts[g.Name] = len(g.VIPs)
	}
}

// obstacles returns the Obstacles and the Topics of a history.Look.
func (p *Prover) obstacles() (map[string][]string, map[string]spans.Topic) {
	r, found, topics := p.Reporter, map[string][]string{}, map[string]spans.Topic{}
	if r.replica.State().Director(r.cfg.Node).Drained {
		found[""] = []string{"it was drained"}
	}
	for _, s := range p.Tracker.States(r.cfg.Cluster.Address) {
		if s.Failing == "" || s.Optional || s.OwnerOnly {
			continue
		}
		topics[s.Failing] = spans.Topic{Subject: s.Program}
		groups := s.Groups.List()
		if len(groups) == 0 {
			groups = []string{""}
		}
		for _, g := range groups {
			found[g] = append(found[g], s.Failing)
		}
	}
	return found, topics
}

// A groupProof gathers the Proof for one group.
type groupProof struct {
	*Prover
	history.Proof
	name  string
	state fsm.State
	last  held
	// waiting has the addresses of all groups whose change of groups takes long.
	waiting []netip.Addr
	now     time.Time
	// checks has the proof of each of clients.Director.Checks.
	checks  []track.Proof
	clients handshakes.Group
}

// prove judges the group by this director's report, and reports whether it has an outage with a known cause.
func (g *groupProof) prove(own api.NodeStatus, services clients.Services) bool {
	facts := g.facts(own, services)
	d := facts.Directors[0]
	causes := slices.DeleteFunc(g.causes(facts), func(c clients.Cause) bool { return g.onlyAddsVIP(c, d) })
	// This director's own finding replaces the inherited one only once it leaves no service working.
	inherited := slices.ContainsFunc(causes, func(c clients.Cause) bool { return c.Kind == clients.Inherited })
	if len(d.Unserved) > 0 && !inherited {
		g.unanswered.Delete(g.name)
	}
	g.findDown(causes, d)
	explained := hasKnownCause(causes)

	causes = slices.DeleteFunc(causes, sparesGroup)
	causes = g.watchServers(causes, facts)
	_, mayBeRefuted := tally(g.last.services.presumed)
	var doubted time.Time
	amiss := false
	for _, c := range causes {
		until, doubt := g.date(c, d)
		if c.IsGuess() {
			until = spans.Later(until, g.last.vouched)
		}
		text := textOf(c)
		switch {
		case c.Kind == clients.Servers && c.Node == "" && g.now.Sub(g.last.lacking) < verdictDelay:
			// New servers may still be having their first check.
		case c.Presumed && mayBeRefuted:
			// The record of a group can be dated back, but not taken back.
		case c.Outage:
			g.lose(until, text, doubt)
			g.witness(c, d, until, doubt)
			datesItsEnd := c.Kind == clients.Program || c.Kind == clients.Measured || isFoundByTraffic(c) && g.last.measured
			amiss = amiss || !datesItsEnd
			g.CutOff = g.CutOff || c.Kind == clients.CutOff || c.Fault.Code == string(fault.VIPLink)
		default:
			doubted = spans.Earlier(cmp.Or(doubted, until), until)
			g.Proof.Doubts = append(g.Proof.Doubts, text)
		}
	}
	if len(g.Lacks) == 0 {
		g.Until = doubted
	} else {
		g.sortOut(causes)
		g.explainPorts(causes, d)
	}
	blocks := func(f api.Fault) bool {
		return f.Blocks && f.Code != string(fault.NoLease) || f.Code == string(fault.HookWaits)
	}
	if !slices.ContainsFunc(d.Faults, blocks) {
		g.last.unblocked = g.now
		g.last.attached = d.VIPs
	}
	if g.last.failed {
		g.last.mended = g.now
	}
	g.last.failed, g.Since = amiss, g.last.mended
	g.dateChecks()
	g.endMeasured(causes)
	g.Failing = g.failing()
	g.Served = g.clients.Served
	g.lapses()
	return explained
}

// sparesGroup reports whether a cause stays out of the record of its group. Services have a record of their own, and a
// suspicion proves nothing.
func sparesGroup(c clients.Cause) bool {
	switch c.Kind {
	case clients.Servers, clients.Measured, clients.Inherited:
		return c.Reach != clients.Everyone || !c.Outage
	}
	return c.Kind == clients.Suspicion || c.Reach == clients.SomeClients
}

// onlyAddsVIP reports whether c is the wait for a cloud to attach a new VIP, during which the others are served.
func (g *groupProof) onlyAddsVIP(c clients.Cause, d clients.Director) bool {
	if c.Fault.Code != string(fault.Attaching) {
		return false
	}
	added := len(without(d.VIPs, g.last.attached))
	return added > 0 && added < len(d.VIPs)
}

// facts returns what this director knows of the group.
func (g *groupProof) facts(own api.NodeStatus, services clients.Services) clients.Facts {
	groupOf := g.state.Table().GroupName
	d := clients.DirectorOf(own, g.name, groupOf)
	d.Silent, d.Unanswered = g.silentLink(g.name), g.staysUnanswered(services)
	id, exists := g.Role.Get().Slots.Named(g.name)
	for _, p := range g.proofs(g.name, g.placed(g.name)) {
		// A check that has ended with the tenure proves nothing new.
		if p.Pending && (!exists || g.Role.Lease(id) == 0) {
			p.Failure, p.Since = "", g.now
		}
		g.checks = append(g.checks, p)
		d.Checks = append(d.Checks, clients.Check{
			Kind: p.Kind, Primary: p.Primary, Failure: p.Failure,
			PortClosed: p.PortClosed, Reconfigured: p.Reconfigured, Unstarted: p.Unstarted,
		})
		d.Listens = d.Listens || p.Listens && p.Failure == ""
	}
	group := api.GroupSummary{Name: g.name, OneOwner: true, VIPCount: g.counts[g.name]}
	group.Waiting = slices.DeleteFunc(slices.Clone(g.waiting), func(a netip.Addr) bool { return groupOf(a) != g.name })
	return clients.Facts{Group: group, Services: services, Directors: []clients.Director{d}, Faults: clients.FaultsOf(d.Faults, g.name, groupOf)}
}

// staysUnanswered returns api.Signs.Unanswered, and ends it once a client has got through or no service is left.
func (g *groupProof) staysUnanswered(services clients.Services) bool {
	if !g.isUnanswered(g.name) {
		return false
	}
	ofGroup := func(s ipvs.ServiceKey) bool {
		return s.FWMark != 0 || g.state.Table().GroupName(s.Addr) == g.name
	}
	// A mark counts for several groups, so its clients may never come to the owner of this one.
	onlyMarks := services.Total == services.Marks && len(g.state.Table().Groups()) > 0
	noneToAwait := (services.Total == 0 || onlyMarks) && g.Role.Get().CaughtUp
	replied := g.now.Sub(g.clients.ServiceReplied) < recent
	if noneToAwait || replied || slices.ContainsFunc(g.Working(), ofGroup) {
		g.unanswered.Delete(g.name)
		return false
	}
	return true
}

func (p *Prover) isUnanswered(group string) bool {
	_, found := p.unanswered.Load(group)
	return found
}

// lose notes that a condition of service last held at that time.
func (g *groupProof) lose(until time.Time, cause string, doubt spans.Doubt) {
	if len(g.Lacks) == 0 || until.Before(g.Until) {
		g.Until = until
	}
	g.Lacks = append(g.Lacks, cause)
	g.Add(doubt)
}

// witness updates Witnessed. The other causes are dated by the longest time that finding them can take, which must not
// lengthen an outage whose start is known.
func (g *groupProof) witness(c clients.Cause, d clients.Director, until time.Time, doubt spans.Doubt) {
	tried := (c.Kind == clients.Program || c.Kind == clients.Measured) && !doubt.Estimate

	// A silent network is dated by its last frame. A lost carrier has a better date of its own.
	lostCarrier := slices.ContainsFunc(d.Faults, func(f api.Fault) bool { return f.Code == string(fault.VIPLink) })
	lastHeard := c.Kind == clients.CutOff && !lostCarrier && until.After(g.looked.Add(-isolationDelay))

	if (tried || lastHeard) && !until.IsZero() {
		g.Witnessed = spans.Earlier(cmp.Or(g.Witnessed, until), until)
	}
}

// unserved returns history.Look.Unserved.
func (p *Prover) unserved() map[string]time.Time {
	since := map[string]time.Time{}
	for group := range p.counts {
		for _, port := range p.measured(group).Troubled {
			if port.State.IsOutage() {
				since[group] = spans.Earlier(cmp.Or(since[group], port.Since), port.Since)
			}
		}
	}
	return since
}

// date returns the last time at which a cause is known not to have held.
func (g *groupProof) date(c clients.Cause, d clients.Director) (time.Time, spans.Doubt) {
	switch c.Kind {
	case clients.Blocked, clients.Starting:
		return g.last.unblocked, spans.Doubt{}
	case clients.CutOff:
		until := g.looked.Add(-isolationDelay)
		for _, contact := range g.Prover.Doubts() {
			if contact.Link == c.Fault.Interface && (contact.Lost || wallTime(contact.Last).After(until)) {
				until = wallTime(contact.Last)
			}
		}
		return until, spans.Doubt{Estimate: true}
	case clients.Program:
		p := g.checks[c.Check]
		// A program that could be neither started nor checked may still run from an earlier tenure.
		return cmp.Or(p.Until, g.last.checked), spans.Doubt{Estimate: p.Coarse || p.Unstarted, AtLeast: p.PortUnknown}
	case clients.Servers:
		return g.serversWorked(c, d)
	case clients.Measured:
		return g.failingSince(c)
	case clients.Inherited:
		return g.looked.Add(-verdictDelay), spans.Doubt{Estimate: true}
	}
	return g.looked, spans.Doubt{}
}

// watchServers updates held.lacking and held.unused, and returns the causes that count. A new service that has no servers
// yet is no outage.
func (g *groupProof) watchServers(causes []clients.Cause, facts clients.Facts) []clients.Cause {
	isLack := func(c clients.Cause) bool { return c.Kind == clients.Servers }
	lacks := slices.ContainsFunc(causes, isLack)
	causes = slices.DeleteFunc(causes, func(c clients.Cause) bool { return isLack(c) && g.last.unused && len(c.Codes) == 0 })
	g.last.unused = facts.Services.Total == 0 && facts.Group.VIPCount > 0 || g.last.unused && lacks

	g.last.lacking = cmp.Or(g.last.lacking, g.now)
	if !slices.ContainsFunc(causes, isLack) {
		g.last.lacking = time.Time{}
	}
	return causes
}

// serversWorked is date for a lack of servers.
func (g *groupProof) serversWorked(c clients.Cause, d clients.Director) (time.Time, spans.Doubt) {
	i := slices.IndexFunc(d.Unserved, func(u api.Unserved) bool { return c.Node != "" && u.Service == c.Fault.Service })
	if i < 0 {
		return g.last.lacking, spans.Doubt{Exact: true}
	}

	// An older failure has left the group's other services working.
	failed := g.now.Add(-time.Duration(d.Unserved[i].AgeMS) * time.Millisecond)
	return spans.Later(failed, g.last.lacking.Add(-unservedDelay)), spans.Doubt{Estimate: true}
}

// dateChecks moves Since to the time from which all tracked checks have passed.
func (g *groupProof) dateChecks() {
	checked := true
	for _, p := range g.checks {
		checked = checked && !p.Until.IsZero()
		g.Since = spans.Later(g.Since, p.Since)
	}
	if checked {
		g.last.checked = g.now
	}
}

// lapses adds the time in which the lease or the fence was not renewed, if there is a new one.
func (g *groupProof) lapses() {
	id, _ := g.Role.Get().Slots.Named(g.name)
	if lapse := g.Role.Lapse(id); lapse != nil && lapse != g.last.lapse {
		g.Lapsed, g.Renewed, g.last.lapse = wallTime(lapse.From), wallTime(lapse.To), lapse
		g.LapseCause = "lease renewed too late: the process was stopped, or the host too busy"
	} else if shut := g.VIPs().SlotLapses[id]; shut.To > g.last.fenceLapseEnd {
		// A lapse grows if the fence then takes long to open.
		g.Lapsed, g.Renewed = wallTime(shut.From), wallTime(shut.To)
		g.last.fenceLapseEnd = shut.To
		g.LapseCause = "fence renewed too late: nftables or the host was too busy"
	}
}

func wallTime(sinceBoot time.Duration) time.Time { return time.Now().Add(sinceBoot - boottime.Now()) }
