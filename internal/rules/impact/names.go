package impact

import (
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func localNames(s State) ipvs.LocalNames {
	whole, _ := s.(fsm.State) // a table alone has none
	return whole.LocalNames()
}

// sharedNames warns of the names that a change takes from another team. before has the keys of the new table.
func sharedNames(before, after ipvs.LocalNames) []api.Warning {
	var w warnings
	differs := map[ipvs.LocalName]bool{}
	for _, n := range before.Toggled(after) {
		differs[n] = true
	}
	for _, n := range after {
		if differs[n] {
			w.add(name(n.Name), api.Warning{Code: SharedName, Message: "already in use outside " + string(n.Only) +
				"; that meaning stays for all callers except this team's tokens, so others must use the address or the key"})
		}
	}
	return w.list("name")
}

// passedNames warns of the shared names that lose their first bearer. A script that uses one then reaches another team's.
func passedNames(before, after ipvs.LocalNames, t ipvs.Table) []api.Warning {
	teams := map[ipvs.LocalName]ipvs.Scope{} // for the names that are no longer local
	for _, n := range before.Toggled(after) {
		key := ipvs.LocalName{Name: n.Name, Server: n.Server}
		teams[key] = append(teams[key], n.Only.Scope()...)
	}
	for _, n := range after {
		delete(teams, ipvs.LocalName{Name: n.Name, Server: n.Server})
	}
	if len(teams) == 0 {
		return nil
	}
	var w warnings
	check := func(n ipvs.LocalName, in ipvs.ServiceKey) {
		if team := teams[n]; team != nil && team.Has(in) {
			delete(teams, n)
			w.add(name(n.Name), api.Warning{Code: PassedName, Message: "passes to the team of " + team.String() +
				" for all callers, even if you use it again later; to keep a name, give it to its next bearer in the same change"})
		}
	}
	for s := range t.Services() {
		check(ipvs.LocalName{Name: s.Name}, s.Key)
		for _, d := range s.Destinations {
			check(ipvs.LocalName{Name: d.Name, Server: true}, s.Key)
		}
	}
	return w.list("name")
}
