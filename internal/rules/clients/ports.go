package clients

import (
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Real clients decide whether there is an outage, and the diagnoses say why. This file has both directions: what the
// measured ports add to the inferred causes, and what they take away.

// measured returns the causes that the connections of d's clients show.
func (f Facts) measured(d Director, serviceWorks bool) (list []Cause) {
	for _, p := range d.Ports {
		c := Cause{Kind: Measured, Node: d.Name, Port: p, Title: p.Key().String() + ": " + p.Cause}
		switch p.State {
		case api.ClientsNotServed:
			c.Reach = f.reachOfPorts(d, p.State, serviceWorks)
			c.Outage = true
			c.Text = "new connections to " + p.Key().String() + " fail"
		case api.ClientsPartly:
			c.Text = "some new connections to " + p.Key().String() + " fail"
		case api.PortNoReplies:
			c.Reach = f.reachOfPorts(d, p.State, serviceWorks)
			c.Unsure = true
			c.Text = "requests to " + p.Key().String() + " get no reply"
		default:
			continue
		}
		list = append(list, c)
	}
	return list
}

// reachOfPorts returns the reach of the ports in that state. A service or a program without clients may still work.
func (f Facts) reachOfPorts(d Director, state string, serviceWorks bool) Reach {
	failing := map[ipvs.ServiceKey]bool{}
	for _, p := range d.Ports {
		if p.State == state || p.State == api.ClientsNotServed {
			failing[p.Service] = true
		}
	}

	left, programFails := f.Services.Total-len(failing), failing[ipvs.ServiceKey{}]
	if programFails {
		// That entry may stand for the services of all marks.
		left += 1 - f.Services.Marks
	}
	if d.ServesPort || serviceWorks && left > 0 || d.Listens && !programFails {
		return WholeVIP
	}
	return Everyone
}

// overrule takes from the causes what the replies to d's clients have disproved.
func (d Director) overrule(causes []Cause) (list []Cause) {
	for _, c := range causes {
		switch {
		case !c.IsGuess():
		case c.Kind == Program && d.ProgramReplies:
			continue
		case !d.Replies || c.Reach != Everyone:
		case c.Kind == Program:
			c.Reach = WholeVIP
		case c.Kind == CutOff:
			// Those behind the gateway may be lost.
			c.Reach = SomeClients
			c.Unsure = true
			c.Outage = false
		default:
			continue
		}
		list = append(list, c)
	}
	return list
}

// IsGuess reports whether c is inferred from something else than an attempt to use the program or the servers.
func (c Cause) IsGuess() bool { return c.Kind == Suspicion || c.Kind == CutOff || c.untried }

// PortFault returns the fault of a port that is not served.
func PortFault(p api.Port) fault.Fault {
	f := fault.Fault{Code: fault.PortUnserved, Subject: fault.Subject{Service: p.Key()}, Object: p.Key().String(), Message: p.Cause}
	switch {
	case p.State == api.PortNoReplies:
		f.Code = fault.NoReplies
	case p.State == api.ClientsUnknown:
		f.Code = fault.PortInDoubt
	case p.Drained:
		f.Remedy = "undrain a server, or give one a weight; if the port is retired, run: ipvs-ha forget " + p.Address.String()
	default:
		suspects := "the program and the firewall"
		if p.Service != (ipvs.ServiceKey{}) {
			suspects = "the firewall, the real servers and their way back to the clients"
		}
		f.Remedy = fmt.Sprintf("if no other fault names the cause, check %s; ipvs-ha doctor on that director and ipvs-ha why CLIENT %s may find it. If the port is retired, run: ipvs-ha forget %s",
			suspects, p.Key(), p.Address)
	}
	return f
}

// The faults that can keep clients from a port, the likeliest first.
var (
	ofServicePorts = []fault.Code{
		fault.NoIPVS, fault.Refused, fault.Kernel, fault.KubeProxy, fault.Firewall, fault.VIPPortsClosed, fault.ServiceDNAT,
		fault.NoForwarding, fault.NoMark, fault.NATRules, fault.ConntrackFull, fault.SNATPorts,
		fault.NoHealthyServer, fault.FewHealthyServers, fault.ServerSetup, fault.ServerSilent, fault.ServersFull,
	}
	ofProgramPorts = []fault.Code{fault.Tracked, fault.NotListening, fault.VIPPortsClosed, fault.VIPNoListener, fault.ConntrackFull}
	ofAnyPort      = []fault.Code{fault.VIPLink, fault.VIPIsolated, fault.VIPRouting, fault.VIPUnannounced}
)

// concerns reports whether a port on that node is among the subjects of f.
func concerns(f api.Fault, p api.Port, node string) bool {
	balanced := p.Service != ipvs.ServiceKey{}
	switch {
	case len(f.Nodes) > 0 && !slices.Contains(f.Nodes, node), !f.Concerns(p.Group), f.Group != "" && f.Group != p.Group, f.Spares(p.Key()):
		return false
	case f.Service != ipvs.ServiceKey{}:
		return f.Service == p.Service || !balanced && f.Service.FWMark != 0 && f.Service.Family == p.Key().Family
	case f.Address.IsValid():
		// A closed port without a service is a program's.
		return f.Address == p.Address.Addr() && (!balanced || f.Code != string(fault.VIPPortsClosed))
	}
	// A firewall's fault without a subject only delays the end of connections.
	return f.Severity != api.Note && f.Code != string(fault.Firewall)
}

// Explain returns the index of the fault that says why the clients of a port on that node fail, or -1.
func Explain(p api.Port, node string, faults []api.Fault) int {
	if p.Drained {
		return -1
	}

	balanced := p.Service != ipvs.ServiceKey{}
	codes := slices.Concat(ofServicePorts, ofAnyPort)
	if !balanced {
		codes = slices.Concat(ofProgramPorts, ofAnyPort, ofServicePorts)
	}
	for i, code := range codes {
		onlyMarks := !balanced && i >= len(ofProgramPorts)+len(ofAnyPort)
		explains := func(f api.Fault) bool {
			return f.Code == string(code) && concerns(f, p, node) && (!onlyMarks || f.Service.FWMark != 0)
		}
		if at := slices.IndexFunc(faults, explains); at >= 0 {
			return at
		}
	}
	return -1
}

// Explanation returns the cause of a fault without its nodes and groups.
func Explanation(f api.Fault) string {
	return api.Fault{Object: f.Object, Message: f.Message}.Cause()
}
