package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// connectionCounter is the part of a kernel that counts the connections of destinations, and reports the size of
// the connection table.
type connectionCounter interface {
	Destinations(ctx context.Context, key ipvs.ServiceKey) ([]ipvs.DestinationEntry, error)
	Info(ctx context.Context) (ipvs.Info, error)
}

// Drains implements api.Agent.
func (i inspector) Drains(context.Context) ([]api.DrainedServer, error) {
	state := i.machine.State()
	var drains []api.DrainedServer
	for _, d := range state.Effective().Drains().List() {
		drains = append(drains, api.DrainedServer{Drain: d, Services: state.Table().Covered(d.Target())})
	}
	return drains, nil
}

// DrainServer implements api.Agent.
func (i inspector) DrainServer(ctx context.Context, d ipvs.Drain) (api.DrainResult, error) {
	d.Since = time.Now().UTC().Truncate(time.Second)
	result, err := i.changeDrains(ctx, d.By, d.Target(), fsm.DrainServers{Add: []ipvs.Drain{d}})
	if err == nil {
		result.Pending = i.awaitDrainApplied(ctx, d.Target())
	}
	return result, err
}

// UndrainServer implements api.Agent.
func (i inspector) UndrainServer(ctx context.Context, t ipvs.Target) (api.DrainResult, error) {
	return i.changeDrains(ctx, "", t, fsm.DrainServers{Remove: []ipvs.Target{t}})
}

func (i inspector) changeDrains(ctx context.Context, by string, t ipvs.Target, request fsm.DrainServers) (api.DrainResult, error) {
	_, before := i.machine.State().Effective().Drains().Find(t)
	_, _, err := i.propose(ctx, fsm.Command{V: fsm.Version, ID: api.NewID(), By: by, Request: request})
	if err != nil {
		return api.DrainResult{}, err
	}
	return api.DrainResult{Changed: before != (len(request.Add) > 0), Services: i.machine.State().Table().Covered(t)}, nil
}

// awaitDrainApplied waits until the active director sends no new connections to t. If ctx ends first, it returns
// the reason. It asks the kernel, because a drain does not change the table's revision.
func (i inspector) awaitDrainApplied(ctx context.Context, t ipvs.Target) (reason string) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-min(answerMargin, time.Until(deadline)/4)))
		defer cancel()
	}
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
		select {
		case <-ctx.Done():
			return reason
		case <-time.After(drainPoll):
		}
	}
}

// Connections implements api.Agent.
func (i inspector) Connections(ctx context.Context, t ipvs.Target) (c api.Connections, err error) {
	err = i.askActive(ctx, methodConnections, t, &c)
	return c, err
}

// answerConnections serves methodConnections.
func (i inspector) answerConnections(ctx context.Context, body []byte) ([]byte, error) {
	var t ipvs.Target
	if err := json.Unmarshal(body, &t); err != nil {
		return nil, fmt.Errorf("request %s: %w", methodConnections, err)
	}
	if !i.active() {
		return nil, errors.New("this node is not active")
	}
	c, err := i.countConnections(ctx, t)
	if err != nil {
		return nil, err
	}
	return json.Marshal(c)
}

// countConnections reads the connections of t from this host's kernel.
func (i inspector) countConnections(ctx context.Context, t ipvs.Target) (api.Connections, error) {
	if i.director == nil || i.director.counter == nil {
		return api.Connections{}, errors.New("this node has no kernel that counts connections")
	}
	c := api.Connections{Node: i.name}
	for _, key := range i.machine.State().Table().Covered(t) {
		entries, err := i.director.counter.Destinations(ctx, key)
		if errors.Is(err, os.ErrNotExist) && !errors.Is(err, kernel.ErrNoModule) { // the kernel has refused the service
			continue
		}
		if err != nil {
			return api.Connections{}, err
		}
		for _, e := range entries {
			if t.Covers(key, e.Addr) {
				c.Open += openConnections(key, e.ActiveConnections, e.InactiveConnections)
				if e.Weight > 0 {
					c.Receiving++
				}
			}
		}
	}
	return c, nil
}

// openConnections returns the number of connections that a client may still use. Inactive TCP and SCTP connections
// are closed, and only wait for late packets. UDP has only inactive ones. Firewall-mark services may have both, so
// all of theirs count.
func openConnections(key ipvs.ServiceKey, active, inactive uint32) uint64 {
	open := uint64(active)
	if key.Protocol != ipvs.TCP && key.Protocol != ipvs.SCTP {
		open += uint64(inactive)
	}
	return open
}

// drainedServers returns one fault per drain reason, ordered by the first server with that reason.
func drainedServers(drains ipvs.Drains) []api.Fault {
	servers, reasons := map[string][]string{}, []string{}
	for _, d := range drains.List() {
		if servers[d.Reason] == nil {
			reasons = append(reasons, d.Reason)
		}
		servers[d.Reason] = append(servers[d.Reason], d.Target().String())
	}
	var list []api.Fault
	for _, reason := range reasons {
		names := servers[reason]
		message := "drained real server"
		if len(names) > 1 {
			message = fmt.Sprintf("%d drained real servers", len(names))
		}
		message += ": " + andMore(strings.Join(names[:min(len(names), maxNamed)], ", "), max(1, len(names)-maxNamed+1))
		if reason != "" {
			message += " (" + reason + ")"
		}
		list = append(list, listed(fault.DrainedServers, message))
	}
	return list
}

// maxNamed is the number of drained servers that one line of status names.
const maxNamed = 5
