package ipvs

import (
	"fmt"
	"hash/fnv"
	"iter"
	"net/netip"
	"slices"
)

// Firewall marks of probe services. A check with ThroughService needs one probe service for each
// destination: a firewall-mark service in the kernels that has only this destination. A probe
// whose socket has the mark (SO_MARK) and connects to the virtual service reaches it by way of that
// destination, as clients' packets do.
const (
	FirstProbeMark = 0x69700000 // 1768947712
	LastProbeMark  = 0x69700fff // 1768951807
)

// IsInternal reports whether directors reserve k for a service of their own: a probe service, that of
// ForwardedMark, or that of NudgeAddress.
func (k ServiceKey) IsInternal() bool {
	return k.FWMark >= FirstProbeMark && k.FWMark <= ForwardedMark || k == nudgeService.Key
}

// probeServices are the probe services of a table. They are never modified.
type probeServices struct {
	marks    map[probePath]uint32
	services map[ServiceKey]*Service
}

// probePath is a destination of a virtual service.
type probePath struct {
	service     ServiceKey
	destination netip.AddrPort
}

// mark returns the mark for a destination, or 0 if it has no probe service. p may be nil.
func (p *probeServices) mark(service ServiceKey, destination netip.AddrPort) uint32 {
	if p == nil {
		return 0
	}
	return p.marks[probePath{service, destination}]
}

// service returns the probe service with key k, or nil. p may be nil.
func (p *probeServices) service(k ServiceKey) *Service {
	if p == nil {
		return nil
	}
	return p.services[k]
}

// all yields the keys of the probe services, in any order. p may be nil.
func (p *probeServices) all() iter.Seq[ServiceKey] {
	return func(yield func(ServiceKey) bool) {
		if p == nil {
			return
		}
		for k := range p.services {
			if !yield(k) {
				return
			}
		}
	}
}

// probeServices returns the probe services that t and the deleted servers in merged need, or nil if they need none. They
// depend on these tables alone. It visits all services if a definition has ThroughService.
//
// A mark depends on its service and destination, so that most marks survive changes to the table: a
// mark that moves to another destination could mislead a probe. Marks that t uses itself are left
// out.
func (t Table) probeServices(merged Table) *probeServices {
	p := t.addProbeServices(nil)
	if merged.Same(t) {
		return p
	}
	// Deleted servers come last, so that the limit never hits a server of the table.
	return merged.addProbeServices(p)
}

// addProbeServices adds the probe services of t that p lacks. p may be nil.
func (t Table) addProbeServices(p *probeServices) *probeServices {
	for s, d := range t.throughService() {
		if p.mark(s.Key, d.Addr) != 0 {
			continue
		}
		if p == nil {
			p = &probeServices{map[probePath]uint32{}, map[ServiceKey]*Service{}}
		}
		if len(p.marks) == MaxProbeServices { // refused by checkProbeServices
			break
		}
		hash := fnv.New32a()
		_, _ = hash.Write(s.Key.sortable(nil))
		_, _ = hash.Write([]byte(d.Addr.String()))
		const marks = LastProbeMark - FirstProbeMark + 1
		for slot := hash.Sum32() % marks; ; slot = (slot + 1) % marks {
			key := ServiceMarked(s.Key.Family, FirstProbeMark+slot)
			if p.services[key] != nil || t.Service(key) != nil {
				continue
			}
			p.marks[probePath{s.Key, d.Addr}] = key.FWMark
			p.services[key] = &Service{
				Key: key, Scheduler: "rr", Flags: OnePacket, // so that UDP probes leave no connections behind
				Destinations: []Destination{{Addr: d.Addr, Forward: d.Forward, Weight: 1, Tunnel: d.Tunnel}},
			}
			break
		}
	}
	return p
}

// throughService yields the destinations that have a check with ThroughService.
func (t Table) throughService() iter.Seq2[*Service, Destination] {
	return func(yield func(*Service, Destination) bool) {
		if !t.checks.throughService() {
			return
		}
		for s := range t.Services() {
			inherited := s.Checks.throughService(t.checks)
			for _, d := range s.Destinations {
				if (d.Checks == "" && inherited || d.Checks.throughService(t.checks)) && !yield(s, d) {
					return
				}
			}
		}
	}
}

// throughService reports whether a definition has ThroughService.
func (c Checks) throughService() bool {
	return slices.ContainsFunc(c, func(one Check) bool { return one.Through == ThroughService })
}

// throughService reports whether one of the checks has ThroughService.
func (n CheckNames) throughService(defined Checks) bool {
	return slices.ContainsFunc(n.List(), func(name string) bool {
		c, _ := defined.Find(name)
		return c.Through == ThroughService
	})
}

// throughService reports whether s or one of its destinations has a check with ThroughService. s
// may be nil.
func (s *Service) throughService(defined Checks) bool {
	return s != nil && (s.Checks.throughService(defined) ||
		slices.ContainsFunc(s.Destinations, func(d Destination) bool { return d.Checks.throughService(defined) }))
}

// changesProbeServices reports whether a change to a service may change the probe services. One
// of the arguments may be nil.
func changesProbeServices(have, want *Service, before, after Checks) bool {
	return have.throughService(before) || want.throughService(after) || keyOf(have, want).IsInternal()
}

// checkProbeServices reports a table that needs too many probe services.
func (t Table) checkProbeServices() error {
	n := 0
	for range t.throughService() {
		n++
	}
	if n > MaxProbeServices {
		return invalidf("%d destinations have a check with through: service, the limit is %d", n, MaxProbeServices)
	}
	return nil
}

// checkThrough reports a check with ThroughService that is not possible for the destination d of s.
func (n CheckNames) checkThrough(defined Checks, s *Service, d Destination) error {
	for _, name := range n.List() {
		c, _ := defined.Find(name)
		switch {
		case c.Through != ThroughService:
		case s.Key.FWMark != 0:
			return fmt.Errorf("check %q has through: service, but a fwmark service has no address to connect to: use through: server", name)
		case s.Key.IsList():
			return fmt.Errorf("check %q has through: service, but a port list has no single port to connect to: use through: server and a port", name)
		case d.Addr.Port() == 0:
			return fmt.Errorf("check %q has through: service, but a service for every port has no port to connect to: use through: server and a port", name)
		case d.Forward == Masq:
			return fmt.Errorf("check %q has through: service, which is for droute and tunnel: with masq, clients' packets reach the server at its own address, as with through: server", name)
		}
	}
	return nil
}
