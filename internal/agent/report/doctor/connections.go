package doctor

import (
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// connections names the directors that cannot read their connection table with the BPF program. A standby depends on the
// readers of the others too.
func (e *exam) connections() (l findings) {
	for _, n := range e.status.Nodes {
		if c := n.Connections; c != nil && c.ReaderProblem != "" {
			l.add(fault.Reader, n.Name, "%s", c.ReaderProblem)
		}
	}
	return l
}
