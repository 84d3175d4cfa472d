package status

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/metrics"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/nextstart"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/outbox"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/roleevents"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/why"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/initialvips"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Timeout is how long a peer may take to report its status. After that, status lists it as unreachable.
const Timeout = time.Second

// secondLook is the pause before the members are asked again, if their reports contradict each other.
const secondLook = 200 * time.Millisecond

// Director is the part of *director.Director that a Reporter uses.
type Director interface {
	Report(status *api.NodeStatus, state cluster.State) (serves bool)
	Sample(state fsm.State, serves bool) *metrics.Director
}

// Config holds what a Reporter needs.
type Config struct {
	Settings func() *configs.Config // in effect
	Version  string
	Node     peers.Node
	Replica  *replica.Replica
	Director Director // nil on a witness
	Tenure   *roleevents.Watcher
	Pace     *Pace
	Outbox   *outbox.Faults
	Start    func() []fault.Fault   // of what a start needs, such as the configuration file; may be nil
	Space    func() nextstart.Space // may be nil
	Secrets  []string               // see api.NodeStatus
	Initial  *initialvips.Writer    // may be nil

	Listeners func() []track.Listener // nil on a witness
	// Silence says for how long a member has been silent, also before this agent's start. It may be nil.
	Silence func(name string) time.Duration
}

// A Reporter answers API requests for the status of the cluster, and judges it.
type Reporter struct {
	cfg      configs.Config // at the start
	settings func() *configs.Config
	version  string
	node     peers.Node
	replica  *replica.Replica
	director Director // nil on a witness
	tenure   *roleevents.Watcher
	pace     *Pace
	outbox   *outbox.Faults
	start    func() []fault.Fault
	space    func() nextstart.Space
	secrets  []string
	initial  *initialvips.Writer
	silence  func(name string) time.Duration
	past     past
	worked   sync.Map
	survey   survey
	sockets  why.Sockets
	started  time.Duration // since boot

	formation formation
}

// New returns a Reporter.
func New(c Config) *Reporter {
	return &Reporter{
		cfg: *c.Settings(), settings: c.Settings, version: c.Version, node: c.Node, replica: c.Replica, director: c.Director, tenure: c.Tenure, pace: c.Pace,
		outbox: c.Outbox, start: c.Start, space: c.Space, secrets: c.Secrets, initial: c.Initial, sockets: why.Sockets{Tracked: c.Listeners}, started: boottime.Now(),
		silence: c.Silence,
	}
}

// Status implements api.Agent. It asks every member for its status.
func (r *Reporter) Status(parent context.Context) (api.Status, error) {
	state := r.node.State()
	replicated, onlyStored := r.shown(state)
	status := api.Status{
		Cluster:  r.cfg.Cluster.Name,
		Leader:   state.LeaderName,
		Revision: replicated.Revision(),
		Services: replicated.Table().Len(),
		VIPCount: len(replicated.Table().VIPs()),
		Nodes:    make([]api.NodeStatus, len(state.Members)),

		Unconfirmed: onlyStored,
	}
	ctx, cancel := context.WithTimeout(parent, Timeout)
	defer cancel()
	var wg sync.WaitGroup
	walls := make([]wall, len(state.Members))
	for i, m := range state.Members {
		if m.Local {
			status.AnsweredBy = m.Address
		}
		wg.Go(func() { status.Nodes[i] = r.Member(ctx, m) })
		wg.Go(func() { walls[i].closed = r.closures(ctx, m) })
	}
	wg.Wait()
	r.askOwners(parent, state.Members, status.Nodes, walls)
	if state.Pair.Peer != "" { // one half may have begun to serve alone while the other did not answer
		if now := r.node.State(); slices.EqualFunc(now.Members, state.Members, func(a, b cluster.Member) bool { return a.ID == b.ID }) {
			state, status.Leader = now, now.LeaderName
			if i := slices.IndexFunc(now.Members, func(m cluster.Member) bool { return m.Local }); i >= 0 {
				status.Nodes[i] = r.Member(context.WithoutCancel(ctx), now.Members[i])
			}
		}
	}
	if len(state.Members) == 0 { // not a member of any cluster yet
		status.Nodes = []api.NodeStatus{r.Own()}
	}
	compareFirewalls(status.Nodes, walls, replicated.Table())
	v := r.view(state, replicated, status.Nodes)
	v.forming = r.formation.note(r.node.State(), boottime.Now())
	if v.judgeByID(&status) && notify.Sleep(parent, secondLook) {
		r.askAgain(parent, state, v.nodes)
		now := r.node.State()
		v.state.Pair, v.state.Groups = now.Pair, now.Groups
		v.judgeByID(&status)
	}
	status.VIPs = api.VIPStates(replicated.Table(), status, api.MaxStatusVIPs)
	status.Faults = append(status.Faults, drainedServers(replicated.Effective().Drains())...)
	status.Faults = append(status.Faults, r.past.longDrains(status.Nodes, boottime.Now())...)
	status.Faults = append(status.Faults, unconfirmed(replicated)...)
	status.Faults = append(status.Faults, initialDiffers(status)...)
	status.Faults = append(status.Faults, api.MixedVersions(Members(state))...)
	for _, f := range status.Faults {
		if len(f.Nodes) == 0 {
			status.Warnings = append(status.Warnings, f.String())
		}
	}
	return status, nil
}

