package impact

import (
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// addedDrained warns of new destinations that an earlier drain keeps out of service.
func addedDrained(old, next ipvs.Table, drains ipvs.Drains) []api.Warning {
	if len(drains.List()) == 0 {
		return nil
	}
	var w warnings
	for have, want := range ipvs.Unshared(old, next) {
		if want == nil {
			continue
		}
		for _, d := range want.Destinations {
			drain, drained := drains.Covering(want.Key, d.Addr)
			if drained && have != nil {
				_, known := have.Destination(d.Addr)
				drained = !known
			}
			if !drained {
				continue
			}
			undo := ipvs.Target{Address: drain.Address, Port: drain.Port}.String()
			if drain.Service == want.Key {
				undo += " --service " + want.Key.String()
			}
			w.add(want.Key, api.Warning{Code: Drained, Message: fmt.Sprintf("%s is drained, and gets no connections until you run: ipvs-ha destination undrain %s", d.Addr, undo)})
		}
	}
	return w.list("service")
}
