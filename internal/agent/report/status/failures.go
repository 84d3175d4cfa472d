package status

import (
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/history"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// This file has the part of a Prover that finds the services and ports whose clients get nothing.

// maxDown is the number of a group's services that the record names at a time.
const maxDown = 200

// serverless has the services of each group in which no healthy server takes new connections. Those that an operator
// has left without one are marked as untried.
type serverless struct {
	table     ipvs.Table
	effective ipvs.Effective
	groups    map[string][]history.Failure
	// presumed has those whose outage is a presumption.
	presumed map[ipvs.ServiceKey]bool
}

// update visits all services, unless nothing has changed.
func (l *serverless) update(table ipvs.Table, effective ipvs.Effective) {
	if table.Same(l.table) && effective.Table().Same(l.effective.Table()) && effective.Verdicts().Same(l.effective.Verdicts()) {
		return
	}

	*l = serverless{table, effective, map[string][]history.Failure{}, map[ipvs.ServiceKey]bool{}}
	groupsOf := clients.GroupsOf(table)
	for s := range table.Services() {
		f := history.Failure{Service: spans.Service{Key: s.Key, Name: s.Name}}
		switch {
		case clients.IsClosed(s, effective):
			f.Cause = "no server takes new connections"
			f.Untried = true
		case clients.IsDead(s, effective):
			f.Cause = "no healthy server"
			l.presumed[s.Key] = clients.HasWeight(s.Key, effective) && onlyReaches(s, table.Checks())
		default:
			continue
		}
		for _, group := range groupsOf(s.Key) {
			l.groups[group] = append(l.groups[group], f)
		}
	}
}

// serviceFindings is what an owner remembers of a group's services from one look to the next.
type serviceFindings struct {
	table ipvs.Table
	down  map[history.Failure]history.Evidence
	// untried has the services with history.Failure.Untried.
	untried  map[ipvs.ServiceKey]bool
	presumed map[ipvs.ServiceKey]presumption
	// explained has the last look at which a known cause has kept the clients from a service. The zero key stands for the
	// ports of programs. allExplained is that for the whole group.
	explained    map[ipvs.ServiceKey]time.Time
	allExplained time.Time
}

// findDown sets Proof.Down.
func (g *groupProof) findDown(causes []clients.Cause, d clients.Director) {
	last := &g.last.services
	g.Down = map[history.Failure]history.Evidence{}
	if last.explained == nil {
		last.explained = map[ipvs.ServiceKey]time.Time{}
	}
	maps.DeleteFunc(last.explained, func(_ ipvs.ServiceKey, at time.Time) bool { return g.now.Sub(at) > rule.Lapse })

	g.addServerless()
	for _, c := range causes {
		switch {
		case isFoundByTraffic(c):
			g.addUnanswered(c, d)
		case !c.Outage || c.Kind == clients.Measured:
		case c.Reach == clients.Everyone:
			last.allExplained = g.now
		case isOfProgram(c):
			last.explained[ipvs.ServiceKey{}] = g.now
		}
	}
	g.addPorts(d)
	last.table = g.state.Table()
	last.down = g.Down
}

// addDown notes a failure, under the zero service if the record has no room for its name.
func (g *groupProof) addDown(f history.Failure, known history.Evidence) {
	if _, goesOn := g.last.services.down[f]; !goesOn && max(len(g.Down), len(g.last.services.down)) >= maxDown {
		f = history.Failure{Cause: "too many services have failed at once to name each"}
		known = history.Evidence{Since: g.now}
	}
	g.Down[f] = known
}

// addServerless adds the services whose servers have all failed their checks, or were taken out.
func (g *groupProof) addServerless() {
	last, untried := &g.last.services, map[ipvs.ServiceKey]bool{}
	presumed := map[ipvs.ServiceKey]presumption{}
	for _, f := range g.serverless.groups[g.name] {
		if g.serverless.presumed[f.Key] {
			presumed[f.Key] = last.presumed[f.Key].next(g.clients.Services[f.Key], g.now)
		}
		if p := presumed[f.Key]; p.isRefuted() {
			if !last.presumed[f.Key].isRefuted() {
				g.Down[f] = history.Evidence{Until: p.until}
			}
			continue
		}

		known := history.Evidence{Since: g.now, Doubt: spans.Doubt{Exact: true}}
		f.Untried = f.Untried && (last.untried[f.Key] || last.table.Service(f.Key) == nil)
		if g.WhyDown != nil && len(g.Down) < maxDown {
			known.Diagnosis = g.WhyDown(f.Key)
		}

		untried[f.Key] = f.Untried
		last.explained[f.Key] = g.now
		// Services that are only prepared must leave room for those that fail.
		if !f.Untried || len(g.Down) < maxDown/2 {
			g.addDown(f, known)
		}
	}
	last.untried = untried
	last.presumed = presumed
}

// addUnanswered adds the services of a cause that rests on the connections of real servers.
func (g *groupProof) addUnanswered(c clients.Cause, d clients.Director) {
	groupsOf := clients.GroupsOf(g.state.Table())
	add := func(s *ipvs.Service, since time.Time) {
		f := history.Failure{Service: spans.Service{Key: s.Key, Name: s.Name}, Cause: textOf(c), Traffic: c.Outage}
		g.addDown(f, history.Evidence{Since: since, Doubt: spans.Doubt{Estimate: true}})
		g.last.services.explained[s.Key] = g.now
	}

	if c.Kind == clients.Inherited {
		for s := range g.state.Table().Services() {
			if slices.Contains(groupsOf(s.Key), g.name) {
				add(s, g.now)
			}
		}
	}
	for _, u := range d.Unserved {
		if s := g.state.Table().Service(u.Service); s != nil && u.All && u.Service == c.Fault.Service {
			add(s, g.now.Add(-time.Duration(u.AgeMS)*time.Millisecond))
		}
	}
}

// addPorts adds the measured outages. A known cause dates its own start and end, so only the failures after it count.
func (g *groupProof) addPorts(d clients.Director) {
	last := &g.last.services
	for _, p := range g.clients.Troubled {
		explained := spans.Later(last.explained[p.Service], last.allExplained)
		if !p.State.IsOutage() || p.Last.Sub(explained) < guessDelay {
			continue
		}

		known := history.Evidence{Since: spans.Later(p.Since, explained), Doubt: spans.Doubt{Estimate: p.Estimate}}
		if i := clients.Explain(p.Public(), d.Name, d.Faults); i >= 0 {
			known.Diagnosis = clients.Explanation(d.Faults[i])
		}
		g.addDown(g.failureOf(p), known)
	}

	for _, p := range g.clients.Ended {
		f := g.failureOf(p)
		if known, was := last.down[f]; was && known.Until.IsZero() {
			// Nothing is known of the time after the last client, or between two that were far apart.
			doubt := spans.Doubt{AtLeast: !p.Ending.Lapsed.IsZero(), Estimate: p.Ending.At.Sub(p.Ending.Failed) > sparseTime}
			g.Down[f] = history.Evidence{Until: p.Ending.At, Doubt: doubt}
		}
	}
}

// failureOf names a port by its own key, because the other ports of a list may work.
func (g *groupProof) failureOf(p handshakes.Port) history.Failure {
	f := history.Failure{Service: spans.Service{Key: p.Public().Key()}}
	f.Cause = spans.On(g.Reporter.cfg.Node, "new connections to "+f.Key.String()+" fail")
	if s := g.state.Table().Service(p.Service); s != nil {
		f.Name = s.Name
	}
	return f
}
