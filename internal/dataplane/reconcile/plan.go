package reconcile

import (
	"maps"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Plan lists the changes that make a kernel's table equal to the desired one.
type Plan struct {
	Changes    []ipvs.Change     // in the order in which to carry them out
	NewlyOwned []ipvs.ServiceKey // services to record as owned before the first change
	Foreign    []ipvs.ServiceKey // foreign services, which stay
}

// MakePlan compares a kernel's table with the desired one, without the settings that a kernel does
// not hold. A service belongs to the cluster if it is in want, whichever program added it, or in
// owned. With exclusive, all services do. The lists are sorted.
//
// MakePlan deletes a service that is in owned but not in want even if have lacks it. A dump can
// miss services while other programs change the table, and a service that is dropped from the
// ownership record would stay in the kernel forever.
func MakePlan(have, want ipvs.Table, owned map[ipvs.ServiceKey]bool, exclusive bool) Plan {
	var p Plan
	p.Changes = differences(have, want, func(h, w *ipvs.Service) bool {
		foreign := w == nil && !exclusive && !owned[h.Key]
		if foreign {
			p.Foreign = append(p.Foreign, h.Key)
		}
		return foreign
	})
	for s := range want.Services() {
		if !owned[s.Key] {
			p.NewlyOwned = append(p.NewlyOwned, s.Key)
		}
	}
	for _, k := range slices.SortedFunc(maps.Keys(owned), ipvs.ServiceKey.Compare) {
		if want.Service(k) == nil && have.Service(k) == nil {
			p.Changes = append(p.Changes, ipvs.Change{Op: ipvs.DeleteService, Key: k})
		}
	}
	return p
}

// changesBetween returns the changes from one desired table to another, without the settings that a
// kernel does not hold. It compares only services that the two tables do not share.
func changesBetween(from, to ipvs.Table) []ipvs.Change {
	return differences(from, to, func(_, _ *ipvs.Service) bool { return false })
}

// differences returns the changes from one table to another, except for services for which skip
// returns true. One argument of skip may be nil. Most services are equal and are not copied.
func differences(from, to ipvs.Table, skip func(before, after *ipvs.Service) bool) []ipvs.Change {
	var before, after []ipvs.Service
	for a, b := range ipvs.Unshared(from, to) {
		if skip(a, b) || a != nil && b != nil && a.SameBare(b) {
			continue
		}
		if a != nil {
			before = append(before, a.Bare())
		}
		if b != nil {
			after = append(after, b.Bare())
		}
	}
	return ipvs.Diff(ipvs.TableOf(before...), ipvs.TableOf(after...))
}
