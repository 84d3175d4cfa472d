package fsm

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Edit is a Request that applies changes to the operator's table, in order.
type Edit []ipvs.Change

func (e Edit) check(Command) error {
	if len(e) == 0 {
		return errNotOne
	}
	return nil
}

func (e Edit) level() int {
	if level := feature.OfChanges(e); level > 0 {
		return level
	}
	if slices.ContainsFunc(e, func(c ipvs.Change) bool { return c.Key.IsList() || translates(c.Service) }) {
		return levelNAT
	}
	if slices.ContainsFunc(e, func(c ipvs.Change) bool { return c.Groups != nil && hasOwners(*c.Groups) }) {
		return levelOwners
	}
	for _, c := range e {
		if extendsSync(c.Sync) || extendsVIPs(c.VIPs) || c.Groups != nil || c.Op == ipvs.SetGroups || c.Checks != nil && extendsChecks(*c.Checks) {
			return levelExtended
		}
	}
	for _, c := range e {
		if c.Checks != nil || c.Service != nil && usesChecks(c.Service) || c.Destination != nil && hasChecks(*c.Destination) {
			return levelChecks
		}
	}
	return 0
}

func (e Edit) apply(s State, c Command, _ *Result) (State, error) {
	table, err := s.table.Apply(e...)
	if err != nil {
		return s, err
	}
	if err := c.Only.Check(s.table, table); err != nil {
		return s, err
	}
	return s.withTable(table, c), nil
}
