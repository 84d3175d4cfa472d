package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A presumption is an outage that rests on health checks alone, while the failed servers get the connections. The
// checks may be cut off from servers that work.
type presumption struct {
	// replied is the first reply to a client after since.
	since, replied time.Time
	// until is zero as long as the outage stands.
	until time.Time
	// waits means that no client has failed, and that the next one may refute the outage.
	waits bool
}

// next ends the outage once a reply speaks against it. After a real one, the checks soon pass again, and date its end.
func (p presumption) next(latest handshakes.Latest, now time.Time) presumption {
	p.since = cmp.Or(p.since, now)
	if p.replied.IsZero() && latest.Replied.After(p.since) {
		p.replied = latest.Replied
	}

	harmless := p.since.Sub(latest.Failed) > recent
	p.waits = harmless && now.Sub(latest.Replied) < verdictTime
	switch {
	case p.replied.IsZero(), p.isRefuted():
	case harmless:
		p.until = p.since
	case now.Sub(p.replied) > recent:
		p.until = p.replied
	}
	return p
}

func (p presumption) isRefuted() bool { return !p.until.IsZero() }

// tally returns how many presumptions are refuted, and whether any waits.
func tally(presumed map[ipvs.ServiceKey]presumption) (refuted int, waits bool) {
	for _, p := range presumed {
		if p.isRefuted() {
			refuted++
		}
		waits = waits || p.waits
	}
	return refuted, waits
}

// onlyReaches reports whether the checks of a service ask for no more than a reply to a client shows. That reply may be
// the error page which another kind of check has found.
func onlyReaches(s *ipvs.Service, defined ipvs.Checks) bool {
	asksMore := func(name string) bool {
		c, _ := defined.Find(name)
		return c.Ping == nil && (c.TCP == nil || c.TCP.Expect != "")
	}
	return !slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return slices.ContainsFunc(s.ChecksOf(d).List(), asksMore) })
}
