// Package departure decides which deleted servers may keep their connections for ipvs.DefaultDeleteDelay. It does no
// I/O and reads no clock.
//
// A server that is deleted in favour of a newcomer may be a demoted database, whose sessions must not go on writing. A
// delay is therefore safe only if the server has served beside another one that remains.
package departure

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// established is how long a server must have served to be no newcomer beside any other.
var established = ipvs.DefaultDeleteDelay.Duration()

// The reasons why a server with TCP connections gets no delay.
const (
	removesFailed = "its service has when_down: remove"
	hashesAll     = "its service has the scheduler dh"
	failsChecks   = "it fails its health checks"
	isReplaced    = "no other server of its service has served for five minutes, or for as long as it has"
)

// A Departure is a server that a change takes from the kernels, although its service stays, may carry TCP, and has no
// delete_delay.
type Departure struct {
	Target ipvs.Target // with the key of the service from before the change
	Denied string      // why it gets no delay; empty = it may have one
}

// Of returns the departures of the step between two states, sorted by service. It visits only the changed services.
func (w *Watch) Of(before, after fsm.State, now time.Time) (list []Departure) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.look(before, now)

	heirs := after.Table().EditedLists(before.Table())
	for have := range ipvs.Unshared(before.Table(), after.Table()) {
		if have == nil || have.Key.FWMark == 0 && have.Key.Protocol == ipvs.UDP {
			continue
		}
		want := after.Table().Service(cmp.Or(heirs[have.Key], have.Key))
		if want == nil || have.DeleteDelay != 0 || want.DeleteDelay != 0 {
			continue
		}

		c := change{before: before, after: after, have: have, want: want, arrivals: w.services[have.Key], now: now}
		inKernels := before.Effective().Table().Service(have.Key)
		for _, d := range have.Destinations {
			_, stays := want.Destination(d.Addr)
			if _, present := inKernels.Destination(d.Addr); present && !stays {
				target := ipvs.Target{Address: d.Addr.Addr(), Port: d.Addr.Port(), Service: have.Key}
				list = append(list, Departure{target, c.denial(d.Addr)})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b Departure) int { return a.Target.Service.Compare(b.Target.Service) })
	return list
}

// A change turns the service have into want.
type change struct {
	before, after fsm.State
	have, want    *ipvs.Service
	arrivals      arrivals
	now           time.Time
	remaining     []netip.AddrPort // see stayers; nil = not known yet
}

// denial returns why the deleted server gets no delay, or "".
func (c *change) denial(deleted netip.AddrPort) string {
	switch {
	case c.have.Health.WhenDown == ipvs.WhenDownRemove || c.want.Health.WhenDown == ipvs.WhenDownRemove:
		return removesFailed
	case c.want.Scheduler == "dh":
		return hashesAll
	case c.before.Effective().Verdicts().Of(c.have.Key).Share(deleted) == 0:
		return failsChecks
	}

	isPeer := func(other netip.AddrPort) bool {
		return c.arrivals.asOld(other, deleted, c.now) && c.asOldInHistory(other, deleted)
	}
	if !slices.ContainsFunc(c.stayers(), isPeer) {
		return isReplaced
	}
	return ""
}

// stayers returns the regular servers that are healthy and get connections, both before and after the change.
func (c *change) stayers() []netip.AddrPort {
	if c.remaining != nil {
		return c.remaining
	}

	c.remaining = []netip.AddrPort{}
	was, is := c.before.Effective(), c.after.Effective()
	verdict := was.Verdicts().Of(c.have.Key)
	for _, d := range c.want.Destinations {
		if verdict.Share(d.Addr) > 0 && isRegular(was.Table().Service(c.have.Key), d.Addr) && isRegular(is.Table().Service(c.want.Key), d.Addr) {
			c.remaining = append(c.remaining, d.Addr)
		}
	}
	return c.remaining
}

// asOldInHistory reports whether other has been a regular server with a weight for long enough, or ever since the table
// got the deleted server. Unlike a Watch, the history knows of changes from before the agent's start.
func (c *change) asOldInHistory(other, deleted netip.AddrPort) bool {
	history := c.before.History()
	for i := len(history) - 1; i > 0 && c.now.Sub(history[i].Time) < established; i-- {
		earlier := history[i-1].Table.Service(c.have.Key)
		if earlier == nil {
			return true
		}
		if _, had := earlier.Destination(deleted); !had {
			return true
		}
		if !isRegular(earlier, other) {
			return false
		}
	}
	return true
}

// isRegular reports whether s, which may be nil, has that server with a weight, and not as a backup.
func isRegular(s *ipvs.Service, server netip.AddrPort) bool {
	if s == nil {
		return false
	}
	d, found := s.Destination(server)
	return found && d.Weight > 0 && !d.Backup
}
