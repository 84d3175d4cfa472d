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
	if level := c.Level(); !r.knownToAll(level) {
		return fmt.Errorf("only an operator's change may raise the cluster to level %d: %w", level, fsm.ErrLevel)
	}

	_, err := r.raiseLevel(ctx, c)
	return err
}

// knownToAll reports whether every member that takes part supports a level, so that none needs to be looked at. The
// level that a member had before it went down means nothing here: with a lower one, it cannot return.
func (r *Replica) knownToAll(level int) bool {
	return level <= max(r.machine.State().Level(), r.previousLevel)
}

// checkMembers returns an error unless the cluster has the level, or can be raised to it. what needs the level.
func (r *Replica) checkMembers(ctx context.Context, level int, what string) error {
	if r.knownToAll(level) {
		return nil
	}
	// The state and the list of members may be stale.
	if err := r.tryCatchUp(ctx); err != nil {
		return reply.Problem(err)
	}
	if old := tooOld(r.node.State().Members, level); len(old) > 0 && !r.knownToAll(level) {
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
	return nil
}

// replacement returns the request for a new table. It leaves out a default that is spelled out, as release 0.8.0 does:
// a retry is recognized by the bytes of its request. Only in a part of the table can that differ from an omitted key.
func (r *Replica) replacement(doc ipvs.Document, only ipvs.Scope) fsm.Replace {
	omittedStays := len(only) > 0 && r.machine.State().Table().PersistentClients() == ipvs.ClientsStay
	if doc.PersistentClients == ipvs.ClientsMove && !omittedStays {
		doc.PersistentClients = ""
	}
	return fsm.Replace(doc)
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
