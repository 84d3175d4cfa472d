package handshakes

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/tap"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// maxPorts is the number of ports that are remembered.
	maxPorts = 2048
	maxLost  = 16

	// An owner repeats a verdict so often that the others can tell when it has stopped measuring.
	repeatVerdict, confirmTime = 5 * time.Second, 15 * time.Second
	// repeatClients limits the copies of a port whose clients change all the time.
	repeatClients = time.Minute
	// mendTime is how long clients may still fail after the known cause of an outage has ended.
	mendTime = 2 * time.Second
	// A known cause that ends within briefCause explains no verdict. A series of them must not hide another fault.
	briefCause = time.Second
	// retireTime is how long the kernel may still serve a port after its service has left the table.
	retireTime = 5 * time.Second
)

// A port is the rule's, with what the Watcher adds.
type port struct {
	*rule.Port
	verdict rule.Verdict
	group   string
	service ipvs.ServiceKey
	// listener is the inode of a program's socket at the time sought, and misses counts the searches without any.
	listener uint32
	sought   time.Time
	misses   int
	// examined is the time of the last rule.Showing.
	examined time.Time
	// drained means that an operator had taken out all its servers at that time.
	drained bool

	// used is its last client, answered the last sampled connection with a reply, and failed the last one that has failed.
	used, answered, failed time.Time
	// missed is the first connection without an answer since the last handshake. It is void if it is older than that.
	missed time.Time
	// predates means that the verdict is older than the known cause of its group's outage, and so has another.
	predates bool
	// explained is when that cause was found.
	explained time.Time
	// confirmed is when the verdict was last known to be the owner's.
	confirmed time.Time
	// told is what the other directors were last given.
	told     summary
	toldTime time.Time
	// lost has the last failures of known clients. Their addresses never leave this process.
	lost []lostClient
}

type lostClient struct {
	address netip.AddrPort
	at      time.Time
}

// note keeps what the rule does not need of a sample.
func (p *port) note(s tap.Sample) {
	isMissed := s.Outcome == rule.Lost && p.Suspects(s.Sample) && s.At.After(p.Completed())
	if isMissed && (!p.missed.After(p.Completed()) || s.At.Before(p.missed)) {
		p.missed = s.At
	}
	if s.Pending {
		return
	}

	if s.Outcome == rule.Replied && s.At.After(p.answered) {
		p.answered = s.At
	}
	if s.Outcome >= rule.Lost && p.Suspects(s.Sample) && s.At.After(p.failed) {
		p.failed = s.At
	}
	if s.Outcome == rule.Lost && s.Standing != rule.Stranger {
		// Readers share the list.
		p.lost = append(slices.Clone(p.lost[max(len(p.lost)-maxLost+1, 0):]), lostClient{s.From, s.At})
	}
}

// A ledger has the ports of the whole cluster. A director writes those that it carries, and gets copies of the others.
type ledger struct {
	layout layout
	// known means that layout is that of the cluster's table.
	known bool
	ports map[netip.AddrPort]*port
	// carried has the groups whose packets come here, and explained those that have an outage with a known cause.
	carried, explained map[string]bool

	// unprogrammed has what the tap has yet to learn.
	unprogrammed map[netip.AddrPort]bool
	// unshared has the news for the other directors, and greeted the ids of those that have had everything.
	unshared map[netip.AddrPort]bool
	greeted  map[string]bool
	// These wake the loops that share and that save.
	toShare, toSave notify.Ping
}

func newLedger() ledger {
	return ledger{
		ports: map[netip.AddrPort]*port{}, greeted: map[string]bool{},
		unprogrammed: map[netip.AddrPort]bool{}, unshared: map[netip.AddrPort]bool{}, toShare: notify.NewPing(), toSave: notify.NewPing(),
	}
}

// add adds a port. If there are too many, it takes the place of the one that has been unused for longest, or returns nil.
func (l *ledger) add(at netip.AddrPort) *port {
	if len(l.ports) >= maxPorts {
		var oldest netip.AddrPort
		for other, p := range l.ports {
			if !p.verdict.State.IsTrouble() && (!oldest.IsValid() || p.used.Before(l.ports[oldest].used)) {
				oldest = other
			}
		}
		if !oldest.IsValid() {
			return nil
		}
		l.remove(oldest)
	}

	p := &port{Port: &rule.Port{}, group: l.layout.addresses[at.Addr()], service: l.layout.serviceFor(at)}
	l.ports[at] = p
	l.unprogrammed[at] = true
	return p
}

func (l *ledger) remove(at netip.AddrPort) {
	delete(l.ports, at)
	delete(l.unshared, at)
	l.unprogrammed[at] = true
	l.toSave.Send()
}

// forget leaves an empty port, whose copy makes a director forget that was away. It reports whether there was anything.
// With deleted, a port that has had clients tells of those that still come.
func (l *ledger) forget(at netip.AddrPort, deleted bool, now time.Time) bool {
	p := l.ports[at]
	if p == nil || l.summaryOf(p, now) == (summary{}) && !p.verdict.State.IsTrouble() {
		return false
	}

	*p = port{Port: rule.Retired(now.Add(retireTime), deleted && len(p.Clients()) > 0), group: p.group, service: p.service, used: p.used}
	l.unprogrammed[at] = true
	l.tell(at, p, now)
	return true
}

