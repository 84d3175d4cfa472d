package servers

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Followed returns the operator's table, and the verdicts that this director follows: its own if active is true,
// otherwise those in the log. ok is false until the table is current.
func (c *Checker) Followed() (table ipvs.Table, verdicts ipvs.Verdicts, active, ok bool) {
	ok = c.role.Get().CaughtUp
	state := c.replica.State()
	if own := c.Verdicts(); own != nil {
		return state.Table(), *own, true, ok
	}
	return state.Table(), state.Effective().Verdicts(), false, ok
}

// Results returns this director's own results for a service, or nil if ctx ends first.
func (c *Checker) Results(ctx context.Context, service ipvs.ServiceKey) (list []judge.Server) {
	_ = c.ask(ctx, func(j *judge.Judge) { list = j.Service(service) })
	return list
}
