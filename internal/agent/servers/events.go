package servers

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Limits on events about real servers. Servers that flap for hours would otherwise push out role change events,
// because a node remembers a limited number.
const (
	serverEvents       = 10 // in serverEventsPeriod
	serverEventsPeriod = time.Minute
)

// A serverWatch turns changes in real servers into events. It compares the newest survey with what the events have
// reported so far, so it queues nothing: a server that has failed and recovered since the last event is not
// reported.
type serverWatch struct {
	told   map[netip.AddrPort]downServer // down, according to the events
	began  time.Time                     // of the current period
	events int                           // in the current period
}

// A serverChange is a group of servers with the same change and the same cause.
type serverChange struct {
	up     bool
	reason string
}

// look returns the event about the largest group of servers that have changed. more reports whether another event
// is due.
func (w *serverWatch) look(s *survey, now time.Time) (event *api.Event, more bool) {
	groups := map[serverChange][]netip.AddrPort{}
	for addr, one := range s.down {
		if _, told := w.told[addr]; !told && !one.server.New {
			groups[serverChange{reason: one.server.Reason}] = append(groups[serverChange{reason: one.server.Reason}], addr)
		}
	}
	for addr, one := range w.told {
		if current, down := s.down[addr]; down {
			if one.server.Since.IsZero() { // reported by the former active director
				one.server = current.server
			}
			one.service = current.service // it may have been deleted, or be a list with other ports now
			w.told[addr] = one
		} else if s.wanted(one.service, addr) {
			groups[serverChange{up: true}] = append(groups[serverChange{up: true}], addr)
		} else { // removed or drained
			delete(w.told, addr)
		}
	}
	if now.Sub(w.began) >= serverEventsPeriod {
		w.began, w.events = now, 0
	}
	if len(groups) == 0 || w.events >= serverEvents {
		return nil, len(groups) > 0
	}
	change := slices.MinFunc(slices.Collect(maps.Keys(groups)), func(a, b serverChange) int {
		return cmp.Or(cmp.Compare(len(groups[b]), len(groups[a])), cmp.Compare(a.reason, b.reason))
	})
	w.events++
	return w.tell(s, change, groups[change], now), len(groups) > 1
}

// tell returns the event for one serverChange.
func (w *serverWatch) tell(s *survey, change serverChange, servers []netip.AddrPort, now time.Time) *api.Event {
	first := slices.MinFunc(servers, netip.AddrPort.Compare)
	event := &api.Event{Kind: events.ServersDown, Cause: fmt.Sprintf("%s is down: %s", first, change.reason)}
	if len(servers) > 1 {
		event.Cause = fmt.Sprintf("%d servers down: %s; first %s", len(servers), change.reason, first)
	}
	if change.up {
		event.Kind, event.Cause = events.ServersUp, fmt.Sprintf("%s is up", first)
		if len(servers) > 1 {
			event.Cause = fmt.Sprintf("%d servers up; first %s", len(servers), first)
		} else if since := w.told[first].server.Since; !since.IsZero() {
			event.Cause += " after " + api.Age(int64(now.Sub(since).Seconds()))
		}
	}

	// The survey follows its verdicts after a pause, which the record of outages does not have.
	if now.Sub(s.judgedAt) < 2*surveyDelay {
		event.Time = s.judgedAt
	}

	for _, addr := range servers {
		if change.up {
			delete(w.told, addr)
		} else {
			w.told[addr] = s.down[addr]
		}
	}
	return event
}

// begin forgets the servers of a former active role. The former active director has already reported those that
// were down in the log.
func (w *serverWatch) begin(s *survey) {
	w.told = map[netip.AddrPort]downServer{}
	for v := range s.adopted.All() {
		for _, share := range v.Shares {
			if share.Percent == 0 {
				w.told[share.Address] = downServer{service: v.Key}
			}
		}
	}
}
