package impact

import (
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// OfDeadline warns of the granted services whose scheduler maps all clients anew when the deadline of d removes a server.
func OfDeadline(before State, d ipvs.Drain, granted ipvs.Scope) []api.Warning {
	if !d.Deadline.Set {
		return nil
	}
	var w warnings
	table := before.Effective().Table()
	for _, k := range table.Covered(d.Target()) {
		s := table.Service(k)
		if hashed := s.Scheduler == "sh" || s.Scheduler == "dh"; hashed && granted.Has(k) {
			w.add(k, api.Warning{Code: Reshuffles, Message: fmt.Sprintf(
				"when the deadline removes the server, %s reshuffles the other clients too, so their next connections may reach another server; mh avoids that", s.Scheduler)})
		}
	}
	return w.list("service")
}

const reshufflesInMove = "the choices of sh depend on the order in which a director got the servers, so after servers were added or have returned, " +
	"a move may give most clients another server; use mh, which hardly depends on that order"

// dependsOnOrder reports whether only the order of the servers keeps the clients of s with their servers in a move.
// s is a service of t, or nil.
func dependsOnOrder(t ipvs.Table, s *ipvs.Service) bool {
	if s == nil || s.Scheduler != "sh" || len(s.Destinations) < 2 {
		return false
	}
	group := t.AnycastOf(s.Key.Addr)
	hasOddity := group != nil && !group.ServeOne
	hasTemplates := s.Persistence.Timeout > 0 && !t.Sync().Disabled
	spreadsClients := s.Flags&ipvs.SHPort != 0
	return !hasOddity && !hasTemplates && !spreadsClients
}
