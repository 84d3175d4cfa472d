package servers

import (
	"context"
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
)

// healthBatch is the number of services in one question, which must fit into a message and not hold up the checks.
const healthBatch = 500

// An Inspector answers API requests about real servers: their health, and their drains.
type Inspector struct {
	node    peers.Node
	replica *replica.Replica
	checker *Checker // nil on a witness
}

// NewInspector returns the Inspector of a node. checker is nil on a witness.
func NewInspector(node peers.Node, r *replica.Replica, checker *Checker) Inspector {
	return Inspector{node: node, replica: r, checker: checker}
}

// Health implements api.Agent. It asks the active director, unless this one judges in its place.
func (i Inspector) Health(ctx context.Context, query api.HealthQuery) (h api.HealthReport, err error) {
	if query.Service != nil && i.replica.State().Table().Service(*query.Service) == nil {
		return h, api.NewProblem(api.NotFound, fmt.Sprintf("no virtual service %s", *query.Service))
	}
	if len(query.Services) > 0 {
		return query.InBatches(healthBatch, func(part api.HealthQuery) (api.HealthReport, error) { return i.askHealth(ctx, part) })
	}
	return i.askHealth(ctx, query)
}

func (i Inspector) askHealth(ctx context.Context, query api.HealthQuery) (h api.HealthReport, err error) {
	if i.checker != nil && i.checker.deputy.judges.Load() {
		return i.checker.Health(ctx, query)
	}
	err = peers.AskActive(ctx, i.node, peers.Health, query, &h)
	return h, err
}

// Probe implements api.Agent. It probes from this node.
func (i Inspector) Probe(ctx context.Context, probe api.Probe) (api.ProbeResult, error) {
	if i.checker == nil {
		return api.ProbeResult{}, api.NewProblem(api.Refused, "a witness does not check real servers; ask a director")
	}
	check, found := i.replica.State().Table().Checks().Find(probe.Check)
	if probe.Definition != nil {
		check, found = *probe.Definition, true
	}
	if !found {
		return api.ProbeResult{}, api.NewProblem(api.NotFound, fmt.Sprintf("the table defines no check %q", probe.Check))
	}
	trace := i.checker.prober.Once(ctx, check, health.TargetOf(check, probe.Service, probe.Address))
	result := api.ProbeResult{
		Node: i.checker.name, Passing: trace.Passing, Share: int(trace.Share), Weight: trace.Weight, Reason: trace.Reason,
		Missing: trace.Missing, TookMS: milliseconds(trace.Took),
	}
	for _, step := range trace.Steps {
		result.Steps = append(result.Steps, api.ProbeStep{AfterMS: milliseconds(step.After), Text: step.Text})
	}
	return result, nil
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
