package impact

import (
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/natsets"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TooLarge is the code of the warning that the rules for snat and port lists cannot hold all services.
const TooLarge = "too-large"

// OfSize warns if the rules cannot hold the table after, and reports whether the change causes that or makes it worse.
// It is fastest with a tally that has followed a similar table.
func OfSize(y *natsets.Tally, before, after ipvs.Table) (list []api.Warning, grows bool) {
	y.Follow(before, nil)
	fitted, demand := len(y.LeftOut()) == 0, y.Demand()
	y.Follow(after, nil)
	out := y.LeftOut()
	if len(out) == 0 {
		return nil, false
	}
	return []api.Warning{{Code: TooLarge, Message: fmt.Sprintf(
		"the rules for snat and port lists need more than the limit of %d set elements, which leaves no room for %s; %s",
		natsets.MaxElements, named("service", out), natsets.Remedy,
	)}}, fitted || y.Demand() > demand
}

// sizeWithoutAgent is OfSize for clients. An agent calls that itself, with a tally that it keeps.
func sizeWithoutAgent(before, after State) []api.Warning {
	if _, client := after.(TableOnly); !client {
		return nil
	}
	list, grows := OfSize(new(natsets.Tally), before.Table(), after.Table())
	if grows {
		list[0].Message = "apply will refuse this table: " + list[0].Message
	}
	return list
}
