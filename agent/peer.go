package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
)

// Requests between agents, over the cluster port: parameters -> result.
const (
	methodApplied     = "applied"     // appliedRequest -> "", or why the kernel lacks the write
	methodStatus      = "status"      // nothing -> api.NodeStatus
	methodEvents      = "events"      // eventsRequest -> []api.Event
	methodReconcile   = "reconcile"   // nothing -> nothing
	methodHealth      = "health"      // api.HealthQuery -> api.HealthReport: the results of the director's checks
	methodReach       = "reach"       // []health.Target -> []bool: does the director reach them now?
	methodServices    = "services"    // api.ServicesQuery -> api.ServicesReport: the services as the director sees them
	methodConnections = "connections" // ipvs.Target -> api.Connections; to the active director
	methodWhy         = "why"         // api.WhyQuery -> api.Why; to the active director
	methodTakeOver    = "take-over"   // connections -> nothing; to the node that gets the lease next
	methodReceive     = "receive"     // []vip.Uplink of the owner of the VIPs -> []vip.Uplink; to the node that gets the lease next

	methodSyncAddresses = "sync-addresses" // nothing -> []netip.Addr: of the director's sync interface
)

// handle serves a request from another agent.
func (a *Agent) handle(ctx context.Context, _, method string, body []byte) ([]byte, error) {
	switch method {
	case methodApplied:
		var request appliedRequest
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, fmt.Errorf("request %s: %w", method, err)
		}
		return a.applied(ctx, request)
	case methodStatus:
		return json.Marshal(a.reporter.nodeStatus())
	case methodEvents:
		return a.journal.answerEvents(body)
	case methodConnections:
		return inspector{a.replica, a.director}.answerConnections(ctx, body)
	case methodServices:
		return inspector{a.replica, a.director}.answerServices(ctx, body)
	case methodWhy:
		return inspector{a.replica, a.director}.answerWhy(ctx, body)
	case methodReconcile:
		if a.director == nil {
			return nil, errors.New("a witness has no kernel to reconcile")
		}
		return nil, a.director.loop.Now(ctx)
	case methodTakeOver:
		if a.director == nil {
			return nil, errors.New("a witness has no connections")
		}
		return nil, a.director.takeOver(ctx, body)
	case methodReceive:
		if a.director == nil {
			return nil, errors.New("a witness takes no VIPs")
		}
		return a.director.receiveRelayed(ctx, body)
	case methodSyncAddresses:
		if a.director == nil {
			return nil, errors.New("a witness has no sync interface")
		}
		return a.director.answerSyncAddresses()
	case methodReach, methodHealth:
		if a.director == nil {
			return nil, errors.New("a witness does not check real servers")
		}
		if method == methodHealth {
			return a.director.checker.answerHealth(ctx, a.replica.name, body)
		}
		return a.director.checker.answerReach(ctx, body)
	}
	return nil, fmt.Errorf("unknown request %q; is the peer a newer version?", method)
}

// applied waits until this host's kernel has applied the requested write. If the kernel
// refuses an object, applied returns the reason as its result, not as an error.
func (a *Agent) applied(ctx context.Context, request appliedRequest) ([]byte, error) {
	if err := a.replica.machine.Wait(ctx, request.Index); err != nil {
		return nil, err
	}
	if a.director == nil {
		return nil, nil
	}
	if err := a.director.loop.WaitApplied(ctx, request.Revision, request.Services...); err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return []byte(err.Error()), nil
	}
	return nil, nil
}
