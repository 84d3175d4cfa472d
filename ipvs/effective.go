package ipvs

import (
	"net/netip"
	"slices"
)

// Effective is a table as the kernels must have it: the operator's table, changed by the verdicts
// of health checks and by drains, and with probe services (see FirstProbeMark). The value is
// immutable and cheap to copy. Except for WithDrains, each method takes time proportional to the change. The
// zero value corresponds to the empty table.
type Effective struct {
	written  Table // the operator's
	verdicts Verdicts
	drains   Drains
	probes   *probeServices // of written; nil = none
	table    Table          // written itself while adjusted is 0
	adjusted int            // services that differ between written and table
}

// Table returns the table for the kernels. It has destinations with names of checks and other
// fields that Service.Bare removes. Port lists have the operator's keys; see Table.ForKernel.
func (e Effective) Table() Table { return e.table }

// Verdicts returns the verdicts for services and destinations that exist and have checks.
func (e Effective) Verdicts() Verdicts { return e.verdicts }

// Drains returns the drained real servers.
func (e Effective) Drains() Drains { return e.drains }

// ProbeMark returns the firewall mark that takes a probe of a virtual service to one of its
// destinations, from FirstProbeMark to LastProbeMark. It returns 0 if no check of the destination
// has ThroughService.
func (e Effective) ProbeMark(service ServiceKey, destination netip.AddrPort) uint32 {
	return e.probes.mark(service, destination)
}

// WithTable returns e with the operator's table replaced. Verdicts for destinations that the table lacks,
// or that have no checks in it, are dropped. A port list whose ports are edited keeps its verdict and its drains.
func (e Effective) WithTable(t Table) Effective {
	var keys []ServiceKey
	var changed []ServiceVerdict
	edited := t.EditedLists(e.written)
	e.drains = e.drains.following(edited)
	for old, heir := range edited {
		changed = append(changed, ServiceVerdict{heir, e.verdicts.Of(old).within(t.Service(heir))})
	}
	probes := !t.checks.Equal(e.written.checks)
	for have, want := range Unshared(e.written, t) {
		probes = probes || changesProbeServices(have, want, e.written.checks, t.checks)
		k := keyOf(have, want)
		keys = append(keys, k)
		before := e.verdicts.Of(k)
		if after := before.within(want); !after.Equal(before) {
			changed = append(changed, ServiceVerdict{k, after})
		}
	}
	e.verdicts = e.verdicts.With(changed...)
	if probes {
		before := e.probes
		e.probes = t.probeServices()
		for k := range before.all() {
			if t.Service(k) == nil { // otherwise it is in keys
				keys = append(keys, k)
			}
		}
		for k := range e.probes.all() {
			if before.service(k) == nil && e.written.Service(k) == nil {
				keys = append(keys, k)
			}
		}
	}
	return e.update(t, keys)
}

// WithVerdicts returns e with new verdicts for some services. Parts about destinations that the
// table lacks, or that have no checks, are ignored.
func (e Effective) WithVerdicts(changed ...ServiceVerdict) Effective {
	var keys []ServiceKey
	var kept []ServiceVerdict
	for _, one := range changed {
		one.Verdict = one.within(e.written.Service(one.Key))
		if !one.Equal(e.verdicts.Of(one.Key)) {
			keys, kept = append(keys, one.Key), append(kept, one)
		}
	}
	e.verdicts = e.verdicts.With(kept...)
	return e.update(e.written, keys)
}

// WithDrains returns e with a new set of drained servers. It visits all services.
func (e Effective) WithDrains(d Drains) Effective {
	before := e.drains
	e.drains = d
	var keys []ServiceKey
	for s := range e.written.Services() {
		if slices.ContainsFunc(s.Destinations, func(one Destination) bool {
			return before.Cover(s.Key, one.Addr) != d.Cover(s.Key, one.Addr)
		}) {
			keys = append(keys, s.Key)
		}
	}
	return e.update(e.written, keys)
}

