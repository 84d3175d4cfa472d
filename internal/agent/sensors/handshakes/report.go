package handshakes

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// maxFaults is the number of ports of one group that have a fault of their own, for each code.
	maxFaults = 10
	// lostTime is how long a failed connection stays in the kernel's table, at least.
	lostTime = 30 * time.Second
	// idleTime is how long a port must have had no client before a reading of the firewall may call it closed.
	idleTime = 3 * time.Second
	// usedTime is how long a port without new connections may still have clients, as that of a database does.
	usedTime = 24 * time.Hour
)

// A sight is an immutable copy of the ledger for the reports.
type sight struct {
	obstacle string
	layout   layout
	// ports has the worst first. troubled is its beginning.
	ports, troubled []Port
	groups          map[string]Group
}

// A Port is the verdict on a port.
type Port struct {
	rule.Verdict
	Address netip.AddrPort
	// Service is zero for the port of a program, or of a service for a firewall mark.
	Service ipvs.ServiceKey
	// Ending is the end of its last outage.
	Ending rule.Ending

	group     string
	completed time.Time
	// ofProgram means that it has had clients, and that no service can have them.
	ofProgram bool
	drained   bool
	lost      []lostClient
}

// A Group is what has been measured for one group.
type Group struct {
	// Troubled has the ports whose clients fail, the worst first.
	Troubled []Port
	// Ended has the ports that have had an outage, which is over.
	Ended []Port
	// Ending is the last end of an outage.
	Ending rule.Ending
	// Served is the last handshake on a port that is served, at least partly.
	Served time.Time
	// Untouched is the last client of such a port on which none has failed since.
	Untouched time.Time
	// Missed is the first connection without an answer on a port that has served nobody since. It needs no verdict.
	Missed time.Time
	// These are the starts of the last connections that have got a reply, from a service and from a program on this host.
	ServiceReplied, ProgramReplied time.Time
	// Services has the same for each service, and its last failure.
	Services map[ipvs.ServiceKey]Latest
	// HasProgram means that a program on the directors has had clients.
	HasProgram bool
}

// Latest has the starts of the last sampled connections of a service.
type Latest struct{ Replied, Failed time.Time }

// worstFirst orders the states.
var worstFirst = []rule.State{rule.NoAnswer, rule.BreaksOff, rule.Partly, rule.NoReplies, rule.Deleted, rule.InDoubt, rule.Served, rule.Idle}

// publish makes a new sight, and reports whether it has trouble. The caller has the lock.
func (w *Watcher) publish(obstacle string) (troubled bool) {
	s := &sight{obstacle: obstacle, layout: w.layout, groups: map[string]Group{}}
	defer w.sight.Store(s)
	if obstacle != "" {
		return false
	}

	for at, p := range w.ports {
		if p.group == "" {
			continue
		}
		balanced := p.service != ipvs.ServiceKey{} || len(w.layout.marks[ipvs.FamilyOf(at.Addr())]) > 0
		one := Port{p.verdict, at, p.service, p.Ending(), p.group, p.Completed(), !balanced && len(p.Clients()) > 0, p.drained, p.lost}
		s.ports = append(s.ports, one)
		s.groups[p.group] = s.groups[p.group].with(one, p, balanced)
	}
	slices.SortFunc(s.ports, func(a, b Port) int {
		return cmp.Or(cmp.Compare(slices.Index(worstFirst, a.State), slices.Index(worstFirst, b.State)), a.Address.Compare(b.Address))
	})

	for i, p := range s.ports {
		if !p.State.IsTrouble() {
			break
		}
		g := s.groups[p.group]
		g.Troubled = append(g.Troubled, p)
		s.groups[p.group] = g
		s.troubled = s.ports[:i+1]
	}
	return len(s.troubled) > 0
}

// republish is publish for another goroutine than Run.
func (w *Watcher) republish() {
	w.publish(w.sight.Load().obstacle)
	w.woken.Send()
}

func (g Group) with(one Port, p *port, balanced bool) Group {
	later := func(to *time.Time, t time.Time) { *to = spans.Later(*to, t) }

	serves := !one.State.IsOutage() && one.State != rule.NoReplies
	hasMissed := p.missed.After(one.completed)
	if serves {
		later(&g.Served, one.completed)
	}
	if serves && !hasMissed && len(p.Clients()) > 0 {
		later(&g.Untouched, p.used)
	}
	if hasMissed && (g.Missed.IsZero() || p.missed.Before(g.Missed)) {
		g.Missed = p.missed
	}
	if balanced {
		later(&g.ServiceReplied, p.answered)
	} else {
		later(&g.ProgramReplied, p.answered)
	}

	if g.Services == nil {
		g.Services = map[ipvs.ServiceKey]Latest{}
	}
	latest := g.Services[one.Service]
	later(&latest.Replied, p.answered)
	later(&latest.Failed, p.failed)
	g.Services[one.Service] = latest

	if !one.Ending.At.IsZero() && !one.State.IsOutage() {
		g.Ended = append(g.Ended, one)
	}

	g.HasProgram = g.HasProgram || one.ofProgram
	if e := p.Ending(); e.At.After(g.Ending.At) || e.Lapsed.After(g.Ending.At) && e.Lapsed.After(g.Ending.Lapsed) {
		g.Ending = e
	}
	return g
}

// Of returns what is known about a group, whoever has measured it. It does not block.
func (w *Watcher) Of(group string) Group { return w.sight.Load().groups[group] }

