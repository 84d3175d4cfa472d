package isolation

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// Interval is the time between rounds.
	Interval = 500 * time.Millisecond
	// QuickInterval is that time while a verdict is pending. Switches that inspect ARP shut a port at 15 packets a second.
	QuickInterval = 200 * time.Millisecond

	hurryTime   = time.Second // how long a node hurries for another
	askInterval = time.Second // between requests for reports, without hurry
	never       = -time.Hour
)

// A Machine is the state of one node. Only one goroutine may use it.
type Machine struct {
	last time.Duration // Round.Now
	// now advances by at most Interval in a round, so nothing expires while the process is paused.
	now        time.Duration
	links      []*link
	stored     Memory
	asked      time.Duration
	hurryUntil time.Duration
}

// New returns a Machine that knows what has worked in earlier runs.
func New(stored Memory) *Machine { return &Machine{stored: stored, asked: never} }

// Step runs one round.
func (m *Machine) Step(r Round) (p Plan) {
	m.now, m.last = m.now+min(max(r.Now-m.last, 0), Interval), r.Now
	if r.Hurried {
		m.hurryUntil = m.now + hurryTime
	}
	p.Quick = m.now < m.hurryUntil
	links := make([]*link, len(r.Links))
	for i, o := range r.Links {
		l := m.link(o.Link)
		links[i] = l
		if network, used := r.Networks[o.Link]; r.Networks != nil {
			l.network, l.unused = network, !used
		}
		if l.observe(m.now, o, r.Members); !o.Up {
			continue
		}
		for id, report := range r.Reports {
			l.consider(m.now, id, report)
		}
		l.judge(m.now, r.Members)
		p.Ask = append(p.Ask, l.witnesses(m.now, r.Members)...)
		p.Hurry = p.Hurry || l.pending()
		p.Quick = p.Quick || p.Hurry || l.justLost(m.now)
		gateway := l.askGateway(m.now, p.Quick, o.Busy)
		s := Send{Link: l.name, Hears: l.hears(), AskGateway: gateway.IsValid()}
		if gateway != o.Gateway {
			s.Route = gateway
		}
		p.Sends = append(p.Sends, s)
	}
	m.links = links
	if !p.Quick && m.now-m.asked < askInterval {
		p.Ask = nil
	} else if len(p.Ask) > 0 {
		slices.Sort(p.Ask)
		p.Ask, m.asked = slices.Compact(p.Ask), m.now
	}
	return p
}

func (m *Machine) link(name string) *link {
	if i := slices.IndexFunc(m.links, func(l *link) bool { return l.name == name }); i >= 0 {
		return m.links[i]
	}
	return newLink(name, m.stored[name])
}

// Verdicts returns the interfaces that have lost their network. One that is down has another fault.
func (m *Machine) Verdicts() (list []Verdict) {
	for _, l := range m.links {
		if l.rounds > 0 && l.verdict.Cause != 0 {
			list = append(list, l.verdict)
		}
	}
	return list
}

// Report returns the answer to other nodes.
func (m *Machine) Report() (r Report) {
	r.AsksRoutes = true
	for _, l := range m.links {
		gateway := l.provenGateway()
		r.Links = append(r.Links, LinkReport{
			Name: l.name, Rounds: l.rounds, Contacts: l.contacts(m.now), Gateway: gateway, Answers: l.gatewayAnswers(m.now),
			Isolated: l.verdict.Cause > NoBeacons, Unused: l.unused, OfTable: gateway.IsValid() && gateway != l.ofHost, HearsHop: l.hearsHop(m.now),
		})
	}
	return r
}

// Memory returns what the next run must know.
func (m *Machine) Memory() Memory {
	memory := Memory{}
	for _, l := range m.links {
		if gateway := l.provenGateway(); gateway.IsValid() || len(l.peers) > 0 {
			peers := slices.SortedFunc(maps.Keys(l.peers), func(a, b Peer) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Link, b.Link)) })
			memory[l.name] = LinkMemory{Gateway: gateway, Route: l.network.has(gateway), Peers: peers, Silence: l.verdict.Cause == Silence, HopLost: l.hopLost}
		}
	}
	return memory
}
