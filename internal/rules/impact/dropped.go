package impact

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// droppedSettings describes the health checks, the persistence and the like that a service and its remaining servers lose. A table,
// set-service and set-destination replace all settings, so a key that the author forgot is enough for that.
func droppedSettings(have, want *ipvs.Service) (texts []string) {
	if have == want {
		return nil
	}
	add := func(loss, key string) {
		texts = append(texts, "the change removes "+loss+"; if that is a mistake, include "+key+", because settings that are left out are not kept")
	}

	if have.Persistence.Timeout != 0 && want.Persistence.Timeout == 0 {
		add("the persistence, so a client's connections may go to different servers", "persistence")
	}

	if have.DeleteDelay == ipvs.NoDelay && want.DeleteDelay == 0 {
		add("delete_delay: 0, so a deleted server keeps its connections for "+ipvs.DefaultDeleteDelay.String(), "delete_delay")
	}

	inherits := func(d ipvs.Destination) bool { return d.Checks == "" }
	listMatters := len(want.Destinations) == 0 || slices.ContainsFunc(want.Destinations, inherits)
	dropsList := have.Checks != "" && want.Checks == "" && listMatters
	if dropsList {
		add("the health checks, so failed servers keep getting clients", "checks")
	}

	var unchecked, inheriting []netip.AddrPort
	for _, d := range want.Destinations {
		was, stays := have.Destination(d.Addr)
		if !stays || have.ChecksOf(was) == want.ChecksOf(d) || dropsList && inherits(d) {
			continue
		}

		had, has := have.ChecksOf(was).List(), want.ChecksOf(d).List()
		isLost := func(check string) bool { return !slices.Contains(has, check) }
		switch {
		case len(had) > 0 && len(has) == 0:
			unchecked = append(unchecked, d.Addr)
		case !inherits(was) && inherits(d) && slices.ContainsFunc(had, isLost):
			inheriting = append(inheriting, d.Addr)
		}
	}
	if len(unchecked) > 0 {
		add("the health checks of "+named("the server", unchecked)+", so a failure there goes unnoticed", "the server's checks")
	}
	if len(inheriting) > 0 {
		add("the separate health checks of "+named("the server", inheriting)+", so only those of the service apply", "the server's checks")
	}
	return texts
}