// view returns the input of the judgement.
func (r *Reporter) view(state cluster.State, replicated fsm.State, nodes []api.NodeStatus) view {
	compareTracks(nodes)
	settled, _ := r.past.settled(boottime.Now())
	table := outlineOf(replicated.Table(), settled, replicated.Revision(), replicated.Slots().Waiting())
	return view{
		node: r.cfg.Node, hold: r.cfg.Cluster.OnQuorumLoss == configs.Hold, state: state, level: replicated.Level(), nodes: nodes,
		groups: replicated.Table().Anycast(), owned: replicated.Table().Owned(), vips: len(table.addresses), table: table, gossipPort: int(r.cfg.Cluster.GossipPort),
		syncInterface: r.cfg.Sync.Interface != "", services: r.services(replicated), drained: r.past.drains(boottime.Now()),
	}
}

// askAgain replaces the reports of the members that have answered.
func (r *Reporter) askAgain(ctx context.Context, state cluster.State, nodes []api.NodeStatus) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, m := range state.Members {
		if nodes[i].State != api.StateUnreachable {
			wg.Go(func() { nodes[i] = r.Member(ctx, m) })
		}
	}
	wg.Wait()
	compareTracks(nodes)
}

// Member asks m for its status. A node that is waiting to join does not answer yet.
func (r *Reporter) Member(ctx context.Context, m cluster.Member) api.NodeStatus {
	if m.Waiting != "" && !m.Local {
		return r.silent(m, "cluster", "is waiting to join: "+m.Waiting)
	}
	var status api.NodeStatus
	err := reply.ErrNoContact
	if m.Local || !reply.NoContact(r.node.State(), m) {
		status, err = peers.Call[api.NodeStatus](ctx, r.node, m.ID, peers.Status, nil)
	}
	if err != nil {
		status = r.silent(m, "", err.Error())
	}
	restoreOptional(status.Track)
	status.Voter, status.Address = m.Voter, m.Address
	if status.Stage == api.StageStarting && status.AppliedRevision == 0 && !m.Witness { // it has not read its own drain yet
		status.Drained = status.Drained || r.replica.State().Director(m.Name).Drained
	}
	// With enough voters, a director gets a vote when it needs one.
	if voters, _ := (view{state: r.node.State()}).quorum(); voters < cluster.WantedVoters && !m.Voter && !m.Witness && status.State != api.StateUnreachable {
		status.Eligible, status.Obstacles = false, append(status.Obstacles, "not a voter yet")
		for i, g := range status.Groups {
			if g.Share != nil {
				status.Groups[i].Eligible, g.Share.Obstacles = false, append(g.Share.Obstacles, "not a voter yet")
			}
		}
	}
	return status
}

// silent returns the status of a member that does not report its own.
func (r *Reporter) silent(m cluster.Member, object, message string) api.NodeStatus {
	set := r.replica.State().Director(m.Name)
	obstacles := []string{"cannot be reached"}
	if m.Witness {
		set, obstacles = fsm.Director{}, []string{}
	}
	return api.NodeStatus{
		Name: m.Name, Address: m.Address, Version: m.Version, Role: RoleName(m.Witness), State: api.StateUnreachable,
		Obstacles: obstacles, Drained: set.Drained, Preference: set.Preference, AbsentSeconds: int64(r.absence(m) / time.Second),
		SyncDaemons: []ipvs.Daemon{}, VIPs: []netip.Addr{}, Faults: []api.Fault{}, Errors: []api.ObjectError{{Object: object, Message: message}},
	}
}

// absence returns for how long m has not answered, at least.
func (r *Reporter) absence(m cluster.Member) time.Duration {
	switch {
	case m.AbsentSince.IsZero():
		return 0
	case r.silence == nil:
		return time.Since(m.AbsentSince)
	}
	return max(time.Since(m.AbsentSince), r.silence(m.Name))
}