// update returns e for the operator's table written, which differs from the previous one at most in
// its settings and in the services with the given keys.
func (e Effective) update(written Table, keys []ServiceKey) Effective {
	slices.SortFunc(keys, ServiceKey.Compare)
	keys = slices.Compact(keys) // each counts once
	before := e.written
	e.written = written
	changed := make([]touched, 0, len(keys))
	for _, k := range keys {
		have, source := e.table.Service(k), written.Service(k)
		want := source.effective(e.verdicts.Of(k), e.drains)
		if source == nil {
			want = e.probes.service(k)
		}
		if want != nil && have != nil && want != source && want.Equal(have) {
			want = have
		}
		if have != before.Service(k) {
			e.adjusted--
		}
		if want != source {
			e.adjusted++
		}
		changed = append(changed, touched{have, want})
	}
	if e.adjusted == 0 {
		e.table = written
		return e
	}
	edited := e.table.withServices(changed)
	e.table = written // for its settings
	e.table.services, e.table.last, e.table.counts = edited.services, edited.last, edited.counts
	return e
}

// effective returns s as the kernels must have it. The result is s itself if nothing differs. s may
// be nil.
//
//   - A destination with weight 0 in the table, or drained, keeps weight 0 and is never counted.
//   - Backups serve when the service is below its quorum, or no other destination is healthy.
//   - When almost nothing is healthy (Health.FailOpen), the checks are ignored.
//   - A share above 0 never becomes weight 0.
func (s *Service) effective(v Verdict, drains Drains) *Service {
	if s == nil || len(s.Destinations) == 0 {
		return s
	}
	plain := v.Healthy() && s.Health.SlowStart == 0
	for _, d := range s.Destinations {
		plain = plain && !d.Backup && !drains.Cover(s.Key, d.Addr)
	}
	if plain {
		return s
	}
	next := *s
	next.Destinations = make([]Destination, 0, len(s.Destinations))
	weights := s.weights(drains)
	backups, shares := s.serving(v, weights)
	out := false
	for i, d := range s.Destinations {
		share := shares(d)
		if d.Backup != backups {
			share = 0
		}
		d.Weight = s.scaled(weights[i], share)
		if weights[i] > 0 && share == 0 && s.removes() {
			continue
		}
		out = out || d.Weight == 0 && s.Destinations[i].Weight > 0
		next.Destinations = append(next.Destinations, d)
	}
	if len(next.Destinations) == 0 {
		next.Destinations = nil
	}
	if own, ok := schedulerBits[s.Scheduler]; ok && out {
		next.Flags |= own[0] // otherwise clients whose hash leads to a destination that is down or drained are refused
	}
	if next.Equal(s) {
		return s
	}
	return &next
}

// weights returns the operator's weights of the destinations, with 0 for drained ones.
func (s *Service) weights(drains Drains) []int32 {
	weights := make([]int32, len(s.Destinations))
	for i, d := range s.Destinations {
		if !drains.Cover(s.Key, d.Addr) {
			weights[i] = d.Weight
		}
	}
	return weights
}

// serving reports whether the backups serve in place of the other destinations. shares returns the
// percentage of its weight that a serving destination gets.
func (s *Service) serving(v Verdict, weights []int32) (backups bool, shares func(Destination) uint8) {
	var all, healthy, healthyBackups int64
	for i, d := range s.Destinations {
		fit := v.Share(d.Addr) > 0
		switch w := int64(weights[i]); {
		case d.Backup && fit:
			healthyBackups += w
		case !d.Backup:
			all += w
			if fit {
				healthy += w
			}
		}
	}
	shares = func(d Destination) uint8 { return v.Share(d.Addr) }
	switch {
	case healthyBackups > 0 && (v.Down || healthy == 0):
		return true, shares
	case s.Health.FailOpen != FailOpenNever && healthy*100 <= int64(s.Health.FailOpen)*all:
		return false, func(Destination) uint8 { return 100 }
	}
	return false, shares
}

// scaled returns the weight that a destination gets with a share of its weight, rounded up.
func (s *Service) scaled(weight int32, share uint8) int32 {
	w := int64(weight)
	if s.Health.SlowStart != 0 {
		w *= slowStartScale
	}
	return int32((w*int64(share) + 99) / 100)
}

// removes reports whether a destination without a share must not be in the kernel.
func (s *Service) removes() bool {
	switch s.Health.WhenDown {
	case WhenDownRemove:
		return true
	case WhenDownDrain:
		return false
	}
	return s.Key.FWMark != 0 || s.Key.Has(UDP) || s.Scheduler == "dh"
}
