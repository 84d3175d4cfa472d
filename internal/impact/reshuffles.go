package impact

import (
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/api"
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