// Explained takes the groups that this director owns, and whose outage has a known cause.
func (w *Watcher) Explained(groups map[string]bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !maps.Equal(groups, w.explained) {
		now := time.Now()
		w.explain(groups, now)
		w.republish()
	}
}

// draws reports whether the packets for a port come to this director at this moment.
func (w *Watcher) draws(s *sight, p Port) bool { return w.cfg.Draws(s.layout.table, p.Address.Addr()) }

// Measurement returns the report for status, and the groups as of the same moment. The caller must not modify those.
func (w *Watcher) Measurement() (*api.Measurement, map[string]Group) {
	s, now := w.sight.Load(), time.Now()
	m := &api.Measurement{Obstacle: s.obstacle, UDPServices: s.layout.udpServices, OmittedAddresses: s.layout.omitted}
	for _, p := range s.ports {
		recent := p.State.IsTrouble() || p.State == rule.Served && now.Sub(p.completed) < rule.Lapse
		if recent && len(m.Ports) < api.MaxPorts && w.draws(s, p) {
			m.Ports = append(m.Ports, p.Public())
		}
	}
	return m, s.groups
}

// Public returns p as the API has it.
func (p Port) Public() api.Port {
	public := api.Port{Address: p.Address, Group: p.group, Service: p.Service, State: api.ClientsServed, Failed: p.Failed, Sampled: p.Sampled}
	switch p.State {
	case rule.NoAnswer:
		public.State = api.ClientsNotServed
		public.Cause = fmt.Sprintf("%d sampled connections in a row were refused or got no answer", p.Failed)
	case rule.BreaksOff:
		public.State = api.ClientsNotServed
		public.Cause = fmt.Sprintf("%d sampled connections in a row broke off after the handshake", p.Failed)
	case rule.Partly:
		public.State = api.ClientsPartly
		public.Cause = fmt.Sprintf("%d of the last %d sampled connections failed", p.Failed, p.Sampled)
	case rule.NoReplies:
		public.State = api.PortNoReplies
		public.Cause = fmt.Sprintf("%d sampled requests in a row got no reply within %s, although their handshakes completed", p.Failed, api.Age(int64(rule.ReplyPatience.Seconds())))
	case rule.InDoubt:
		public.State = api.ClientsUnknown
		public.Cause = fmt.Sprintf("%d of the last %d sampled connections failed, but they may be scans or banned clients", p.Failed, p.Sampled)
	case rule.Deleted:
		public.State = api.ClientsUnknown
		public.Cause = fmt.Sprintf("its service was deleted, but clients keep coming: %d sampled connections failed", p.Failed)
	}

	if public.Drained = p.drained && p.State.IsOutage(); public.Drained {
		public.Cause += ", because all servers of its service are drained or have no weight"
	}
	return public
}

// Faults returns those of the ports that this director carries.
func (w *Watcher) Faults() (list []fault.Fault) {
	type kind struct {
		group string
		code  fault.Code
	}
	s, counts, last := w.sight.Load(), map[kind]int{}, map[kind]int{}
	for _, p := range s.troubled {
		if !w.draws(s, p) {
			continue
		}

		f := clients.PortFault(p.Public())
		if p.State == rule.Deleted {
			f.Remedy = "bring the service back, as with ipvs-ha rollback; if the port is retired, run: ipvs-ha forget " + p.Address.String()
		}
		k := kind{p.group, f.Code}
		if counts[k]++; counts[k] > maxFaults {
			list[last[k]].More++
			continue
		}
		if len(s.layout.table.Groups()) > 0 {
			f.Groups = ipvs.GroupNamesOf(p.group)
		}
		last[k] = len(list)
		list = append(list, f)
	}
	return list
}

// A Service is what has been measured on the ports of one service.
type Service struct {
	// Lost has the addresses of the known clients' connections that have lately got no answer on this director.
	Lost []netip.AddrPort
	// Fails means that a port is not served, or only partly.
	Fails bool
	// Completed is the last handshake.
	Completed time.Time
}

// Services returns those that have had clients.
func (w *Watcher) Services() map[ipvs.ServiceKey]Service {
	s, now := w.sight.Load(), time.Now()
	services := map[ipvs.ServiceKey]Service{}
	for _, p := range s.ports {
		one := services[p.Service]
		one.Fails = one.Fails || p.State.IsOutage() || p.State == rule.Partly
		if p.completed.After(one.Completed) {
			one.Completed = p.completed
		}

		for _, c := range p.lost {
			if now.Sub(c.at) < lostTime {
				one.Lost = append(one.Lost, c.address)
			}
		}
		services[p.Service] = one
	}
	return services
}

// ProgramPorts returns the ports on which a program has had clients, but has none just now. It has only those of the
// addresses that this director carries.
func (w *Watcher) ProgramPorts() (list []netip.AddrPort) {
	s, now := w.sight.Load(), time.Now()
	for _, p := range s.ports {
		if p.ofProgram && now.Sub(p.completed) > idleTime && w.draws(s, p) {
			list = append(list, p.Address)
		}
	}
	return list
}

// UsedPorts returns the ports that have had clients on any director lately, in order, and whether this one measures them.
func (w *Watcher) UsedPorts() (list []netip.AddrPort, measures bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for at, p := range w.ports {
		if p.group != "" && len(p.Clients()) > 0 && time.Since(p.used) < usedTime {
			list = append(list, at)
		}
	}
	slices.SortFunc(list, netip.AddrPort.Compare)
	return list, w.sight.Load().obstacle == ""
}
