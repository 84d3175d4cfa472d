package impact

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A cluster raises its feature level by itself when it first declares a drained or weightless server dead. This file
// announces that rise. It does not look at the members, because the rise follows at once on the last one's upgrade.

// OfLaterRise warns of the servers by which the step between two states lets the cluster raise its level later.
func OfLaterRise(before, after fsm.State) []api.Warning {
	if !canRise(after) {
		return nil
	}

	formerDrains, drains := before.Effective().Drains(), after.Effective().Drains()
	services := after.Table().Services()
	if slices.Equal(formerDrains.List(), drains.List()) {
		services = changedServices(before.Table(), after.Table())
	}

	var servers []netip.AddrPort
	for s, d := range mayDie(services, drains) {
		if !restedAlike(before, s.Key, d, drains) {
			servers = append(servers, d.Addr)
		}
	}
	if len(servers) == 0 {
		return nil
	}
	return []api.Warning{{Code: NoDowngrade, Message: describeRise(after, servers) + "; " + fault.DowngradeAtRisk.Rule().Remedy}}
}

// PendingRise describes how the cluster can raise its level by itself, or returns "" if it cannot.
func PendingRise(state fsm.State) string {
	if !canRise(state) {
		return ""
	}

	var servers []netip.AddrPort
	for _, d := range mayDie(state.Table().Services(), state.Effective().Drains()) {
		servers = append(servers, d.Addr)
	}
	if len(servers) == 0 {
		return ""
	}
	return describeRise(state, servers)
}

// canRise is false once the level is there. A preview still has the former level, so its features count too.
func canRise(s fsm.State) bool {
	for f := range feature.All() {
		if f.Level >= feature.Deadlines && (s.Level() >= f.Level || f.In(s.Table(), s.Effective().Drains())) {
			return false
		}
	}
	return s.Table().Checked()
}

func changedServices(old, next ipvs.Table) iter.Seq[*ipvs.Service] {
	return func(yield func(*ipvs.Service) bool) {
		for _, want := range ipvs.Unshared(old, next) {
			if want != nil && !yield(want) {
				return
			}
		}
	}
}

// mayDie yields the servers that the judge declares dead if they fail their checks for long enough.
func mayDie(services iter.Seq[*ipvs.Service], drains ipvs.Drains) iter.Seq2[*ipvs.Service, ipvs.Destination] {
	return func(yield func(*ipvs.Service, ipvs.Destination) bool) {
		for s := range services {
			if !s.RemovesDead() {
				continue
			}
			for _, d := range s.Destinations {
				resting := d.Weight == 0 || drains.Cover(s.Key, d.Addr)
				if resting && isChecked(s, d) && !yield(s, d) {
					return
				}
			}
		}
	}
}

func isChecked(s *ipvs.Service, d ipvs.Destination) bool { return len(s.ChecksOf(d).List()) > 0 }

// restedAlike reports whether d could die before too, and has got neither a drain nor the weight 0 since.
func restedAlike(before fsm.State, service ipvs.ServiceKey, d ipvs.Destination, drains ipvs.Drains) bool {
	s := before.Table().Service(service)
	if s == nil || !s.RemovesDead() {
		return false
	}
	former, existed := s.Destination(d.Addr)
	if !existed || !isChecked(s, former) {
		return false
	}

	newWeight := d.Weight == 0 && former.Weight != 0
	newDrain := drains.Cover(service, d.Addr) && !before.Effective().Drains().Cover(service, d.Addr)
	return !newWeight && !newDrain
}

func describeRise(s fsm.State, servers []netip.AddrPort) string {
	slices.SortFunc(servers, netip.AddrPort.Compare)
	release := feature.RuledOut(s.Level(), feature.Deadlines)
	return named("real server", slices.Compact(servers)) + ": if a server that is drained or has weight 0 fails its checks for " +
		ipvs.Duration(ipvs.DeadAfter).String() + ", the cluster declares it dead, which rules out a downgrade to " + release + " or older"
}
