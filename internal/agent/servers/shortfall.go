package servers

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// All directors of an anycast group follow one verdict, so one that cannot reach a healthy server loses the connections that it
// sends there. It then stops serving the addresses that use that server. At most half of the directors do so, because the rest must carry the traffic.

// shortfallInterval is the time between two decisions, and limits the wait for other directors' answers.
const shortfallInterval = time.Second

// A Shortfall is what a director tells the others, so that they agree on who stops serving.
type Shortfall struct {
	Able   bool `json:"able"`   // nothing else keeps it from serving groups
	Missed int  `json:"missed"` // healthy servers of groups that it cannot reach
	Claims bool `json:"claims"` // it has stopped serving for that reason, or is about to
}

// shortfall is this director's part. Only watchShortfall writes it, except for able.
type shortfall struct {
	able   atomic.Bool
	missed atomic.Int32
	claims atomic.Bool
	reason atomic.Pointer[map[netip.Addr]string]
}

// SetAble says whether this director would serve groups if it reached all their servers.
func (c *Checker) SetAble(able bool) { c.short.able.Store(able) }

// StandsAside returns the addresses of groups that this director must leave to those that reach more servers, and why. The
// result must not be modified.
func (c *Checker) StandsAside() map[netip.Addr]string {
	if reason := c.short.reason.Load(); reason != nil {
		return *reason
	}
	return nil
}

// Shortfall answers another director.
func (c *Checker) Shortfall() Shortfall {
	return Shortfall{c.short.able.Load(), int(c.short.missed.Load()), c.short.claims.Load()}
}

// watchShortfall decides until ctx ends whether this director stands aside. It sends no request while it reaches all
// healthy servers.
func (c *Checker) watchShortfall(ctx context.Context) error {
	var missed []netip.AddrPort
	for {
		changed := c.replica.Changed()
		missed = c.missedInGroups(ctx, missed)
		c.short.missed.Store(int32(len(missed)))
		var reason map[netip.Addr]string
		if c.mayStandAside(ctx) {
			reason = asideFor(c.replica.State().Table(), missed)
		}
		if !maps.Equal(reason, c.StandsAside()) {
			c.short.reason.Store(&reason)
			c.changed.Tell()
		}
		if len(missed) == 0 && len(c.replica.State().Table().Anycast()) == 0 {
			select {
			case <-ctx.Done():
			case <-changed:
			}
		}
		if !notify.Sleep(ctx, shortfallInterval) {
			return nil
		}
	}
}

// asideFor returns the addresses of groups whose services have one of the missed servers, each with a sentence that says so.
func asideFor(t ipvs.Table, missed []netip.AddrPort) map[netip.Addr]string {
	reason := fmt.Sprintf("cannot reach %s, but another director can", firstFew(missed, netip.AddrPort.String))
	isMissed, addresses := map[netip.AddrPort]bool{}, map[netip.Addr]string{}
	for _, server := range missed {
		isMissed[server] = true
	}
	for s := range t.Services() {
		if t.AnycastOf(s.Key.Addr) != nil && slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return isMissed[d.Addr] }) {
			addresses[s.Key.Addr] = reason
		}
	}
	return addresses
}

// missedInGroups returns the servers of groups that get connections, but that only other directors reach. Those in before
// need no new proof while they fail here: a single lucky probe, or a silent peer, must not move the routes.
func (c *Checker) missedInGroups(ctx context.Context, before []netip.AddrPort) (missed []netip.AddrPort) {
	s := c.newest.Load()
	if s == nil || c.Verdicts() != nil && !c.blind.Load() { // then its own results are the verdicts
		return nil
	}
	var doubtful []netip.AddrPort
	var question []health.Target
	suspects, targets := s.suspects(s.downInGroups, c.replica.State().Effective().Verdicts())
	for i, server := range suspects {
		if slices.Contains(before, server) {
			missed = append(missed, server)
		} else {
			doubtful, question = append(doubtful, server), append(question, targets[i])
		}
	}
	if len(doubtful) == 0 {
		return missed
	}
	mine, others := c.reachFromAll(ctx, question)
	if state := c.node.State(); state.Active != c.node.ID() { // what the active director misses too is about to be down for all
		maps.DeleteFunc(others, func(key string, _ []bool) bool { return key != directorKey(state.ActiveName, state.Active) })
	}
	for i, server := range doubtful {
		if !mine[i] && slices.ContainsFunc(slices.Collect(maps.Values(others)), func(theirs []bool) bool { return theirs[i] }) {
			missed = append(missed, server)
		}
	}
	return missed
}

// mayStandAside reports whether this director misses servers, and is among the half that may stop serving. It claims a
// place before it counts the others' claims, so of two directors that want the last place, at least one sees the other.
func (c *Checker) mayStandAside(ctx context.Context) bool {
	own := c.Shortfall()
	if own.Missed == 0 || !own.Able { // one that does not serve anyway needs no place
		c.short.claims.Store(false)
		return own.Missed > 0
	}
	self := directorKey(c.name, c.node.ID())
	deserves, room := places(self, own.Missed, c.othersShortfalls(ctx))
	if deserves && room && !own.Claims {
		c.short.claims.Store(true)
		deserves, room = places(self, own.Missed, c.othersShortfalls(ctx))
	}
	c.short.claims.Store(deserves && room)
	return deserves && room
}

// places reports whether a director is in the half that misses the most servers, and whether the others' claims leave room
// for it. Only directors that are able to serve count.
func places(self string, missed int, others map[string]Shortfall) (deserves, room bool) {
	able, worse, claims := 1, 0, 0
	for other, s := range others {
		if !s.Able {
			continue
		}
		able++
		if s.Claims {
			claims++
		}
		if s.Missed > missed || s.Missed == missed && other < self {
			worse++
		}
	}
	return worse < able/2, claims < able/2
}

// othersShortfalls returns the answers of the other directors, by directorKey. One that gives none may not be serving.
func (c *Checker) othersShortfalls(ctx context.Context) map[string]Shortfall {
	ctx, cancel := context.WithTimeout(ctx, shortfallInterval)
	defer cancel()
	others := map[string]Shortfall{}
	for _, r := range peers.AskAll[Shortfall](ctx, c.node, peers.Directors(c.node.State()), peers.Shortfall, nil) {
		if r.Err == nil && r.ID != c.node.ID() {
			others[directorKey(r.Node, r.ID)] = r.Result
		}
	}
	return others
}
