package doctor

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

// A flaw is one thing that is wrong with a real server.
type flaw struct {
	api.Fault
	server, at netip.AddrPort // as in impact.Complaint
	probe      serverprobe.Probe
	excusable  bool // by a client that gets where probe did not
}

// codesOfServers has the codes of flaws. A machine gets the first that applies.
var codesOfServers = []fault.Code{fault.ServerSetup, fault.ServerSilent, fault.ServerAnswers}

// byMachine returns one finding for each machine. Beside a problem, it leaves out the notes, which need no remedy.
func byMachine(machines impact.Machines, flaws []flaw) (l findings) {
	complaints := make([]impact.Complaint, len(flaws))
	for i, f := range flaws {
		complaints[i] = impact.Complaint{Server: f.server, At: f.at, Message: f.Message, Remedy: f.Remedy}
	}

	order := func(i int) int { return slices.Index(codesOfServers, fault.Code(flaws[i].Code)) }
	for _, group := range machines.Group(complaints) {
		slices.SortStableFunc(group, func(i, j int) int {
			return cmp.Or(cmp.Compare(rank(flaws[i].Fault), rank(flaws[j].Fault)), cmp.Compare(order(i), order(j)))
		})
		f := flaws[group[0]].Fault
		group = slices.DeleteFunc(group, func(i int) bool { return flaws[i].Severity != f.Severity })
		f.Object, f.Message, f.Remedy = machines.Sum(complaints, group)
		l = append(l, f)
	}
	return l
}
