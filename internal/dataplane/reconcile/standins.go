package reconcile

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A kernel refuses a service whose scheduler or persistence engine it lacks, and so all its clients. The Loop therefore
// replaces such a service by a stand-in before each round, whose other steps see only a table that the kernel can have.

// standIns holds a desired table, and what the kernel gets in its place.
type standIns struct {
	given, table ipvs.Table
	services     map[ipvs.ServiceKey]*ipvs.Service
	faults       []fault.Fault // one for each of the operator's services; at most MaxListed
	anycast      bool          // one of these has another scheduler, and an anycast address
}

// withStandIns returns t as the kernel can have it. It asks about the services that have changed. After a scan, it also
// asks about those that the kernel lacks in some way, because a module may have come or gone.
func (l *Loop) withStandIns(ctx context.Context, t ipvs.Table, scanned bool) ipvs.Table {
	in := &l.standIns
	var open []ipvs.ServiceKey
	if scanned {
		open = slices.AppendSeq(slices.Collect(maps.Keys(in.services)), maps.Keys(l.applied.failing))
	}
	for before, after := range ipvs.Unshared(in.given, t) {
		if before != nil && in.services[before.Key] != nil {
			open = append(open, before.Key)
		} else if after != nil && (before == nil || modulesOf(before) != modulesOf(after)) {
			open = append(open, after.Key)
		}
	}

	changed := !t.Same(in.given)
	if len(open) > 0 {
		changed = in.choose(ctx, l.kernel, t, open) || changed
	}
	if changed {
		in.given, in.table = t, t.Rewritten(maps.Values(in.services))
		in.describe()
	}
	return in.table
}

// modules are the parts of a kernel that a service needs. An empty name needs none.
type modules struct{ scheduler, engine string }

func modulesOf(s *ipvs.Service) modules { return modules{s.Scheduler, s.Persistence.Engine} }

// choose decides about the services of t with these keys, and reports whether a stand-in has changed.
func (in *standIns) choose(ctx context.Context, k Kernel, t ipvs.Table, keys []ipvs.ServiceKey) (changed bool) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()

	// The kernel runs modprobe for each question about a module that it lacks.
	answers := map[modules]bool{{}: true}
	mayHave := func(m modules) bool {
		if _, asked := answers[m]; !asked {
			has, unknown := k.Supports(ctx, m.scheduler, m.engine)
			answers[m] = has || unknown != nil
		}
		return answers[m]
	}

	for _, key := range keys {
		before := in.services[key]
		switch next := standInFor(t.Service(key), mayHave); {
		case next == nil:
			delete(in.services, key)
			changed = changed || before != nil
		case before == nil || !before.Equal(next):
			in.services[key] = next
			changed = true
		}
	}
	return changed
}

// standInFor returns nil if s is nil or needs no stand-in, or if the kernel has no scheduler at all.
func standInFor(s *ipvs.Service, mayHave func(modules) bool) *ipvs.Service {
	if s == nil {
		return nil
	}
	hasEngine := mayHave(modules{engine: s.Persistence.Engine})
	if hasEngine && mayHave(modules{scheduler: s.Scheduler}) {
		return nil
	}

	schedulers := schedulersFor(s)
	nearest := slices.IndexFunc(schedulers, func(name string) bool { return mayHave(modules{scheduler: name}) })
	if nearest < 0 {
		return nil
	}

	other := *s
	if nearest > 0 {
		other = withScheduler(other, schedulers[nearest])
	}
	if !hasEngine {
		other.Persistence.Engine = ""
	}
	return &other
}

// describe renews faults and anycast. An internal service has one destination, so its scheduler does not matter.
func (in *standIns) describe() {
	in.faults, in.anycast = nil, false
	for _, key := range slices.SortedFunc(maps.Keys(in.services), ipvs.ServiceKey.Compare) {
		if key.IsInternal() {
			continue
		}

		want, have := modulesOf(in.given.Service(key)), modulesOf(in.services[key])
		written := in.given.WrittenKey(key)
		if want.scheduler != have.scheduler && in.given.AnycastOf(written.Addr) != nil {
			in.anycast = true
		}
		if len(in.faults) < MaxListed {
			in.faults = append(in.faults, standInFault(written, want, have))
		}
	}
}

func standInFault(service ipvs.ServiceKey, want, have modules) fault.Fault {
	var lacks, instead []string
	if want.scheduler != have.scheduler {
		lacks = append(lacks, "ip_vs_"+want.scheduler)
		instead = append(instead, "the scheduler "+have.scheduler)
	}
	if want.engine != have.engine {
		lacks = append(lacks, "ip_vs_pe_"+want.engine)
		instead = append(instead, "persistence by the client's address")
	}

	return fault.Fault{
		Code: fault.NoScheduler, Subject: fault.Subject{Service: service}, Object: service.String(),
		Message: "the kernel has no " + strings.Join(lacks, " and no ") + ", and uses " + strings.Join(instead, " and ") + " instead",
		Remedy:  "run modprobe " + strings.Join(lacks, " && modprobe ") + ", after installing the kernel's extra modules if need be, or change the service",
	}
}
