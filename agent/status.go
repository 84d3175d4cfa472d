package agent

import (
	"context"
	"encoding/json"
	"net/netip"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// statusTimeout is how long a peer may take to report its status. After that, status lists it as unreachable.
const statusTimeout = time.Second

// A reporter answers API requests for the status of the cluster, and judges it.
type reporter struct {
	cfg      configs.Config
	replica  *replica
	director *director // nil on a witness
	watcher  *watcher
	pace     pace
}

// Status implements api.Agent. It asks every member for its status.
func (r *reporter) Status(ctx context.Context) (api.Status, error) {
	state := r.replica.node.State()
	replicated := r.replica.machine.State()
	status := api.Status{
		Cluster:  r.cfg.Cluster.Name,
		Leader:   state.LeaderName,
		Revision: replicated.Revision(),
		Services: replicated.Table().Len(),
		VIPCount: len(replicated.Table().VIPs()),
		Nodes:    make([]api.NodeStatus, len(state.Members)),
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, m := range state.Members {
		wg.Go(func() { status.Nodes[i] = r.memberStatus(ctx, m) })
	}
	wg.Wait()
	if len(state.Members) == 0 { // not a member of any cluster yet
		status.Nodes = []api.NodeStatus{r.nodeStatus()}
	}
	status.Serving, status.Faults = view{node: r.cfg.Node, hold: r.cfg.Cluster.OnQuorumLoss == configs.Hold, state: state, level: replicated.Level(), nodes: status.Nodes}.judge()
	status.Faults = append(status.Faults, drainedServers(replicated.Effective().Drains())...)
	status.Faults = append(status.Faults, unconfirmed(replicated)...)
	for _, f := range status.Faults {
		if len(f.Nodes) == 0 {
			status.Warnings = append(status.Warnings, f.String())
		}
	}
	return status, nil
}

// memberStatus asks m for its status. A node that is waiting to join does not answer yet.
func (r *reporter) memberStatus(ctx context.Context, m cluster.Member) api.NodeStatus {
	if m.Waiting != "" && !m.Local {
		return r.silent(m, "cluster", "is waiting to join: "+m.Waiting)
	}
	answer, err := r.replica.node.Call(ctx, m.ID, methodStatus, nil)
	var status api.NodeStatus
	if err == nil {
		err = json.Unmarshal(answer, &status)
	}
	if err != nil {
		status = r.silent(m, "", err.Error())
	}
	status.Voter = m.Voter
	if !m.Voter && !m.Witness && status.State != api.StateUnreachable {
		status.Eligible, status.Obstacles = false, append(status.Obstacles, "not a voter yet")
	}
	return status
}

// silent returns the status of a member that does not report its own.
func (r *reporter) silent(m cluster.Member, object, message string) api.NodeStatus {
	set := r.replica.machine.State().Director(m.Name)
	obstacles := []string{"cannot be reached"}
	if m.Witness {
		set, obstacles = fsm.Director{}, []string{}
	}
	return api.NodeStatus{
		Name: m.Name, Role: roleName(m.Witness), State: api.StateUnreachable,
		Obstacles: obstacles, Drained: set.Drained, Preference: set.Preference,
		SyncDaemons: []ipvs.Daemon{}, VIPs: []netip.Addr{}, Faults: []api.Fault{}, Errors: []api.ObjectError{{Object: object, Message: message}},
	}
}

// nodeStatus returns the status of this node, excluding details that only the cluster knows.
func (r *reporter) nodeStatus() api.NodeStatus {
	state := r.replica.node.State()
	status := api.NodeStatus{
		Name:            r.cfg.Node,
		Role:            roleName(r.director == nil),
		Raft:            state.Raft,
		API:             remoteAddress(r.cfg),
		State:           api.StateWitness,
		AppliedRevision: r.replica.machine.State().Revision(),
		SyncDaemons:     []ipvs.Daemon{},
		VIPs:            []netip.Addr{},
		Errors:          []api.ObjectError{},
		Obstacles:       []string{},
		Faults:          []api.Fault{},
	}
	if state.Waiting != "" {
		status.Errors = append(status.Errors, api.ObjectError{Object: "cluster", Message: state.Waiting})
	}
	if r.director != nil && r.director.report(&status, state) {
		status.Serving = r.serving()
	}
	r.pace.report(&status, r.cfg.Cluster.Timings())
	return status
}

// serving reports how long this node has been the active director, and why.
func (r *reporter) serving() *api.Serving {
	s := &api.Serving{Node: r.cfg.Node}
	if t := r.watcher.tenure.Load(); t != nil && t.Ended == 0 {
		s.Seconds, s.Cause = int64((boottime.Now()-t.Leased)/time.Second), servingCause(*t)
	}
	return s
}

func roleName(witness bool) string {
	if witness {
		return api.RoleWitness
	}
	return api.RoleDirector
}
