package impact

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func localNames(s State) ipvs.LocalNames {
	whole, _ := s.(fsm.State) // a table alone has none
	return whole.LocalNames()
}

// sharedNames warns of the names that a change takes from another team.
func sharedNames(before, after ipvs.LocalNames) []api.Warning {
	var w warnings
	for i, n := range after {
		if (i >= len(before) || before[i] != n) && !slices.Contains(before, n) {
			w.add(name(n.Name), api.Warning{Code: SharedName, Message: "already in use outside " + string(n.Only) +
				"; that meaning stays for all callers except this team's tokens, so others must use the address or the key"})
		}
	}
	return w.list("name")
}
