package clients

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Report has what status says about single services and ports. The commands that judge one of them start from it, so
// that none calls it healthy while status does not.
type Report struct {
	// Faults has the most serious first.
	Faults []api.Fault
	// services has the service of each measured port, which is zero for a program or a mark.
	services map[ipvs.ServiceKey]ipvs.ServiceKey
}

// ReportOf returns the Report of a status.
func ReportOf(s api.Status) Report {
	r := Report{services: map[ipvs.ServiceKey]ipvs.ServiceKey{}}
	for _, f := range s.Faults {
		hasSubject := f.Service != ipvs.ServiceKey{} || f.Code == string(fault.NotListening) || f.Code == string(fault.VIPPortsClosed)
		if hasSubject && (f.Severity != api.Note || f.Code == string(fault.NoReplies)) {
			r.Faults = append(r.Faults, f)
		}
	}

	for _, n := range s.Nodes {
		if n.Measurement == nil {
			continue
		}
		for _, p := range n.Measurement.Ports {
			r.services[p.Key()] = p.Service
			listed := slices.ContainsFunc(r.Faults, func(f api.Fault) bool { return IsMeasured(f) && f.Service == p.Key() })
			if listed || p.State == api.ClientsServed || p.State == api.ClientsUnknown {
				continue
			}

			// Status only counts the ports after its first few.
			f := PortFault(p)
			r.Faults = append(r.Faults, api.Fault{
				Code: string(f.Code), Severity: api.Severity(f.Code.Rule().Severity), Nodes: []string{n.Name},
				Service: f.Service, Object: f.Object, Message: f.Message, Remedy: f.Remedy,
			})
		}
	}
	return r
}

// IsMeasured reports whether f is the verdict on a port.
func IsMeasured(f api.Fault) bool {
	return f.Code == string(fault.PortUnserved) || f.Code == string(fault.NoReplies)
}

// IsUnchecked reports whether f tells of clients that fail, although no health check may.
func IsUnchecked(f api.Fault) bool {
	return IsMeasured(f) || slices.Contains([]fault.Code{fault.ServerSetup, fault.ServerSilent, fault.ServersFull}, fault.Code(f.Code))
}

// IsOwn reports whether f only sums up what the report on a service or its health says itself.
func IsOwn(f api.Fault) bool {
	return slices.Contains([]fault.Code{fault.NoHealthyServer, fault.FewHealthyServers, fault.ServersDown}, fault.Code(f.Code))
}

// About returns the faults of a service, or of a port that has none.
func (r Report) About(key ipvs.ServiceKey) []api.Fault {
	return slices.DeleteFunc(slices.Clone(r.Faults), func(f api.Fault) bool {
		service, measured := r.services[f.Service]
		switch {
		case f.Service == key:
			return false
		case f.Spares(key):
			return true
		case IsMeasured(f) && measured:
			mayBeMarked := service == ipvs.ServiceKey{} && key.FWMark != 0 && key.Family == f.Service.Family
			return service != key && !mayBeMarked
		}
		return f.Service != ipvs.ServiceKey{} || f.Address != key.Addr
	})
}

// Services returns the first fault of each service of t that has one, for people. It leaves out those that IsOwn knows.
func (r Report) Services(t ipvs.Table) map[ipvs.ServiceKey]string {
	texts := map[ipvs.ServiceKey]string{}
	add := func(key ipvs.ServiceKey, f api.Fault) {
		if texts[key] == "" && t.Service(key) != nil && !IsOwn(f) {
			texts[key] = Line(f)
		}
	}

	unowned := false
	for _, f := range r.Faults {
		add(f.Service, f)
		if service, measured := r.services[f.Service]; measured && IsMeasured(f) {
			add(service, f)
			unowned = unowned || service == ipvs.ServiceKey{}
		}
	}

	// Only a port without a service may be that of a mark.
	if unowned {
		for s := range t.Services() {
			if s.Key.FWMark == 0 {
				continue
			}
			for _, f := range r.About(s.Key) {
				add(s.Key, f)
			}
		}
	}
	return texts
}

// Line returns the cause and the remedy of a fault of a Report.
func Line(f api.Fault) string {
	f.Groups = ipvs.GroupNames{}
	return f.String()
}
