package impact

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A holding is a virtual address that a real server has itself, as droute and tunnel require. That server cannot answer
// to the address, but passes its health checks, which come from another.
type holding struct{ server, address netip.Addr }

// holdings returns the first of the services that needs each holding.
func holdings(services iter.Seq[*ipvs.Service]) map[holding]ipvs.ServiceKey {
	all := map[holding]ipvs.ServiceKey{}
	for s := range services {
		for _, d := range s.Destinations {
			if masq(d) {
				continue
			}
			if h := (holding{d.Addr.Addr(), s.Key.Addr}); all[h] == (ipvs.ServiceKey{}) {
				all[h] = s.Key
			}
		}
	}
	return all
}

func (h holding) conflict(needs ipvs.ServiceKey) Conflict {
	return Conflict{
		OddKeys, fmt.Sprintf("%s has %s itself for %s, so it cannot answer to that source, though its health checks pass", h.server, h.address, needs),
		"name another VIP in snat, or use snat for both services and remove the address from the server", true,
	}
}

// sourceUses yields each destination of s with each source address, as the holding that it must not have.
func sourceUses(s *ipvs.Service) iter.Seq2[ipvs.Destination, holding] {
	return func(yield func(ipvs.Destination, holding) bool) {
		for _, source := range s.SourceAddresses() {
			for _, d := range s.Destinations {
				if !yield(d, holding{d.Addr.Addr(), source}) {
					return
				}
			}
		}
	}
}

// heldSources returns a conflict for each server of s that has a source address of s.
func heldSources(t ipvs.Table, s *ipvs.Service) (found []Conflict) {
	if s.SNAT.IsZero() {
		return nil
	}
	all := holdings(t.Services())
	for _, h := range sourceUses(s) {
		if needs, held := all[h]; held {
			found = append(found, h.conflict(needs))
		}
	}
	return found
}

// warnOfHeldSources warns of the heldSources that a change brings in, also through another service, and of servers that
// have needed their new source address until now.
func warnOfHeldSources(w *warnings, old, next ipvs.Table, near vicinity, formers map[ipvs.ServiceKey]*ipvs.Service) {
	if !next.UsesSNAT() || len(near.hosts) == 0 {
		return
	}
	before, after := holdings(near.services(old)), holdings(near.services(next))
	if len(before)+len(after) == 0 {
		return
	}
	for want := range near.services(next) {
		have := old.Service(want.Key)
		if want.SNAT.IsZero() {
			continue
		}
		if have == nil {
			have = formers[want.Key]
		}
		for d, h := range sourceUses(want) {
			needed, was := before[h]
			needs, is := after[h]
			switch {
			case !near.hosts[h.server]:
			case was && slices.Contains(sourcesOf(have), h.address) && hasServer(have, d): // nothing is worse
			case is:
				c := h.conflict(needs)
				w.add(want.Key, api.Warning{Code: c.Code, Message: c.Effect + "; " + c.Remedy})
			case was:
				w.add(want.Key, api.Warning{Code: NewSource, Message: fmt.Sprintf(
					"%s has needed %s itself for %s, and cannot answer to that source while it has it, though its health checks pass; remove the address there", h.server, h.address, needed)})
			}
		}
	}
}

// hasServer reports whether s has the address of d with the same forwarding method.
func hasServer(s *ipvs.Service, d ipvs.Destination) bool {
	own, found := s.Destination(d.Addr)
	return found && own.Forward == d.Forward
}
