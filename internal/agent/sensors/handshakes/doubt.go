package handshakes

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// This file has what is done only for a port in doubt: asking the host, and watching the director's answers.

const (
	// examineTime limits the questions of one look. The order of a map gives the other ports their turn in the next.
	examineTime = 200 * time.Millisecond
	// A listener with minQueued connections that nobody accepts is as good as none.
	minQueued = 3
	// The answers are watched for at most maxAnswerTime in any minute.
	maxAnswerTime = 20 * time.Second
)

// A question is one port that the host is asked about.
type question struct {
	at   netip.AddrPort
	port *port
	rule.Showing
	// hasListener means that a program has had the port.
	hasListener bool
}

// examine gives the ports in doubt their rule.Showing, and finds the ports on which a program keeps listening.
func (w *Watcher) examine(effective ipvs.Effective, now time.Time) {
	questions, unsettled := w.questions(effective, now)
	var sockets []host.Socket
	listed := false
	if len(unsettled) > 0 || slices.ContainsFunc(questions, func(q question) bool { return q.hasListener }) {
		var err error
		sockets, err = w.cfg.Listening()
		listed = err == nil
	}

	began, answered := time.Now(), 0
	for ; answered < len(questions) && time.Since(began) < examineTime; answered++ {
		q := &questions[answered]
		closed, named := w.cfg.Admission(q.at, q.Examined)
		accepts := slices.ContainsFunc(sockets, func(s host.Socket) bool { return listensAt(s, q.at) && s.Queued < minQueued })
		q.Closed = q.Closed || closed || q.hasListener && listed && !accepts
		q.Named = named
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.shown = map[netip.AddrPort]bool{}
	for _, q := range questions[:answered] {
		q.port.Show(q.Showing, now)
		w.shown[q.at] = true
	}

	// A data port of FTP has another socket for each transfer.
	for at, p := range unsettled {
		before := p.listener
		p.listener = 0
		if i := slices.IndexFunc(sockets, func(s host.Socket) bool { return listensAt(s, at) }); i >= 0 {
			p.listener = sockets[i].Inode
		}
		p.sought = now
		if p.listener == before && before != 0 {
			p.Lasting = true
			w.noteNews(at, p, now)
		}
	}
}

// questions returns what the table says about the ports in doubt, and the ports whose listener is not yet known to last.
func (w *Watcher) questions(effective ipvs.Effective, now time.Time) (list []question, unsettled map[netip.AddrPort]*port) {
	w.mu.Lock()
	defer w.mu.Unlock()

	unsettled = map[netip.AddrPort]*port{}
	for at, p := range w.ports {
		if !w.carried[p.group] {
			continue
		}
		inUse := now.Sub(p.used) < linger && now.Sub(p.sought) >= interval-slack
		if inUse && !p.Lasting && p.service == (ipvs.ServiceKey{}) {
			unsettled[at] = p
		}

		failing, asks := p.Question(now)
		if !asks {
			continue
		}
		services := w.balancers(at, p)
		all := func(test func(*ipvs.Service, ipvs.Effective) bool) bool {
			return len(services) > 0 && !slices.ContainsFunc(services, func(s *ipvs.Service) bool { return !test(s, effective) })
		}
		p.drained = all(clients.IsClosed)
		showing := rule.Showing{Examined: failing, Closed: p.drained || all(clients.IsDead)}
		list = append(list, question{at, p, showing, p.Lasting && len(services) == 0})
	}
	return list, unsettled
}

// balancers returns the services that may get the clients of a port, unless a program is known to have it.
func (l *ledger) balancers(at netip.AddrPort, p *port) []*ipvs.Service {
	if p.Lasting && p.service == (ipvs.ServiceKey{}) {
		return nil
	}
	return l.layout.servicesFor(at)
}

func listensAt(s host.Socket, at netip.AddrPort) bool {
	own := s.Local.Addr().Unmap()
	takesAll := own.IsUnspecified() && (s.DualStack || own.Is4() == at.Addr().Is4())
	return s.Protocol == uint8(ipvs.TCP) && s.Local.Port() == at.Port() && (takesAll || own == at.Addr())
}

// watchAnswers has the tap watch them until the next look, if a port needs that. The caller has the lock.
func (w *Watcher) watchAnswers(now time.Time) {
	wanted := false
	for at, p := range w.ports {
		wanted = wanted || w.shown[at] && p.WantsAnswers(now)
	}
	if err := w.tap.WatchAnswers(w.answers.allow(wanted, now)); err != nil {
		w.cfg.Logger.Warn("status cannot see what failing clients are answered", "error", err)
	}
}

// An answerTime has the start and the end of each stretch of the last minute in which the answers were watched.
type answerTime struct {
	stretches [][2]time.Time
	watching  bool
}

// allow reports whether the answers are to be watched for another interval.
func (a *answerTime) allow(wanted bool, now time.Time) bool {
	if a.watching {
		a.stretches[len(a.stretches)-1][1] = now
	}
	a.stretches = slices.DeleteFunc(a.stretches, func(s [2]time.Time) bool { return now.Sub(s[1]) > time.Minute })

	// A look may be late, and a stretch that is shorter than a client's patience shows little.
	needed := 2 * interval
	if !a.watching {
		needed += rule.Patience
	}
	for _, s := range a.stretches {
		needed += s[1].Sub(s[0])
	}

	allowed := wanted && needed <= maxAnswerTime
	if allowed && !a.watching {
		a.stretches = append(a.stretches, [2]time.Time{now, now})
	}
	a.watching = allowed
	return allowed
}
