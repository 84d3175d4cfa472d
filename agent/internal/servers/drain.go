package servers

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/reply"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// drainPoll is the time between checks of whether the kernel has applied a drain.
const drainPoll = 50 * time.Millisecond

// Drains implements api.Agent.
func (i Inspector) Drains(context.Context) ([]api.DrainedServer, error) {
	state := i.replica.State()
	var drains []api.DrainedServer
	for _, d := range state.Effective().Drains().List() {
		drains = append(drains, api.DrainedServer{Drain: d, Services: state.Table().Covered(d.Target())})
	}
	return drains, nil
}

// DrainServer implements api.Agent.
func (i Inspector) DrainServer(ctx context.Context, d ipvs.Drain) (api.DrainResult, error) {
	return i.DrainServerIn(ctx, d, []ipvs.ServiceKey{d.Service})
}

// DrainServerIn implements api.BatchDrainer.
func (i Inspector) DrainServerIn(ctx context.Context, d ipvs.Drain, services []ipvs.ServiceKey) (api.DrainResult, error) {
	d.Since = time.Now().UTC().Truncate(time.Second)
	plan, err := i.replica.Plan(ctx, api.Proposal{Drain: &d})
	if err != nil {
		return api.DrainResult{}, err
	}
	var request fsm.DrainServers
	var targets []ipvs.Target
	for _, service := range services {
		one := d
		one.Service = service
		request.Add, targets = append(request.Add, one), append(targets, one.Target())
	}
	result, err := i.changeDrains(ctx, d.By, targets, request)
	if err == nil {
		result.Warnings, result.Pending = plan.Warnings, i.awaitDrainApplied(ctx, d.Target())
	}
	return result, err
}

// UndrainServer implements api.Agent.
func (i Inspector) UndrainServer(ctx context.Context, t ipvs.Target) (api.DrainResult, error) {
	return i.UndrainServers(ctx, []ipvs.Target{t})
}

// UndrainServers implements api.BatchDrainer.
func (i Inspector) UndrainServers(ctx context.Context, targets []ipvs.Target) (api.DrainResult, error) {
	return i.changeDrains(ctx, "", targets, fsm.DrainServers{Remove: targets})
}

// changeDrains commits a request for targets, which differ only in their service.
func (i Inspector) changeDrains(ctx context.Context, by string, targets []ipvs.Target, request fsm.DrainServers) (api.DrainResult, error) {
	before := i.replica.State().Effective().Drains()
	_, _, err := i.replica.Propose(ctx, fsm.Command{V: fsm.Version, ID: api.NewID(), By: by, Request: request})
	if err != nil {
		return api.DrainResult{}, err
	}
	changed, named := false, map[ipvs.ServiceKey]bool{}
	for _, t := range targets {
		_, drained := before.Find(t)
		changed, named[t.Service] = changed || drained != (len(request.Add) > 0), true
	}
	services := i.replica.State().Table().Covered(ipvs.Target{Address: targets[0].Address, Port: targets[0].Port})
	services = slices.DeleteFunc(services, func(k ipvs.ServiceKey) bool { return !named[k] && !named[ipvs.ServiceKey{}] })
	return api.DrainResult{Changed: changed, Services: services}, nil
}

// awaitDrainApplied waits until the directors send no new connections to t. If ctx ends first, it returns
// the reason. It asks the kernel, because a drain does not change the table's revision.
func (i Inspector) awaitDrainApplied(ctx context.Context, t ipvs.Target) (reason string) {
	ctx, cancel := reply.InTime(ctx)
	defer cancel()
	for {
		c, err := i.Connections(ctx, t)
		switch {
		case err == nil && c.Receiving == 0:
			return ""
		case err == nil:
			reason = fmt.Sprintf("the kernel of %s still sends new connections to %d destinations", c.Node, c.Receiving)
		case ctx.Err() == nil || reason == "":
			reason = err.Error()
		}
		if !notify.Sleep(ctx, drainPoll) {
			return reason
		}
	}
}
