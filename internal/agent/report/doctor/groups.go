package doctor

import (
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// owners names the owner of each group that has one. Some checks can be made only there. What is wrong with a group is
// among the faults of status.
func owners(s api.Status) (facts []string) {
	for _, g := range s.Groups {
		switch {
		case !g.OneOwner:
		case len(g.Serving) > 0:
			facts = append(facts, g.Name+" is owned by "+strings.Join(g.Serving, " and "))
		case len(g.Unknown) > 0:
			facts = append(facts, g.Name+" is owned by no director that answers")
		default:
			facts = append(facts, g.Name+" has no owner")
		}
	}
	return facts
}