// follow takes the operator's table.
func (l *ledger) follow(t ipvs.Table, now time.Time) {
	before := l.layout
	if l.known && t.Same(before.table) {
		return
	}

	reshaped := !l.known || !t.WithoutServices().Equal(before.table.WithoutServices())
	lostMarks := map[ipvs.Family]bool{}
	for old, s := range ipvs.Unshared(before.table, t) {
		reshaped = reshaped || old == nil || s == nil
		if s == nil && old.Key.FWMark != 0 {
			lostMarks[old.Key.Family] = true
		}
	}

	l.known = true
	l.layout.table = t
	if reshaped {
		l.layout = layoutOf(t)
		l.rearrange(before, lostMarks, now)
	}
}

// rearrange fits the ports to a new layout. A port whose service was deleted is retired.
func (l *ledger) rearrange(before layout, lostMarks map[ipvs.Family]bool, now time.Time) {
	for _, addresses := range [][2]map[netip.Addr]string{{before.addresses, l.layout.addresses}, {l.layout.addresses, before.addresses}} {
		for a := range addresses[0] {
			if _, inBoth := addresses[1][a]; !inBoth {
				l.unprogrammed[netip.AddrPortFrom(a, 0)] = true
			}
		}
	}

	none := ipvs.ServiceKey{}
	for at, p := range l.ports {
		group, watched := l.layout.addresses[at.Addr()]
		if !watched {
			l.remove(at)
			continue
		}

		hadService := p.service != none || lostMarks[ipvs.FamilyOf(at.Addr())]
		p.group = group
		p.service = l.layout.serviceFor(at)
		switch {
		case hadService && p.service == none:
			l.forget(at, true, now)
		case !hadService && p.service != none && len(p.Clients()) == 0:
			l.forget(at, false, now)
		}
	}
}

// carry notes which groups this director gets the packets of, and reports whether that has changed.
func (l *ledger) carry(draws func(netip.Addr) bool) bool {
	carried := map[string]bool{}
	for group, a := range l.layout.groups {
		if draws(a) {
			carried[group] = true
		}
	}
	if maps.Equal(carried, l.carried) {
		return false
	}

	l.carried = carried
	clear(l.greeted)
	l.toShare.Send()
	return true
}

// explain takes the groups whose outage has a known cause. When that ends, their clients' failures are explained, and a
// port with few clients must not prolong the outage.
func (l *ledger) explain(groups map[string]bool, now time.Time) {
	before := l.explained
	l.explained = groups
	for at, p := range l.ports {
		switch {
		case before[p.group] == groups[p.group]:
			continue
		case groups[p.group]:
			p.predates = p.verdict.State.IsTrouble()
			p.explained = now
		case !p.predates && now.Sub(p.explained) >= briefCause:
			p.Excuse(now.Add(mendTime))
			p.verdict = p.Verdict(now)
		}
		l.noteNews(at, p, now)
	}
}

// dropUnconfirmed drops the verdicts that the owner of their group does not repeat.
func (l *ledger) dropUnconfirmed(state cluster.State, self string, now time.Time) {
	owners := map[string]string{api.DefaultGroup: state.Active}
	for _, g := range state.Groups {
		owners[g.Name] = g.Owner
	}

	for _, p := range l.ports {
		switch owner := owners[p.group]; {
		case l.carried[p.group], owner == self, owner == "" && !l.isAnycast(p.group), p.confirmed.IsZero():
			p.confirmed = now
		case p.verdict.State.IsTrouble() && now.Sub(p.confirmed) > confirmTime:
			p.Excuse(now)
			p.verdict = p.Verdict(now)
			l.toSave.Send()
		}
	}
}

// dropVerdicts is for a director that cannot measure, and so would never see them end.
func (l *ledger) dropVerdicts(now time.Time) {
	for _, p := range l.ports {
		if p.verdict.State.IsTrouble() {
			p.Excuse(now)
			p.verdict = p.Verdict(now)
			l.toSave.Send()
		}
	}
}

func (l *ledger) isAnycast(group string) bool {
	a, known := l.layout.groups[group]
	return known && l.layout.table.AnycastOf(a) != nil
}

// A summary has the parts of a port's past whose changes cannot wait.
type summary struct {
	state                  rule.State
	lasting, deleted, open bool
	// standings sums up those of the clients, and so grows with each new one until their list is full.
	standings int
}

// pastOf returns what the next owner inherits. That knows a known cause by itself, and each director of an anycast group
// has clients of its own.
func (l *ledger) pastOf(p *port, now time.Time) rule.Past {
	past := p.Past(now)
	isExplained := l.explained[p.group] && !p.predates
	if isExplained || l.isAnycast(p.group) {
		past.Trouble = rule.Trouble{}
	}
	return past
}

func (l *ledger) summaryOf(p *port, now time.Time) summary {
	past := l.pastOf(p, now)
	s := summary{state: past.Trouble.State, lasting: past.Lasting, deleted: past.Deleted, open: past.Open}
	for _, c := range past.Clients {
		s.standings += int(c.Standing)
	}
	return s
}

// noteNews has a port shared and saved, if that is due.
func (l *ledger) noteNews(at netip.AddrPort, p *port, now time.Time) {
	s, age := l.summaryOf(p, now), now.Sub(p.toldTime)
	learnt := s.lasting != p.told.lasting || s.open && !p.told.open || s.standings > p.told.standings
	changed := learnt || s.state != p.told.state || s.deleted != p.told.deleted
	repeats := s.state != rule.Idle && age >= repeatVerdict || p.used.After(p.toldTime) && age >= repeatClients
	if changed || repeats {
		l.tell(at, p, now)
	}
}

func (l *ledger) tell(at netip.AddrPort, p *port, now time.Time) {
	p.told = l.summaryOf(p, now)
	p.toldTime = now
	l.unshared[at] = true
	l.toShare.Send()
	l.toSave.Send()
}
