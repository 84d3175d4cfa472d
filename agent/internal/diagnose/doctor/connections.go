package doctor

import (
	"github.com/ipvs-ha/ipvs-ha/api"
)

// connections names the directors that cannot read their connection table with the BPF program. A standby depends on the
// readers of the others too.
func (e *exam) connections() (l findings) {
	for _, n := range e.status.Nodes {
		if c := n.Connections; c != nil && c.ReaderProblem != "" {
			f := l.add("reader", n.Name, "%s", c.ReaderProblem)
			f.Severity, f.Remedy = api.Note, "give the BPF reader what it lacks, if there are many connections or services with marks"
		}
	}
	return l
}
