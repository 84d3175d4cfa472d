package metrics

import (
	"bufio"
	"io"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// A request that names no scopes gets the series of services and destinations up to these numbers.
// Prometheus keeps each series in memory.
const (
	maxServices     = 2000
	maxDestinations = 1000
)

// Identity describes a node. It does not change while the agent runs.
type Identity struct {
	Cluster string // name
	Node    string // name
	Role    string // api.RoleDirector or api.RoleWitness
	Version string // of the agent
}

// An Exporter writes the metrics of one node. It is safe for concurrent use.
type Exporter struct {
	sample   func() Sample
	node     string
	labels   string // of each series
	registry *prometheus.Registry
}

// New returns an Exporter for the series of recorder and for the current state of the node. sample returns this
// state. It is called several times for each request.
func New(id Identity, recorder *Recorder, sample func() Sample) *Exporter {
	e := &Exporter{sample: sample, node: id.Node, registry: prometheus.NewRegistry()}
	e.labels = `cluster="` + escape(id.Cluster) + `",node="` + escape(id.Node) + `"`
	node, recorded := collector{sample, ofNode()}, recorder.ofNode()
	if id.Role == api.RoleDirector {
		node.metrics, recorded = append(node.metrics, ofDirector()...), append(recorded, recorder.ofDirector()...)
	}
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "ipvs_ha_info", Help: "Always 1. The labels give this node's role and its version of ipvs-ha.",
		ConstLabels: prometheus.Labels{"role": id.Role, "version": id.Version},
	})
	info.Set(1)
	prometheus.WrapRegistererWith(prometheus.Labels{"cluster": id.Cluster, "node": id.Node}, e.registry).MustRegister(append(recorded,
		info, node, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)...)
	return e
}

// Write writes the series that q selects.
func (e *Exporter) Write(w io.Writer, q api.MetricsQuery) error {
	out := bufio.NewWriterSize(w, 64<<10)
	if len(q.Scopes) == 0 || slices.Contains(q.Scopes, api.ScopeNode) {
		families, err := e.registry.Gather()
		if err != nil {
			return err
		}
		text := expfmt.NewEncoder(out, expfmt.NewFormat(expfmt.TypeTextPlain))
		for _, f := range families {
			if err := text.Encode(f); err != nil {
				return err
			}
		}
		writeJudgement(out, e.labels, e.node, q.Status)
	}
	s := e.sample()
	if s.Director == nil {
		return out.Flush()
	}
	services, destinations := s.selected(q.Services)
	if slices.Contains(q.Scopes, api.ScopeService) || len(q.Scopes) == 0 && len(services) <= maxServices {
		writeFamilies(out, ofService, s.ofServices(e.labels, services))
	}
	if slices.Contains(q.Scopes, api.ScopeDestination) || len(q.Scopes) == 0 && destinations <= maxDestinations {
		writeFamilies(out, ofDestination, s.ofDestinations(e.labels, services, destinations))
	}
	return out.Flush()
}
