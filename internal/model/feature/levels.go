package feature

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Deadlines is the level of the requests that end a server's connections after a time, and of the verdict that a server
// is dead.
const Deadlines = 9

// Weights is the level of remove_after, of absolute_weight, and of verdicts with a weight.
const Weights = 12

// Servers is the level of the default delay of deleted servers, of delete_delay: 0, and of drains by name.
const Servers = 13

// PreviousLevel is the MaxLevel of release.Previous. A member with a lower one takes no part in the cluster.
// A rise beyond it rules out a downgrade, so it needs an operator's change, and the support of every member.
const PreviousLevel = 12

// MaxLevel is the level of the first row of levels.
const MaxLevel = 13

// levels has one row for each level from 8 on, the newest first. Replicas must agree with the releases, so the rules of
// a released row never change.
var levels = []Feature{
	{
		Level:      Servers,
		Name:       "delete_delay: 0 or drains by name",
		inDocument: inAService(func(s ipvs.Service) bool { return s.DeleteDelay == ipvs.NoDelay }),
		inTable:    ipvs.Table.UsesNoDelay,
		inDrains:   ipvs.Drains.Named,
	},
	{
		Level: Weights,
		Name:  "health.remove_after or exec checks with absolute_weight",
		inDocument: func(d ipvs.Document) bool {
			removes := inAService(func(s ipvs.Service) bool { return s.Health.RemoveAfter != 0 })
			return removes(d) || slices.ContainsFunc(d.Checks, ipvs.Check.SetsWeight)
		},
		inTable: func(t ipvs.Table) bool {
			return t.UsesRemoveAfter() || slices.ContainsFunc(t.Checks(), ipvs.Check.SetsWeight)
		},
	},
	{
		Level:      11,
		Name:       "dns checks with require_answer or expect",
		inDocument: func(d ipvs.Document) bool { return d.Checks.NeedRecords() },
		inTable:    func(t ipvs.Table) bool { return t.Checks().NeedRecords() },
	},
	{
		Level:      10,
		Name:       "the values of persistent_clients (move or stay)",
		op:         ipvs.SetPersistentClients,
		inDocument: func(d ipvs.Document) bool { return d.PersistentClients != "" },
		inTable:    func(t ipvs.Table) bool { return t.PersistentClients() == ipvs.ClientsStay },
	},
	{
		Level:      Deadlines,
		Name:       "delete_delay or the deadline of a drain",
		inDocument: inAService(func(s ipvs.Service) bool { return s.DeleteDelay != 0 }),
		inTable:    ipvs.Table.UsesDeleteDelay,
		inDrains:   ipvs.Drains.Timed,
	},
	{
		Level:      8,
		Name:       "several addresses in snat",
		inDocument: inAService(func(s ipvs.Service) bool { return s.SNAT.IsPool() }),
		inTable:    ipvs.Table.UsesSNATPool,
	},
}

func inAService(uses func(ipvs.Service) bool) func(ipvs.Document) bool {
	return func(d ipvs.Document) bool { return slices.ContainsFunc(d.Services, uses) }
}