// Own returns the status of this node, excluding details that only the cluster knows.
func (r *Reporter) Own() api.NodeStatus {
	state := r.node.State()
	status := api.NodeStatus{
		Name:            r.cfg.Node,
		Role:            RoleName(r.director == nil),
		Version:         r.version,
		Stage:           stage(boottime.Now() - r.started),
		Secret:          secretOf(r.settings().Cluster),
		Secrets:         r.secrets,
		Raft:            state.Raft,
		API:             remoteAddress(r.cfg),
		State:           api.StateWitness,
		AppliedRevision: r.replica.State().Revision(),
		SyncDaemons:     []ipvs.Daemon{},
		VIPs:            []netip.Addr{},
		Errors:          []api.ObjectError{},
		Obstacles:       []string{},
		Faults:          []api.Fault{},
	}
	_, status.SettledRevision = r.past.settled(boottime.Now())
	if state.Waiting != "" {
		status.Errors = append(status.Errors, api.ObjectError{Object: "cluster", Message: state.Waiting})
	}
	if r.director != nil && r.director.Report(&status, state) {
		status.Serving = r.serving(slot.Default)
	}
	if f := r.replica.Fault(); f != nil {
		status.Faults = append(status.Faults, reply.Lasting(*f, time.Now(), servesAny(status)))
	}
	if f := r.replica.DelayedRollback(); f != nil {
		status.Faults = append(status.Faults, *f)
	}
	if f := r.replica.OverdueDeadlines(); f != nil {
		status.Faults = append(status.Faults, *f)
	}
	own := r.outbox.List()
	if r.start != nil {
		own = append(own, r.start()...)
	}
	if r.initial != nil {
		status.InitialVIPs, own = r.initial.List(), append(own, r.initial.Faults()...)
	}
	if !state.DiskStalled.IsZero() {
		own = append(own, fault.Fault{
			Code: fault.Disk, Since: state.DiskStalled, Message: "the disk of the data directory stalls, so this node stores no change",
			Remedy: "repair the storage; the node stays as it is until the other members can go on without it",
		})
	}
	if f, _ := r.replica.DiskFault(); f != nil {
		own = append(own, *f)
	}
	for _, f := range own {
		status.Faults = append(status.Faults, reply.Lasting(f, time.Now(), servesAny(status)))
	}
	status.Faults = append(status.Faults, pendingFailback(state.Failback, r.replica.State(), time.Now())...)
	status.Faults = append(status.Faults, pausedMove(state.Spared)...)
	if state.MoveWaits != "" {
		status.Faults = append(status.Faults, reply.Fault(fault.MoveWaits, "a planned move waits, because "+state.MoveWaits))
	}
	status.GatewayLost = gatewayLost(state.Isolated, status.Faults)
	reportPair(&status, state, r.cfg.VIP.Attach.On(), &r.worked)
	reportAddress(&status, state, r.cfg.Cluster.Address)
	reportCopies(&status, state)
	reportNamesakes(&status, state)
	reportStretch(&status, state, boottime.Now())
	r.reportGroups(&status, state)
	r.pace.report(&status, r.cfg.Cluster.Timings())
	return status
}

// stage returns the stage of an agent that has run for that long.
func stage(running time.Duration) string {
	switch {
	case running < 10*time.Second:
		return api.StageStarting
	case running < fault.CatchingUp.Rule().AlertAfter.Standby:
		return api.StageWarming
	}
	return api.StageRunning
}

// Members returns the members as the API lists them.
func Members(state cluster.State) []api.Member {
	members := make([]api.Member, 0, len(state.Members))
	for _, m := range state.Members {
		members = append(members, api.Member{
			ID: m.ID, Name: m.Name, Address: m.Address, Role: RoleName(m.Witness),
			Voter: m.Voter, Leader: m.Leader, Reachable: m.Reachable, Waiting: m.Waiting, Version: m.Version, Groups: ownedBy(state, m.ID),
		})
	}
	return members
}

// RoleName returns the role of a member as the API names it.
func RoleName(witness bool) string {
	if witness {
		return api.RoleWitness
	}
	return api.RoleDirector
}

// remoteAddress returns the address at which other machines reach the API of this node, or "".
func remoteAddress(cfg configs.Config) string {
	listen := cfg.API.Listen
	switch {
	case !listen.IsValid():
		return ""
	case listen.Addr().IsUnspecified():
		return netip.AddrPortFrom(cfg.Cluster.Address, listen.Port()).String()
	}
	return listen.String()
}
