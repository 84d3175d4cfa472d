package replica

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// WatchServers notes when real servers begin to get connections, until ctx ends. Deletions depend on that.
func (r *Replica) WatchServers(ctx context.Context) error {
	if !r.CatchUp(ctx) {
		return nil
	}
	for {
		changed := r.changed.Next()
		r.arrivals.Look(r.machine.State(), time.Now())
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// A rehearsal is a change of the table with the delays of the servers that it deletes.
type rehearsal struct {
	command       fsm.Command
	before, after fsm.State
	// denied says why a deleted server gets no default delay.
	denied map[ipvs.Target]string
}

// spare gives the default delay to the servers that c deletes, where that is safe and cut allows it. c turns before
// into after. Only with mayRaise can the result need a higher level than c.
func (r *Replica) spare(ctx context.Context, c fsm.Command, before, after fsm.State, cut api.Cut, mayRaise bool) rehearsal {
	plain := rehearsal{command: c, before: before, after: after, denied: map[ipvs.Target]string{}}
	if cut != api.CutLater {
		return plain.cutShort(cut)
	}

	var safe []ipvs.Target
	for _, d := range r.arrivals.Of(before, after, time.Now()) {
		if d.Denied == "" {
			safe = append(safe, d.Target)
		} else {
			plain.denied[d.Target] = d.Denied
		}
	}
	deny := func(reason string) rehearsal {
		for _, t := range safe {
			plain.denied[t] = reason
		}
		return plain
	}

	hasLevel := before.Level() >= feature.Servers
	switch {
	case len(safe) == 0 || !hasLevel && !mayRaise:
		return plain
	case r.checkMembers(ctx, feature.Servers, "") != nil:
		return deny("a member may still run " + release.Previous)
	}

	if c.Spared = r.withConnections(ctx, before, safe, hasLevel); len(c.Spared) == 0 {
		return plain
	}
	if _, err := c.Entries(); errors.Is(err, fsm.ErrTooLarge) {
		return deny("the change deletes too many servers at once")
	}
	spared, err := before.PreviewConfirmed(c)
	if err != nil {
		return plain
	}
	return rehearsal{command: c, before: before, after: spared, denied: plain.denied}
}

// withConnections returns those of the servers that need a delay, as far as the state has room. They are sorted by service.
// A server that is in use may get a connection after the count, but only an open one justifies a rise of the level.
func (r *Replica) withConnections(ctx context.Context, s fsm.State, servers []ipvs.Target, hasLevel bool) ipvs.Spared {
	ctx, cancel := context.WithTimeout(ctx, countLimit(ctx))
	defer cancel()
	counts := census.Each(ctx, r.node, s, servers)
	if !hasLevel && !slices.ContainsFunc(counts, func(c impact.Count) bool { return c.Established }) {
		return nil
	}

	spared, room := ipvs.Spared{}, ipvs.MaxDeletedServers
	for i, t := range servers {
		if c := counts[i]; (c.Established || c.Expected || c.Unknown != "") && room > 0 {
			server := netip.AddrPortFrom(t.Address, t.Port)
			spared[server] = append(spared[server], t.Service)
			room--
		}
	}
	return spared
}

// cutShort returns h without the delays that its change begins, if cut ends them.
func (h rehearsal) cutShort(cut api.Cut) rehearsal {
	if cut != api.CutNow {
		return h
	}
	for ends := range slices.Chunk(delaysSince(h.after, h.command.Time), fsm.MaxExpire) {
		if after, err := h.after.Preview(fsm.Command{ID: "plan", Request: fsm.Expire(ends)}); err == nil {
			h.after = after
		}
	}
	return h
}

// leaving returns the servers that keep their connections although h deletes them.
func (h rehearsal) leaving() (servers []api.LeavingServer) {
	for _, c := range delaysSince(h.after, time.Time{}) { // a rehearsal has no time yet
		servers = append(servers, api.LeavingServer{Address: c.Server, Delay: c.Length})
	}
	return servers
}

// delaysSince returns the delays in s that a change has begun at that time, sorted by server.
func delaysSince(s fsm.State, at time.Time) (list []ipvs.Countdown) {
	for _, one := range s.Effective().Drains().Deleted() {
		delay := ipvs.Countdown{Server: one.Destination.Addr, Since: one.Since, Length: one.Delay}
		if one.Since.Equal(at) && !slices.Contains(list[max(len(list)-1, 0):], delay) {
			list = append(list, delay)
		}
	}
	return list
}

// endDelays ends the delays that a revision has begun. It returns the index from which on they have ended, or index if
// there are none. A second entry does that because every release can read it.
func (r *Replica) endDelays(ctx context.Context, revision, index uint64) (_ uint64, err error) {
	s := r.machine.State()
	at := slices.IndexFunc(s.History(), func(h *fsm.Revision) bool { return h.Number == revision })
	if at < 0 {
		return index, nil
	}

	for ends := range slices.Chunk(delaysSince(s, s.History()[at].Time), fsm.MaxExpire) {
		if _, index, err = r.Propose(ctx, fsm.Command{ID: "deadlines", Request: fsm.Expire(ends)}); err != nil {
			return 0, api.NewProblem(api.Unknown, "the change is made, but its deleted servers may keep their connections for their delete_delay: "+err.Error())
		}
	}
	return index, nil
}
