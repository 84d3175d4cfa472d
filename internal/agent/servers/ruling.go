package servers

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Ruling is the table for this director's kernel: that of State, changed by drains and by verdicts. The active director
// uses its own verdicts, and the others those in the log.
type Ruling struct {
	State fsm.State
	Table ipvs.Table

	own     *ipvs.Verdicts        // nil = the log's
	amended []ipvs.ServiceVerdict // replace those in the log; see newcomers
	ended   []ipvs.Countdown      // although the log lacks their end; see replica.Replica.Overdue
}

// publish sets the Ruling. Its table stays the same object until something changes.
func (c *Checker) publish(state fsm.State, own *ipvs.Verdicts, amended []ipvs.ServiceVerdict, ended []ipvs.Countdown) {
	before := c.ruling.Load()
	if before != nil && before.own != nil && own != nil && before.own.Same(*own) {
		own = before.own
	}

	// A repair replaces the table at the same index.
	sameState := before != nil && before.State.Index() == state.Index() && before.State.Table().Same(state.Table())
	sameVerdict := func(a, b ipvs.ServiceVerdict) bool { return a.Key == b.Key && a.Equal(b.Verdict) }
	if sameState && before.own == own && slices.EqualFunc(before.amended, amended, sameVerdict) && slices.Equal(before.ended, ended) {
		return
	}

	e, changes := state.Effective(), amended
	if own != nil {
		changes = e.Verdicts().Difference(*own)
	}
	if len(changes) > 0 {
		e = e.WithVerdicts(changes...)
	}
	if len(ended) > 0 {
		e = e.WithEnded(ended...)
	}
	c.ruling.Store(&Ruling{State: state, Table: e.Table(), own: own, amended: amended, ended: ended})
	c.changed.Tell()
}

// verdictLag is how long the log may lack the verdict for a new server.
const verdictLag = reportInterval + 500*time.Millisecond

// newcomers are the new servers for which a director that follows the log must not assume the best. A server that the
// log does not mention counts as healthy. It would end fail_open, or get the writes that are meant for a primary.
type newcomers struct {
	known   *ipvs.Effective // at the last update; nil = none
	waiting []newcomer      // the oldest first
}

// newcomer holds what one change has added to one service.
type newcomer struct {
	service ipvs.ServiceKey
	servers []netip.AddrPort
	until   time.Time
}

// update returns the verdicts that replace those in the log for now. j must have the table of state.
func (n *newcomers) update(state fsm.State, j *judge.Judge, now time.Time) (amended []ipvs.ServiceVerdict) {
	e := state.Effective()
	if n.known != nil {
		for have, s := range ipvs.Unshared(n.known.Merged(), e.Merged()) {
			if servers := n.unjudged(have, s, j); len(servers) > 0 {
				n.waiting = append(n.waiting, newcomer{s.Key, servers, now.Add(verdictLag)})
			}
		}
	}
	n.known = &e

	// A verdict that mentions one of the servers is newer than they are.
	n.waiting = slices.DeleteFunc(n.waiting, func(one newcomer) bool {
		v := e.Verdicts().Of(one.service)
		mentioned := func(server netip.AddrPort) bool { return v.Share(server) < 100 || v.Weight(server) != 0 }
		return !now.Before(one.until) || slices.ContainsFunc(one.servers, mentioned)
	})

	var verdicts ipvs.Verdicts
	for _, one := range n.waiting {
		v := verdicts.Of(one.service)
		if v.Healthy() {
			v = e.Verdicts().Of(one.service)
		}
		verdicts = verdicts.With(ipvs.ServiceVerdict{Key: one.service, Verdict: failing(v, one.servers)})
	}
	return slices.Collect(verdicts.All())
}

// unjudged returns the servers that s has gained since have, and to which the active director will give no share at first.
func (n *newcomers) unjudged(have, s *ipvs.Service, j *judge.Judge) (servers []netip.AddrPort) {
	if s == nil || !s.Checked() {
		return nil
	}

	open := have != nil && have.Standing(n.known.Verdicts().Of(s.Key), n.known.Drains()).Ignored
	if !open && s.Health.FailOpen != ipvs.FailOpenNever {
		return nil
	}

	// This director's judge knows which servers a takeover has found in use.
	have = cmp.Or(have, &ipvs.Service{})
	for _, one := range j.Service(s.Key) {
		if _, old := have.Destination(one.Address); !old && one.Check != "" && (open || one.Share == 0) {
			servers = append(servers, one.Address)
		}
	}
	return servers
}

// failing returns v without a share for these servers.
func failing(v ipvs.Verdict, servers []netip.AddrPort) ipvs.Verdict {
	v.Shares = slices.Clone(v.Shares)
	for _, server := range servers {
		v.Shares = append(v.Shares, ipvs.Share{Address: server})
	}

	slices.SortStableFunc(v.Shares, func(a, b ipvs.Share) int { return a.Address.Compare(b.Address) })
	v.Shares = slices.CompactFunc(v.Shares, func(a, b ipvs.Share) bool { return a.Address == b.Address })
	return v
}

// before returns when update must next be called, if that precedes next. Zero is never.
func (n *newcomers) before(next time.Time) time.Time {
	if len(n.waiting) > 0 && (next.IsZero() || n.waiting[0].until.Before(next)) {
		return n.waiting[0].until
	}
	return next
}
