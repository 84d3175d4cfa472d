package why

import (
	"cmp"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// StartFrom puts what status says about each service before the diagnosis of one client, whose older connections may
// hide it.
func StartFrom(report clients.Report, query api.WhyQuery, why *api.Why) {
	for i := range why.Services {
		s := &why.Services[i]
		faults := report.About(s.Service)
		if query.Service != nil && *query.Service != s.Service {
			// The other ports of a list are not the question.
			faults = slices.DeleteFunc(faults, func(f api.Fault) bool { return clients.IsMeasured(f) && f.Service != *query.Service })
		}
		addFaults(s, faults)
	}
}

func addFaults(s *api.WhyService, faults []api.Fault) {
	var first []api.Cause
	for _, f := range faults {
		remedy := cmp.Or(f.Remedy, seeStatus)
		repeats := slices.ContainsFunc(first, func(c api.Cause) bool { return c.Remedy == remedy })
		f.Groups = ipvs.GroupNames{}
		switch {
		case repeats:
		case clients.IsMeasured(f):
			first = append(first, api.Cause{Code: api.CauseMeasured, Message: f.Cause(), Remedy: remedy})
		case clients.IsUnchecked(f) && !hasCause(s, api.CauseFull):
			first = append(first, api.Cause{Code: api.CauseNoAnswer, Message: f.Cause(), Remedy: remedy})
		case len(s.Causes) == 0:
			// The diagnosis knows these faults, and has found that this client escapes them.
			s.Facts = append(s.Facts, "status reports "+clients.Line(f))
		}
	}
	if len(first) == 0 {
		return
	}

	// A guess at the same failure would give another remedy.
	namesServer := slices.ContainsFunc(faults, func(f api.Fault) bool { return clients.IsUnchecked(f) && !clients.IsMeasured(f) })
	rest := slices.DeleteFunc(s.Causes, func(c api.Cause) bool {
		return c.Code == api.CauseNoPacket || c.Code == api.CauseNoAnswer && namesServer
	})
	s.Causes = slices.Concat(first, rest)
}

func hasCause(s *api.WhyService, code api.CauseCode) bool {
	return slices.ContainsFunc(s.Causes, func(c api.Cause) bool { return c.Code == code })
}
