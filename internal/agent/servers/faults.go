package servers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// weakServices are the services that lack healthy servers. Services with the same consequence form a single fault.
type weakServices map[weakness]*weakGroup

type weakness struct {
	code        fault.Code
	consequence string
}

type weakGroup struct {
	first    ipvs.ServiceKey
	standing ipvs.Standing // of first
	count    int
}

// add reports whether a fault includes the service.
func (w *weakServices) add(s *ipvs.Service, standing ipvs.Standing) bool {
	kind := weakness{code: fault.FewHealthyServers}
	switch {
	case standing.Servers == 0 || standing.Healthy > 0 && !standing.Down && !standing.Ignored:
		return false
	case standing.Healthy == 0:
		kind = weakness{fault.NoHealthyServer, "; no server gets new connections"}
	}
	switch {
	case standing.Backups:
		kind.consequence = "; the backups serve"
	case standing.Ignored:
		kind.consequence = "; the checks are ignored"
	}
	if *w == nil {
		*w = weakServices{}
	}
	if (*w)[kind] == nil {
		(*w)[kind] = &weakGroup{first: s.Key, standing: standing}
	}
	(*w)[kind].count++
	return true
}

// faults returns the faults, those of services without any healthy server first.
func (w weakServices) faults() []fault.Fault {
	kinds := slices.SortedFunc(maps.Keys(w), func(a, b weakness) int {
		return cmp.Or(cmp.Compare(b.code, a.code), cmp.Compare(a.consequence, b.consequence))
	})
	var list []fault.Fault
	for _, kind := range kinds {
		g := w[kind]
		f := fault.Fault{Code: kind.code, Subject: fault.Subject{Service: g.first}, Object: g.first.String(), More: g.count - 1}
		none := kind.code == fault.NoHealthyServer
		switch {
		case g.count > 1 && none:
			f.Message = "no server passes its checks"
		case g.count > 1:
			f.Message = "too few servers pass their checks"
		case none && g.standing.Servers == 1:
			f.Message = "the only server fails its checks"
		case none:
			f.Message = fmt.Sprintf("all %d servers fail their checks", g.standing.Servers)
		default:
			f.Message = fmt.Sprintf("too few servers pass their checks: %d of %d", g.standing.Healthy, g.standing.Servers)
		}
		f.Message += kind.consequence
		if g.count == 1 {
			f.Remedy = "see: ipvs-ha health " + g.first.String()
		}
		list = append(list, f)
	}
	return list
}

// checkFaults returns the faults of the checks themselves.
func checkFaults(withheld []judge.Withheld, s health.Status) []fault.Fault {
	var list []fault.Fault
	for _, w := range withheld {
		f := fault.Fault{
			Code: fault.CheckIgnored, Message: fmt.Sprintf("check %s has failed everywhere since it was changed (%s); its failures do not count", w.Check, w.Reason),
			Remedy: "correct it; to try it: ipvs-ha check " + w.Check + " ADDRESS:PORT",
		}
		if w.Takeover {
			f.Message = unpassed(w)
			f.Remedy += "; if a command lacks rights, run on each director: ipvs-ha checker privileges root"
		}
		list = append(list, f)
	}
	for _, m := range s.Missing {
		list = append(list, fault.Fault{Code: fault.NoCheckResult, Message: "health checks have no result: " + m.Reason, Remedy: m.Remedy})
	}
	if s.Stretch >= 1.5 { // less is hardly noticeable
		list = append(list, fault.Fault{Code: fault.ChecksLate, Message: "this host is overloaded, and health checks run less often than configured"})
	}
	return list
}

// unpassed describes a check whose failures do not count because of a takeover.
func unpassed(w judge.Withheld) string {
	return fmt.Sprintf("check %s has not passed on this director since the takeover (%s); the servers in use stay so until one passes", w.Check, w.Reason)
}

// Trouble returns what is wrong with a service. up is the number of destinations that get new connections and are
// not failing their checks. The wording matches status.
func Trouble(s *ipvs.Service, standing ipvs.Standing, up int, counts api.ServerCounts) string {
	var weak weakServices
	down := min(standing.Servers-standing.Healthy, counts.Down) // a new server has no share either
	switch {
	case len(s.Destinations) == 0:
		return "the service has no servers"
	case weak.add(s, standing):
		return weak.faults()[0].Message
	case counts.Ignored == 1:
		return "1 server fails its checks, but still gets connections"
	case counts.Ignored > 1:
		return fmt.Sprintf("%d servers fail their checks, but still get connections", counts.Ignored)
	case down == 1:
		return "1 server is down"
	case down > 1:
		return fmt.Sprintf("%d servers are down", down)
	case up == 0:
		return "no server gets new connections: each is drained or has weight 0"
	}
	return ""
}
