package replica

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// raiseLevel makes sure that the cluster has the level that c needs. Package fsm explains levels. The error names the
// members that do not support the level. A raise cannot be undone, so there is none for a command that would be refused,
// or would change nothing. The latter is not to be committed, and unchanged is the answer to it.
func (r *Replica) raiseLevel(ctx context.Context, c fsm.Command) (unchanged *fsm.Result, err error) {
	level := c.Level()
	if r.machine.State().Level() >= level {
		return nil, nil
	}
	if err := r.tryCatchUp(ctx); err != nil {
		return nil, reply.Problem(err)
	}
	s := r.machine.State()
	if err := s.Check(c); !errors.Is(err, fsm.ErrLevel) {
		return nil, reply.Problem(err)
	}
	if s.Answered(c.ID) { // that write needed no such level
		return nil, reply.Problem(fmt.Errorf("%w, for a different write: use a new id instead of %q", fsm.ErrIDReused, c.ID))
	}
	if result, ok := s.Unchanged(c); ok {
		return &result, nil
	}
	if _, err := c.Entries(); err != nil { // too large
		return nil, reply.Problem(err)
	}
	if err := r.checkMembers(ctx, level, "features that"); err != nil {
		return nil, err
	}
	if _, _, err := r.commit(ctx, fsm.Command{ID: api.NewID(), By: c.By, Request: fsm.Raise(level)}); err != nil {
		return nil, reply.Problem(err)
	}
	r.recordRise(s, c)
	return nil, nil
}

// raiseUnasked is raiseLevel for a command that no operator has asked for.
func (r *Replica) raiseUnasked(ctx context.Context, c fsm.Command) error {
	if level := c.Level(); level > max(r.machine.State().Level(), feature.Deadlines) {
		return fmt.Errorf("only an operator's change may raise the cluster to level %d: %w", level, fsm.ErrLevel)
	}

	_, err := r.raiseLevel(ctx, c)
	return err
}

// Supports reports whether the cluster has the level that c needs, or is known to allow it.
func (r *Replica) Supports(c fsm.Command) bool {
	level := c.Level()
	if r.machine.State().Level() >= level {
		return true
	}
	members := r.node.State().Members // none right after startup
	return len(members) > 0 && len(tooOld(members, level)) == 0
}

// checkMembers returns an error unless the cluster has the level, or can be raised to it. what needs the level.
func (r *Replica) checkMembers(ctx context.Context, level int, what string) error {
	if r.machine.State().Level() >= level {
		return nil
	}
	// The state and the list of members may be stale.
	if err := r.tryCatchUp(ctx); err != nil {
		return reply.Problem(err)
	}
	if old := tooOld(r.node.State().Members, level); len(old) > 0 && r.machine.State().Level() < level {
		return api.NewProblem(api.Refused, "nothing was changed: this change uses "+what+" need a newer release on every member:\n"+strings.Join(old, "\n"))
	}
	return nil
}

// admit refuses a state while a member is too old for one of its features, and names the newest of those. It comes
// before the directors are asked, because an older one would ignore the question, and so seem to agree.
func (r *Replica) admit(ctx context.Context, s fsm.State) error {
	for f := range feature.All() {
		if f.In(s.Table(), s.Effective().Drains()) {
			return r.checkMembers(ctx, f.Level, f.Name+", which")
		}
	}
	if names := s.LocalNames(); len(names) > 0 {
		return r.checkMembers(ctx, fsm.Command{Team: names[0].Only.Scope(), Request: fsm.Edit{}}.Level(), fmt.Sprintf("names of another team, such as %q, which", names[0].Name))
	}
	if t := s.Table(); t.UsesSNAT() || t.UsesPortLists() {
		level := fsm.Command{Request: fsm.Replace{Services: []ipvs.Service{{SNAT: ipvs.SNAT{Auto: true}}}}}.Level()
		return r.checkMembers(ctx, level, "source NAT or port lists, which")
	}
	what := "anycast groups, which"
	if len(s.Table().Owned()) > 0 {
		what = "groups, which"
	}
	return r.checkMembers(ctx, fsm.Command{Request: fsm.Replace{Groups: s.Table().Groups()}}.Level(), what)
}

// replacement returns the request for a new table. It leaves out a default that is spelled out, which would need a level.
// Only in a part of the table can that differ from an omitted key.
func (r *Replica) replacement(doc ipvs.Document, only ipvs.Scope) fsm.Replace {
	omittedStays := len(only) > 0 && r.machine.State().Table().PersistentClients() == ipvs.ClientsStay
	if doc.PersistentClients == ipvs.ClientsMove && !omittedStays {
		doc.PersistentClients = ""
	}
	return fsm.Replace(doc)
}

// settleLimit enforces the limit of lost services here, and leaves it out of c, while a member may run
// the first release. That release skips a command with a limit, although the field has no level.
func (r *Replica) settleLimit(ctx context.Context, c fsm.Command) (fsm.Command, error) {
	if c.Limit == nil || c.Level() > 0 || r.machine.State().Level() > 0 {
		return c, nil
	}
	if err := r.tryCatchUp(ctx); err != nil {
		return c, reply.Problem(err)
	}
	err := r.machine.State().Check(c)
	c.Limit = nil
	return c, reply.Problem(err)
}

// tooOld returns a line with the remedy for each member that is not known to support level.
func tooOld(members []cluster.Member, level int) []string {
	var lines []string
	for _, m := range members {
		switch {
		case m.Waiting != "" || m.Level >= level: // the leader does not admit a waiting node that is too old
		case m.Reachable:
			lines = append(lines, fmt.Sprintf("%s runs an older release: upgrade it", m.Name))
		default:
			lines = append(lines, fmt.Sprintf("%s does not answer, and is not known to have this release: start it with this release, or run ipvs-ha members remove %s", m.Name, m.Name))
		}
	}
	return lines
}
