package reply

import (
	"cmp"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// Fault returns a fault as status lists it, with the severity and the remedy of its code.
func Fault(code fault.Code, message string) api.Fault {
	rule := code.Rule()
	return api.Fault{Code: string(rule.Group), Severity: api.Severity(rule.Severity), Nodes: []string{}, Message: message, Remedy: rule.Remedy, Unready: rule.Unready}
}

// ClusterPort names the members' cluster port by its number, because most configurations lack its key.
func ClusterPort(state cluster.State) string {
	var ports []string
	for _, m := range state.Members {
		if _, port, err := net.SplitHostPort(m.Address); err == nil && !slices.Contains(ports, "port "+port) {
			ports = append(ports, "port "+port)
		}
	}
	return cmp.Or(strings.Join(ports, " and "), "the cluster port")
}

// HasFault reports whether status lists a fault with the given code.
func HasFault(list []api.Fault, code fault.Code) bool {
	return slices.ContainsFunc(list, func(f api.Fault) bool { return f.Code == string(code) })
}

// Lasting is like Fault for a director's fault, whose severity depends on its age, and on whether the director is
// active.
func Lasting(f fault.Fault, now time.Time, active bool) api.Fault {
	one := Fault(f.Code, f.Message)
	one.Severity, one.Remedy = api.Severity(f.Severity(now, active)), cmp.Or(f.Remedy, one.Remedy)
	one.Address, one.Interface, one.Service = f.Address, f.Interface, f.Service
	one.Ports = f.Ports
	if f.Object != "" {
		one.Object, one.More = shorten.AndMore(f.Object, f.More+1), f.More
	} else if f.Code == fault.Firewall || f.Code == fault.VIPPortsClosed {
		one.More = f.More
	}
	if f.Counts != nil {
		one.Counts = *f.Counts
	}
	return one
}
