package ipvs

import (
	"net/netip"
	"slices"
	"time"
)

// Effective is a table as the kernels must have it: the operator's table, changed by the verdicts
// of health checks and by drains, and with probe services (see FirstProbeMark). The value is
// immutable and cheap to copy. Except for WithDrains and WithEnded, each method takes time proportional to the change. The
// zero value corresponds to the empty table.
type Effective struct {
	written  Table // the operator's
	merged   Table
	verdicts Verdicts
	drains   Drains
	probes   *probeServices // of merged; nil = none
	table    Table          // merged itself while adjusted is 0
	adjusted int            // services that differ between merged and table
}

// Table returns the table for the kernels. It has destinations with names of checks and other
// fields that Service.Bare removes. Port lists have the operator's keys; see Table.ForKernel.
func (e Effective) Table() Table { return e.table }

// Merged returns the operator's table together with the deleted servers that may still have connections. Whatever acts
// on a host needs this table. Those servers keep their weights in it, and Drains covers them.
func (e Effective) Merged() Table { return e.merged }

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

// WithTable is WithTableAt for a change whose time is unknown.
func (e Effective) WithTable(t Table) Effective { return e.WithTableAt(t, time.Time{}) }

// WithTableAt is WithTableSparing for a change that spares no server.
func (e Effective) WithTableAt(t Table, at time.Time) Effective {
	return e.WithTableSparing(t, at, nil)
}

// WithTableSparing returns e with the operator's table replaced at that time. Destinations that the table has lost stay if
// their service has a DeleteDelay, or if they are spared. Verdicts for other lost destinations, and for those without checks,
// are dropped. A port list whose ports are edited keeps its verdict, its drains and its deleted servers.
func (e Effective) WithTableSparing(t Table, at time.Time, spared Spared) Effective {
	edited := t.EditedLists(e.written)
	deleted, keys := e.drains.deleted.following(e.written, t, edited, at, spared)
	e.drains = e.drains.following(edited)
	e.drains.deleted = deleted
	e.written = t
	return e.merge(keys, edited)
}

// merge brings e up to date with its operator's table and its deleted servers. If there are such servers, stale has
// the services in which either has changed. edited has the new keys of port lists.
func (e Effective) merge(stale []ServiceKey, edited map[ServiceKey]ServiceKey) Effective {
	t := e.drains.deleted.merged(e.written, e.merged, stale)
	var keys []ServiceKey
	var changed []ServiceVerdict
	for old, heir := range edited {
		changed = append(changed, ServiceVerdict{heir, e.verdicts.Of(old).within(t.Service(heir))})
	}
	probes := !t.checks.Equal(e.merged.checks)
	for have, want := range Unshared(e.merged, t) {
		probes = probes || changesProbeServices(have, want, e.merged.checks, t.checks)
		k := keyOf(have, want)
		keys = append(keys, k)
		before := e.verdicts.Of(k)
		if after := before.within(want); !after.Equal(before) {
			changed = append(changed, ServiceVerdict{k, after})
		}
	}
	e.verdicts = e.verdicts.With(changed...)
	if t.stay != e.merged.stay {
		for s := range t.Services() {
			if ClientsStay.StayIn(s) {
				keys = append(keys, s.Key)
			}
		}
	}
	if probes {
		before := e.probes
		e.probes = e.written.probeServices(t)
		for k := range before.all() {
			if t.Service(k) == nil { // otherwise it is in keys
				keys = append(keys, k)
			}
		}
		for k := range e.probes.all() {
			if before.service(k) == nil && e.merged.Service(k) == nil {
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
		one.Verdict = one.within(e.merged.Service(one.Key))
		if !one.Equal(e.verdicts.Of(one.Key)) {
			keys, kept = append(keys, one.Key), append(kept, one)
		}
	}
	e.verdicts = e.verdicts.With(kept...)
	return e.update(e.merged, keys)
}

// WithDrains returns e with a new set of drained servers. It keeps the deleted servers of e, and visits all services.
func (e Effective) WithDrains(d Drains) Effective {
	before := e.drains
	d.deleted = before.deleted
	e.drains = d
	var keys []ServiceKey
	for s := range e.merged.Services() {
		if slices.ContainsFunc(s.Destinations, func(one Destination) bool {
			covered := d.Cover(s.Key, one.Addr)
			return before.Cover(s.Key, one.Addr) != covered || covered && before.ended(s.Key, one.Addr) != d.ended(s.Key, one.Addr)
		}) {
			keys = append(keys, s.Key)
		}
	}
	return e.update(e.merged, keys)
}

// update returns e for a merged table, which differs from the previous one at most in
// its settings and in the services with the given keys.
func (e Effective) update(merged Table, keys []ServiceKey) Effective {
	slices.SortFunc(keys, ServiceKey.Compare)
	keys = slices.Compact(keys) // each counts once
	before := e.merged
	e.merged = merged
	changed := make([]touched, 0, len(keys))
	for _, k := range keys {
		have, source := e.table.Service(k), merged.Service(k)
		want := source.effective(e.verdicts.Of(k), e.drains, merged.PersistentClients())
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
		e.table = merged
		return e
	}
	e.table = merged.withServicesOf(e.table.withServices(changed))
	return e
}

// withServicesOf returns a table with the settings of t, and the services and the history of o.
func (t Table) withServicesOf(o Table) Table {
	t.services, t.last, t.counts = o.services, o.last, o.counts
	return t
}

// effective returns s as the kernels must have it. The result is s itself if nothing differs. s may
// be nil.
func (s *Service) effective(v Verdict, drains Drains, clients PersistentClients) *Service {
	if s == nil || len(s.Destinations) == 0 {
		return s
	}
	plain := v.Healthy() && s.Health.SlowStart == 0
	for _, d := range s.Destinations {
		plain = plain && d.Weight > 0 && !d.Backup && !drains.Cover(s.Key, d.Addr)
	}
	if plain {
		return s
	}
	next := *s
	next.Destinations = make([]Destination, 0, len(s.Destinations))
	var leaving bool
	for d, state := range s.ServerStates(v, drains, clients) {
		if state.Phase == PhaseOut {
			continue
		}
		leaving = leaving || state.Phase == PhaseLeaving
		d.Weight = state.Weight
		next.Destinations = append(next.Destinations, d)
	}
	if len(next.Destinations) == 0 {
		next.Destinations = nil
	}
	if own, ok := schedulerBits[s.Scheduler]; ok && leaving {
		next.Flags |= own[0] // otherwise clients whose hash leads to a destination with weight 0 are refused
	}
	if next.Equal(s) {
		return s
	}
	return &next
}
