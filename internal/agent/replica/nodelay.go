package replica

import (
	"context"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// dropNoDelay takes delete_delay: 0 out of a new table and of changes, and warns, while a member could not store it. The
// previous release accepts that key, so a file with it must apply during an upgrade. No server gets a default delay then.
func (r *Replica) dropNoDelay(ctx context.Context, doc **ipvs.Document, changes *[]ipvs.Change) []api.Warning {
	hasKey := *doc != nil && feature.OfDocument(**doc) == feature.Servers || feature.OfChanges(*changes) == feature.Servers
	if !hasKey || api.KindOf(r.checkMembers(ctx, feature.Servers, "")) != api.Refused {
		return nil
	}

	without := func(s ipvs.Service) ipvs.Service {
		if s.DeleteDelay == ipvs.NoDelay {
			s.DeleteDelay = 0
		}
		return s
	}
	if *doc != nil {
		plain := **doc
		plain.Services = slices.Clone(plain.Services)
		for i, s := range plain.Services {
			plain.Services[i] = without(s)
		}
		*doc = &plain
	}
	*changes = slices.Clone(*changes)
	for i, c := range *changes {
		if c.Service != nil {
			(*changes)[i].Service = new(without(*c.Service))
		}
	}

	message := "delete_delay: 0 is not stored while a member may run " + release.Previous + "; set it again after the upgrade, or deleted servers will keep their connections for 5m"
	return []api.Warning{{Code: impact.OddKeys, Message: message}}
}
