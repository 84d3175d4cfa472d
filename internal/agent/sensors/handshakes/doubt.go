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
	// reexamine is the time between two questions about a port.
	reexamine = 2*interval - slack
	// The pause between the searches for a listener that is not there doubles maxMisses times.
	maxMisses = 6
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
	// serverless means that no real server can get its clients, and ofProgram that a program may have them instead.
	serverless, ofProgram bool
}

// examine gives the ports in doubt their rule.Showing, and finds the ports on which a program keeps listening.
func (w *Watcher) examine(effective ipvs.Effective, now time.Time) {
	questions, unsettled := w.questions(effective, now)
	var sockets []host.Socket
	listed := false
	if len(unsettled) > 0 || slices.ContainsFunc(questions, func(q question) bool { return q.ofProgram }) {
		var err error
		sockets, err = w.cfg.Listening()
		listed = err == nil
	}

	began, answered := time.Now(), 0
	for ; answered < len(questions) && time.Since(began) < examineTime; answered++ {
		q := &questions[answered]
		closed, named := w.cfg.Admission(q.at, q.Examined)
		accepts := slices.ContainsFunc(sockets, func(s host.Socket) bool { return s.ListensAt(q.at) && s.Queued < minQueued })
		q.Closed = closed || q.serverless && (!q.ofProgram || listed && !accepts)
		q.Named = named
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	for _, q := range questions[:answered] {
		q.port.Show(q.Showing, now)
		q.port.examined = now
	}

	// A data port of FTP has another socket for each transfer.
	for at, p := range unsettled {
		before := p.listener
		p.listener = 0
		p.misses = min(p.misses+1, maxMisses)
		if i := slices.IndexFunc(sockets, func(s host.Socket) bool { return s.ListensAt(at) }); i >= 0 {
			p.listener = sockets[i].Inode
			p.misses = 0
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
	w.doubted = map[netip.AddrPort]bool{}
	for at, p := range w.ports {
		if !w.carried[p.group] {
			continue
		}
		inUse := now.Sub(p.used) < linger && now.Sub(p.sought) >= interval<<p.misses-slack
		if inUse && !p.Lasting && p.service == (ipvs.ServiceKey{}) {
			unsettled[at] = p
		}

		failing, asks := p.Question(now)
		if !asks {
			continue
		}
		if w.doubted[at] = true; now.Sub(p.examined) < reexamine {
			continue
		}

		// Without a service or a listener in its past, the port may be one that the firewall translates.
		services := w.layout.servicesFor(at)
		hasServer := slices.ContainsFunc(services, func(s *ipvs.Service) bool { return clients.HasWeight(s.Key, effective) })
		serverless := !hasServer && (len(services) > 0 || p.Lasting)
		ofProgram := p.service == ipvs.ServiceKey{}
		isDead := slices.ContainsFunc(services, func(s *ipvs.Service) bool { return clients.IsDead(s, effective) })
		p.drained = serverless && !isDead && len(services) > 0 && !(ofProgram && p.Lasting)
		list = append(list, question{at, p, rule.Showing{Examined: failing}, serverless, ofProgram})
	}
	return list, unsettled
}

// watchAnswers has the tap watch them until the next look, if a port needs that. The caller has the lock.
func (w *Watcher) watchAnswers(now time.Time) {
	wanted := false
	for at, p := range w.ports {
		wanted = wanted || w.doubted[at] && p.WantsAnswers(now)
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
