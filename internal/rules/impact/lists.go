package impact

import (
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// formerLists returns the port lists of old that a change edits, by their new keys. edited is the result of EditedLists.
func formerLists(old ipvs.Table, edited map[ipvs.ServiceKey]ipvs.ServiceKey) map[ipvs.ServiceKey]*ipvs.Service {
	formers := map[ipvs.ServiceKey]*ipvs.Service{}
	for k, heir := range edited {
		formers[heir] = old.Service(k)
	}
	return formers
}

// warnOfLostConnections warns of the ports that pass between a port list and another service. For the kernel that is a
// new service, though the operator may take it for an edit.
func warnOfLostConnections(w *warnings, old, next ipvs.Table, edited map[ipvs.ServiceKey]ipvs.ServiceKey) {
	if !old.UsesPortLists() && !next.UsesPortLists() {
		return
	}
	for have, want := range ipvs.Unshared(old, next) {
		if want != nil || len(have.Destinations) == 0 {
			continue
		}
		if heir := heirOf(have.Key, edited[have.Key], next); heir != nil && (heir.Key.IsList() || have.Key.IsList()) {
			w.add(heir.Key, api.Warning{Code: NewService, Message: "it takes ports from " + have.Key.String() + ", whose connections and persistence on them may be lost"})
		}
	}
}

// heirOf returns a service of t, other than successor, that has the first or the last port of a range of k.
func heirOf(k, successor ipvs.ServiceKey, t ipvs.Table) *ipvs.Service {
	for _, p := range k.Protocols() {
		for _, r := range k.PortRanges() {
			for _, port := range []uint16{r.First, r.Last} {
				if s := t.ServiceFor(p, netip.AddrPortFrom(k.Addr, port)); s != nil && s.Key != successor {
					return s
				}
			}
		}
	}
	return nil
}
