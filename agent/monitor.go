package agent

import (
	"cmp"
	"io"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/metrics"
)

// A monitor reports on this node to monitoring systems and other machines.
type monitor struct {
	reporter *reporter
	exporter *metrics.Exporter
}

func newMonitor(r *reporter, recorder *metrics.Recorder, version string) monitor {
	id := metrics.Identity{Cluster: r.cfg.Cluster.Name, Node: r.cfg.Node, Role: roleName(r.director == nil), Version: version}
	return monitor{r, metrics.New(id, recorder, r.sample)}
}

// Metrics implements api.Monitor.
func (m monitor) Metrics(w io.Writer, q api.MetricsQuery) error { return m.exporter.Write(w, q) }

// Active implements api.Monitor.
func (m monitor) Active() bool { return m.reporter.nodeStatus().Serving != nil }

// Ready implements api.Monitor.
func (m monitor) Ready() []api.Condition {
	state := m.reporter.replica.node.State()
	conditions := []api.Condition{
		{Name: "member of the cluster", Met: state.Joined && state.Waiting == "", Reason: cmp.Or(state.Waiting, "starting")},
		{Name: "knows a leader", Met: state.Leader != "", Reason: "see ipvs-ha status"},
	}
	if m.reporter.director != nil {
		f := m.reporter.director.fitness()
		conditions = append(conditions, api.Condition{Name: "eligible as the active director", Met: f.Class == 0, Reason: strings.Join(f.Reasons, "; ")})
	}
	return conditions
}

// sample returns the state of this node for its metrics.
func (r *reporter) sample() metrics.Sample {
	state := r.replica.machine.State()
	s := metrics.Sample{Status: r.nodeStatus(), Cluster: r.replica.node.State(), Table: state.Table(), Revision: state.Revision()}
	if d := r.director; d != nil {
		s.Director = &metrics.Director{Active: s.Status.Serving != nil, Synced: d.role.get().synced, Effective: d.effective(state), Kernel: d.loop.Status()}
		if d.keeper != nil {
			s.Director.VIPs = d.keeper.Status()
		}
	}
	return s
}

// effective returns the table with the verdicts that this director follows: its own if it is active, otherwise
// those in the log.
func (d *director) effective(state fsm.State) ipvs.Effective {
	e := state.Effective()
	if own := d.checker.verdicts.Load(); own != nil {
		return e.WithVerdicts(e.Verdicts().Difference(*own)...)
	}
	return e
}
