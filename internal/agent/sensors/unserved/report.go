package unserved

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A troubled service has servers that are broken or full. It is immutable once it is published.
type troubled struct {
	key    ipvs.ServiceKey
	broken map[netip.AddrPort]breakage
	fills  map[netip.AddrPort]fill
}

// A breakage says why a server with that forwarding method answers no client.
type breakage struct {
	serverprobe.Finding
	forward ipvs.Forward
	// since is its start, and examined when it was last confirmed.
	since, examined time.Time
	// port is the lowest one whose connections fail.
	port uint16
}

// sparesPorts reports whether the server may serve other ports of a list. A probe of one port says nothing about those.
func (t troubled) sparesPorts(d ipvs.Destination) bool {
	b := t.broken[d.Addr]
	return t.key.IsList() && (b.Code != fault.ServerSetup || b.OnePort)
}

// publish gives Report the services that have something to report now, at most api.MaxUnserved.
func (w *Watcher) publish() {
	all := map[ipvs.ServiceKey]troubled{}
	of := func(key ipvs.ServiceKey) troubled {
		if _, known := all[key]; !known {
			all[key] = troubled{key, map[netip.AddrPort]breakage{}, map[netip.AddrPort]fill{}}
		}
		return all[key]
	}
	for p, s := range w.suspects {
		if s.reported() {
			of(p.service).broken[p.server] = breakage{s.finding, s.probe.Forward, s.since, s.examined, s.sample.failedPort}
		}
	}
	for p, f := range w.fills {
		if f.counts(f.destination) {
			of(p.service).fills[p.server] = f
		}
	}
	var list []troubled
	effective := sync.OnceValue(w.cfg.Table)
	for _, key := range slices.SortedFunc(maps.Keys(all), ipvs.ServiceKey.Compare) {
		if faults, _ := all[key].report(effective(), time.Now()); len(faults) > 0 && len(list) < api.MaxUnserved {
			list = append(list, all[key])
		}
	}
	w.found.Store(&list)
}

// Report returns the faults, and the services that they concern. It compares the findings with the table and the role of
// this moment, so a drain or a move ends them at once.
func (w *Watcher) Report() (faults []fault.Fault, services []api.Unserved) {
	found := w.found.Load()
	if found == nil || len(*found) == 0 {
		return nil, nil
	}
	effective, measured, now := w.cfg.Table(), w.measured(), time.Now()
	for _, t := range *found {
		own, service := t.report(effective, now)
		disproved := service.All && t.disprovedBy(measured[t.key])
		if len(own) > 0 && !disproved && w.cfg.Carries(effective.Table(), t.key) {
			faults, services = append(faults, own...), append(services, service)
		}
	}
	return faults, services
}

// disprovedBy reports whether t consists of broken servers that the measurement acquits. A client has got through since
// their last examination, or only strangers fail, as in a flood of servers whose firewall drops the probes.
func (t troubled) disprovedBy(measured handshakes.Service) bool {
	onlyStrangers := serves(measured) && len(measured.Lost) == 0
	for _, b := range t.broken {
		if (b.Refused || !onlyStrangers) && !b.examined.Before(measured.Completed) {
			return false
		}
	}
	return len(t.fills) == 0
}

// report returns the faults of the service, which may be none, and what they mean for its clients.
func (t troubled) report(effective ipvs.Effective, now time.Time) (faults []fault.Fault, u api.Unserved) {
	s := effective.Table().Service(t.key)
	if s == nil {
		return nil, u
	}
	var broken, filled []ipvs.Destination
	var brokenSince, fullSince []time.Time
	verdict, others := effective.Verdicts().Of(t.key), 0
	for _, d := range s.Destinations {
		switch b, isBroken := t.broken[d.Addr]; {
		case d.Weight == 0:
		case isBroken && b.forward == d.Forward && passes(d, verdict):
			broken, brokenSince = append(broken, d), append(brokenSince, b.since)
		case t.fills[d.Addr].counts(d):
			filled, fullSince = append(filled, d), append(fullSince, t.fills[d.Addr].since)
		default:
			others++
		}
	}
	u = api.Unserved{Service: t.key, All: others == 0}
	switch {
	case len(broken) > 0:
		faults = t.brokenFaults(s, broken)
		first := t.broken[broken[0].Addr]
		u.Cause = fmt.Sprintf("the clients of server %s get no answer", shorten.AndMore(broken[0].Addr.String(), len(broken)))
		if first.Code == fault.ServerSetup {
			u.Cause += ", because it is not prepared for " + first.forward.String()
		}
		if slices.ContainsFunc(broken, t.sparesPorts) {
			u.All = false
		}
		if len(filled) > 0 && others == 0 {
			faults = append(faults, fullFault(s, filled, "its other servers are"))
		}
	case len(filled) > 0 && others == 0:
		faults = []fault.Fault{fullFault(s, filled, "all its servers are")}
		u.Cause = "all servers are at their connection limit (upper)"
	default:
		return nil, u
	}
	// All clients are unserved only since the last server has failed.
	since := slices.MaxFunc(slices.Concat(brokenSince, fullSince), time.Time.Compare)
	if !u.All {
		since = slices.MinFunc(brokenSince, time.Time.Compare)
	}
	u.AgeMS = now.Sub(since).Milliseconds()
	return faults, u
}

// brokenFaults returns one fault for each cause.
func (t troubled) brokenFaults(s *ipvs.Service, servers []ipvs.Destination) (list []fault.Fault) {
	const most = 3 // causes that name their server differ for each
	for _, d := range servers {
		b, checked := t.broken[d.Addr], len(s.ChecksOf(d).List()) > 0
		f := fault.Fault{
			Code: b.Code, Subject: fault.Subject{Service: s.Key, Server: d.Addr}, Object: "server " + d.Addr.String(), Since: b.since,
			Message: fmt.Sprintf("clients of %s get no answer from it", title(s)), Remedy: cmp.Or(b.Remedy, b.Code.Rule().Remedy),
		}
		if t.sparesPorts(d) && b.port != 0 {
			f.Ports = ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(s.Key.Addr, b.port))
		}
		if checked {
			f.Message += ", although it passes its health checks"
		}
		f.Message += ": " + b.Message
		if b.Code == fault.ServerSilent && !checked {
			f.Remedy += "; with a health check, such a server would get no clients"
		}
		switch i := slices.IndexFunc(list, func(o fault.Fault) bool { return o.Message == f.Message }); {
		case i >= 0:
			list[i].More++
		case len(list) == most:
			list[most-1].More++
		default:
			list = append(list, f)
		}
	}
	return list
}

func fullFault(s *ipvs.Service, servers []ipvs.Destination, which string) fault.Fault {
	d := servers[0]
	return fault.Fault{
		Code: fault.ServersFull, Subject: fault.Subject{Service: s.Key}, Object: title(s),
		Message: fmt.Sprintf("new clients are refused, because %s at their connection limit (%s has upper: %d); closed connections count for two more minutes", which, d.Addr, d.Upper),
		Remedy:  fmt.Sprintf("add servers, or raise the limit of each: ipvs-ha destination set %s %s --upper NUMBER", s.Key, d.Addr),
	}
}

// title returns the key of a service, with its name if it has one.
func title(s *ipvs.Service) string {
	if s.Name == "" {
		return s.Key.String()
	}
	return fmt.Sprintf("%s (%s)", s.Name, s.Key)
}
