package status

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/metrics"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Monitor reports on this node to monitoring systems and other machines.
type Monitor struct {
	reporter *Reporter
	exporter *metrics.Exporter
}

// NewMonitor returns the Monitor of the node that r reports on.
func NewMonitor(r *Reporter, recorder *metrics.Recorder, version string) Monitor {
	id := metrics.Identity{Cluster: r.cfg.Cluster.Name, Node: r.cfg.Node, Role: RoleName(r.director == nil), Version: version}
	return Monitor{r, metrics.New(id, recorder, r.sample)}
}

// Metrics implements api.Agent.
func (m Monitor) Metrics(w io.Writer, q api.MetricsQuery) error { return m.exporter.Write(w, q) }

// Active implements api.Agent.
func (m Monitor) Active() bool { return m.reporter.Own().Serving != nil }

// ServesGroup implements api.Agent.
func (m Monitor) ServesGroup(name string) (serves, exists bool) {
	state := m.reporter.replica.State()
	exists = state.Revision() == 0 || slices.ContainsFunc(state.Table().Groups(), func(g ipvs.Group) bool { return g.Name == name })
	return exists && m.reporter.Own().Group(name).State == api.GroupServing, exists
}

// Ready implements api.Agent.
func (m Monitor) Ready() []api.Condition {
	state := m.reporter.node.State()
	conditions := []api.Condition{
		{Name: "member of the cluster", Met: state.Joined && state.Waiting == "", Reason: cmp.Or(state.Waiting, "starting")},
		{Name: "knows a leader", Met: state.Leader != "" || state.Pair.Alone || state.Pair.PeerAlone, Reason: "see ipvs-ha status"},
	}
	if m.reporter.director != nil {
		var own api.NodeStatus
		m.reporter.director.Report(&own, state)
		conditions = append(conditions, api.Condition{Name: "eligible as the active director", Met: own.Fit(), Reason: strings.Join(own.Obstacles, "; ")})
	}
	return conditions
}

// sample returns the state of this node for its metrics.
func (r *Reporter) sample() metrics.Sample {
	state := r.replica.State()
	s := metrics.Sample{Status: r.Own(), Cluster: r.node.State(), Table: state.Table(), Revision: state.Revision()}
	if shown, unconfirmed := r.shown(s.Cluster); unconfirmed {
		s.Revision = shown.Revision()
	}
	for _, m := range s.Cluster.Members {
		if state.Director(m.Name).Drained {
			s.Drained++
		}
	}
	if r.space != nil {
		space := r.space()
		s.DiskFree, s.DiskSize = space.FreeBytes, space.Bytes
	}
	if r.director != nil {
		s.Director = r.director.Sample(state, s.Status.Serving != nil)
	}
	return s
}
