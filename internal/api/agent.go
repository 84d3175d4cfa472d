package api

import (
	"context"
	"io"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Agent is a node as the API exposes it. Errors that are not a *Problem are internal errors.
type Agent interface {
	// Table returns the table with all writes that were committed before the call. If stale is
	// set, it returns this node's own copy at once.
	Table(ctx context.Context, stale bool) (TableView, error)
	// Write commits a change to the table and waits for the kernels that w.Wait names.
	Write(ctx context.Context, w Write) (WriteResult, error)
	// Plan returns what a change would do to traffic, and changes nothing.
	Plan(ctx context.Context, p Proposal) (Plan, error)
	// History returns the newest revisions of the table, oldest first.
	History(ctx context.Context) ([]Revision, error)
	// RevisionChange returns the change that produced a revision.
	RevisionChange(ctx context.Context, revision uint64) (TableChange, error)
	// Confirm keeps the change with that revision, which is awaiting confirmation.
	Confirm(ctx context.Context, revision uint64) error
	// LocalNames returns the names that limited callers have taken from others.
	LocalNames() ipvs.LocalNames

	// Backup returns a backup file with all writes that were committed before the call.
	Backup(ctx context.Context) ([]byte, error)
	// PlanRestore returns what a restore would do, and changes nothing.
	PlanRestore(ctx context.Context, r Restore) (RestorePlan, error)
	// Restore commits r as one write. w has its id and conditions, but no change, Only or Confirm.
	Restore(ctx context.Context, w Write, r Restore) (WriteResult, error)

	// Status returns the state of the cluster and of each node.
	Status(ctx context.Context) (Status, error)
	// Events returns the newest events of the nodes.
	Events(ctx context.Context, query EventQuery) (Events, error)
	// Record adds the event of an operation to those of this node. It does not block.
	Record(e Event)
	// ServiceRecord returns the record of service, from which the timeline and the outages are derived.
	ServiceRecord(ctx context.Context) spans.Record
	// Health returns the results of the active director's health checks.
	Health(ctx context.Context, query HealthQuery) (HealthReport, error)
	// Services returns virtual services with their health and traffic on the active director.
	Services(ctx context.Context, query ServicesQuery) (ServicesReport, error)
	// Probe probes a real server once, from this node.
	Probe(ctx context.Context, probe Probe) (ProbeResult, error)
	// Why explains why a client's connections work or fail.
	Why(ctx context.Context, query WhyQuery) (Why, error)
	// Forget drops all that the directors have learnt about an address and TCP port, including their verdict.
	Forget(ctx context.Context, q ForgetRequest) (Forgotten, error)

	// Members returns the members that this node knows, and the nodes waiting to join.
	Members(ctx context.Context) ([]Member, error)
	// RemoveMember removes a member, by name or id, permanently.
	RemoveMember(ctx context.Context, node string) error
	// ReplaceMember replaces a dead member, by name or id, with the waiting node of the same name.
	ReplaceMember(ctx context.Context, node string) error
	// RepairMember replaces the replicated state of node with that of from. Both are names or ids.
	RepairMember(ctx context.Context, node, from string) error
	// Recover makes this half of a pair the only member of a new cluster. dead is the name or id of its peer. With
	// dryRun it only returns the reason why it would refuse.
	Recover(ctx context.Context, dead string, dryRun bool) error
	// Configure changes the settings of a director, by name or id. After a drain, it waits until
	// the director is no longer active.
	Configure(ctx context.Context, node string, s MemberSettings) (MemberConfigured, error)
	// Transfer makes node the leader, by name or id. An empty node selects the best other director.
	Transfer(ctx context.Context, node string) error
	// TransferGroup makes node the owner of group, by name or id. An empty node selects the best other director.
	TransferGroup(ctx context.Context, group, node string) error
	// Reconcile compares the kernel of each reachable director with the table, and repairs it.
	Reconcile(ctx context.Context) error
	// RunHooks runs standby on the directors that do not own a group, waits, and then runs active on its owner.
	RunHooks(ctx context.Context, q HookRequest) ([]HookRun, error)
	// Reload applies the configuration file of this node, as far as that needs no restart. After an error of the kind
	// Refused, nothing has changed. by is the caller's name, for display.
	Reload(ctx context.Context, by string) (Reloaded, error)
	// HoldTurn says that a drain of this director belongs to a turn, whose process lives until release is called. The
	// agent ends the turn when that process has died.
	HoldTurn() (release func(), err error)

	// Drains returns the drained real servers.
	Drains(ctx context.Context) ([]DrainedServer, error)
	// DrainedIn returns the services in which a drain for a scope holds, even if they have lost the server.
	DrainedIn(d ipvs.Drain) []ipvs.ServiceKey
	// DrainServer stops new connections to a real server, in every table. It waits until the active
	// director's kernel sends none.
	DrainServer(ctx context.Context, d ipvs.Drain) (DrainResult, error)
	// DrainServers is DrainServer for all servers of a machine, in one write. A limited caller has room for fewer drains.
	DrainServers(ctx context.Context, d ipvs.Drain, servers machine.Servers, limited bool) (DrainResult, error)
	// KeepsNames reports whether every member can store the name of a drain.
	KeepsNames() bool
	// UndrainServer ends a drain: the server returns to its weight in the table.
	UndrainServer(ctx context.Context, t ipvs.Target) (DrainResult, error)
	// UndrainServers is UndrainServer for several drains of one machine. It ends all or none.
	UndrainServers(ctx context.Context, targets []ipvs.Target) (DrainResult, error)
	// Connections counts the open connections of a real server on the active director.
	Connections(ctx context.Context, t ipvs.Target) (Connections, error)

	// Tokens returns the API tokens sorted by name, including expired ones.
	Tokens(ctx context.Context) ([]Token, error)
	// CreateToken creates a token and returns everything a client needs to use it. The result cannot be retrieved
	// again.
	CreateToken(ctx context.Context, t NewToken) (access.Credential, error)
	// RevokeToken invalidates the named token.
	RevokeToken(ctx context.Context, name string) error
	// FindToken returns the token of c. It returns at once, and also finds tokens that have expired or lost their
	// cluster secret.
	FindToken(c access.Credential) (Token, bool)
	// KnowsTokens reports whether this node has learnt the tokens since it started. Until then no token may be called
	// revoked: the page would forget it.
	KnowsTokens() bool

	// The rest reports on this node to monitoring systems, load balancers and other machines. These methods return at
	// once, without asking other nodes.

	// Metrics writes metrics in Prometheus' text format.
	Metrics(w io.Writer, q MetricsQuery) error
	// Ready returns the conditions under which this node does its part in the cluster.
	Ready() []Condition
	// Active reports whether this node is serving: it is the active director, and no fault stops it. At most one node is.
	Active() bool
	// ServesGroup reports whether this node serves a group other than DefaultGroup. exists is false if its table has no
	// such group.
	ServesGroup(name string) (serves, exists bool)
}

// TableView is the table as one node returns it.
type TableView struct {
	Table    ipvs.Table
	Revision uint64        // the raft index of the last change
	Node     string        // the node that answered
	Stale    bool          // the node's own copy, which may lack the newest writes
	Age      time.Duration // of a stale view: time since the node last heard from a leader; negative: never
	Alone    string        // the half of a pair that serves alone; see OnAlone
}

// Wait specifies which kernels must hold a write before it returns.
type Wait string

// The values of Wait.
const (
	WaitAll    Wait = "all"    // those of all reachable directors; the default
	WaitLeader Wait = "leader" // the leader's
	WaitNone   Wait = "none"   // none: the write returns when it is committed
)

// Write is an atomic change to the table. Changes, Replace or Rollback is set.
type Write struct {
	ID         string         `json:"id"`           // chosen by the client; a repeated write with the same id returns the first result
	By         string         `json:"by,omitempty"` // the author's name, for display
	IfRevision *uint64        `json:"if_revision,omitempty"`
	Changes    []ipvs.Change  `json:"changes,omitempty"`
	Replace    *ipvs.Document `json:"replace,omitempty"`
	Rollback   *uint64        `json:"-"` // the revision in the history whose table is restored
	Wait       Wait           `json:"-"` // query parameter
	Message    string         `json:"-"` // the reason, shown in the history, at most 256 bytes; query parameter
	// Confirm is the time within which the change must be confirmed, at most 24 hours. Otherwise the cluster undoes
	// it. 0: it needs no confirmation.
	Confirm ipvs.Seconds `json:"-"` // query parameter
	Only    ipvs.Scope   `json:"-"` // the part of the table that the write may change; Replace and Rollback keep the rest; query parameter
	// AllowDeletes is the maximum number of services that Replace may take away from clients; see ipvs.Losses. It
	// is 0 or more. nil means 3 services or 20 % of them, whichever is more, and 0 if no service of the new table
	// has a destination. A removed VIP without services counts as one service. With nil, Replace may also take away
	// no service that had clients in the last minute, and no group or such VIP whose whole key it lacks.
	AllowDeletes *int `json:"-"` // query parameter
	Force        bool `json:"-"` // make the change in spite of a Warning that blocks it; query parameter
	Cut          Cut  `json:"-"` // query parameter
	// Granted is all that the caller may change; empty: no limit. The Server sets it.
	Granted ipvs.Scope `json:"-"`
}

// WriteResult is the result of a committed write.
type WriteResult struct {
	Revision   uint64           `json:"revision"`
	Changed    bool             `json:"changed"`              // false: the table already had this content
	Difference *ipvs.Difference `json:"difference,omitempty"` // nil when nothing has changed, and when Repeated is set
	Repeated   bool             `json:"repeated,omitempty"`   // the result is that of an earlier write with this id
	Pending    []PendingNode    `json:"pending"`              // directors whose kernels do not hold the write yet
	Skipped    []string         `json:"skipped,omitempty"`    // directors that are unreachable or cannot write, which the write did not wait for
	VIPs       *VIPChange       `json:"vips,omitempty"`       // nil when the addresses stay the same, and when Repeated is set
	Warnings   []Warning        `json:"warnings,omitempty"`
	Leaving    []LeavingServer  `json:"leaving,omitempty"`  // as in Plan; nil when Repeated is set
	Restored   *Restored        `json:"restored,omitempty"` // only for a restore
}

// PendingNode is a director whose kernel does not hold a write yet.
type PendingNode struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

// The states and roles of a node.
const (
	StateActive      = "active"
	StateStandby     = "standby"
	StateWitness     = "witness"
	StateUnreachable = "unreachable"

	RoleDirector = "director"
	RoleWitness  = "witness"
)

// Status is the state of the whole cluster.
type Status struct {
	Cluster  string       `json:"cluster"`
	Leader   string       `json:"leader"` // empty when there is none
	Revision uint64       `json:"revision"`
	Services int          `json:"services"`          // in the table
	VIPCount int          `json:"vip_count"`         // virtual addresses in the table
	Serving  *Serving     `json:"serving,omitempty"` // nil: no director is serving
	Faults   []Fault      `json:"faults"`            // each cause once, most serious first
	Nodes    []NodeStatus `json:"nodes"`
	Warnings []string     `json:"warnings"` // the faults of the cluster as a whole, as text
	// Groups lists the groups of both kinds, but not the default group. Serving and VIPCount do not cover them.
	Groups []GroupSummary `json:"groups,omitempty"`
	// Default is the group that Groups lacks.
	Default *GroupSummary `json:"default_group,omitempty"`
	// VIPs lists the first MaxStatusVIPs addresses, including those of groups.
	VIPs      []VIPState `json:"vips,omitempty"`
	Judgement *Judgement `json:"judgement,omitempty"`
	// AnsweredBy is the NodeStatus.Address of the agent that was asked; empty: no member yet.
	AnsweredBy string `json:"answered_by,omitempty"`
	// Unconfirmed means that the table comes from the log of the member that was asked, which has no
	// leader. A Revision of 0 is then unknown.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// NodeStatus is the state of one node. State, Serving, Eligible, Obstacles, Primary, Fence and Stretch concern the default
// group; see For.
type NodeStatus struct {
	Name            string            `json:"name"`
	Address         string            `json:"address,omitempty"` // HOST:PORT in the cluster; empty: no member yet
	Role            string            `json:"role"`
	State           string            `json:"state"`
	Eligible        bool              `json:"eligible"`          // can become the active director
	Obstacles       []string          `json:"obstacles"`         // why a director is not eligible
	Primary         string            `json:"primary,omitempty"` // PrimaryYes, PrimaryNo or PrimaryUnknown; empty: it tracks no primary
	Drained         bool              `json:"drained"`           // by the operator
	Preference      int               `json:"preference"`        // 0 to 100; among equally healthy directors, the highest takes over. 0 for a witness
	Raft            string            `json:"raft"`              // leader, follower, candidate, non-voter or stopped
	Voter           bool              `json:"voter"`
	AppliedRevision uint64            `json:"applied_revision"` // of the table in its kernel; for a witness, in its log
	SyncDaemons     []ipvs.Daemon     `json:"sync_daemons"`
	Connections     *ConnectionStatus `json:"connections,omitempty"`
	// SyncPaths lists how the active director's sync records reach each other director, by name. It is here, not
	// in Connections, because programs may compare values of ConnectionStatus.
	SyncPaths       []SyncPath        `json:"sync_paths,omitempty"`
	Groups          []GroupStatus     `json:"groups,omitempty"`       // one for each group of the table
	VIPs            []netip.Addr      `json:"vips"`                   // virtual addresses on the host; the first 1000
	VIPCount        int               `json:"vip_count"`              // number of virtual addresses on the host
	Fence           string            `json:"fence"`                  // shut, open, off or unknown; empty: the node takes no VIPs
	FenceKind       string            `json:"fence_kind,omitempty"`   // bpf, nft or off; empty: no VIPs
	FenceReason     string            `json:"fence_reason,omitempty"` // why that kind
	API             string            `json:"api,omitempty"`          // ADDRESS:PORT where other machines reach its API; empty: nowhere
	Foreign         int               `json:"foreign"`                // number of foreign services in its kernel
	ForeignServices []ipvs.ServiceKey `json:"foreign_services"`
	DriftRepaired   uint64            `json:"drift_repaired"` // objects repaired since the agent started
	Errors          []ObjectError     `json:"errors"`
	Serving         *Serving          `json:"serving,omitempty"` // nil: the node is not serving
	Stretch         *Stretch          `json:"stretch,omitempty"` // nil: this node has no stretched lease
	Pace            *Pace             `json:"pace,omitempty"`    // nil: an unreachable node
	Faults          []Fault           `json:"faults"`            // of this node; their Nodes is empty
	Version         string            `json:"version,omitempty"` // of its agent, when it last answered; empty: unknown
	Track           []Tracked         `json:"track,omitzero"`    // nil: a witness or an unreachable node
	Pair            *PairStatus       `json:"pair,omitempty"`    // nil: not half of a pair, or unreachable
	// SettledRevision is the revision that this node has known for a few seconds, so that all members should have it.
	SettledRevision uint64 `json:"settled_revision,omitempty"`
	// OccupiedVIPs are the first VIPs that the active director has not added, because another program has them on its host.
	OccupiedVIPs []netip.Addr `json:"occupied_vips,omitempty"`
	// GatewayLost means that the director hears nothing on a VIP interface, not even a gateway that used to answer.
	GatewayLost bool `json:"gateway_lost,omitempty"`
	// InitialVIPs is vip.initial of the node's configuration, sorted.
	InitialVIPs []netip.Prefix `json:"initial_vips,omitempty"`
	// Stage is StageStarting, StageWarming or StageRunning; empty: an unreachable node.
	Stage string `json:"stage,omitempty"`
	// Practice means that the agent runs with --dev, and keeps its table in memory. It serves no traffic, and is not meant to.
	Practice bool `json:"practice,omitempty"`
	// Secret is SecretSet, SecretNone or SecretOmitted; empty: an unreachable node, or one of 0.8.0.
	Secret string `json:"secret,omitempty"`
	// Secrets has the fingerprints of the secrets that the agent has loaded, the one in use first; see fsm.SecretOf. Only
	// callers who may operate the whole cluster get them.
	Secrets []string `json:"secrets,omitempty"`
	// AbsentSeconds is how long an unreachable member has not answered, at least. 0: unknown.
	AbsentSeconds int64 `json:"absent_seconds,omitempty"`
	// WaitForStandbyMS is hooks.wait_for_standby of a director.
	WaitForStandbyMS *int64 `json:"wait_for_standby_ms,omitempty"`
	// Unserved has only services whose traffic this director carries.
	Unserved []Unserved `json:"unserved,omitempty"`
	// Signs has an entry for each group that this director serves, unless that would be empty.
	Signs []Signs `json:"signs,omitempty"`
	// Measurement is nil for a witness and an unreachable node.
	Measurement *Measurement `json:"measurement,omitempty"`
}

// The values of NodeStatus.Secret, which say what a node has as cluster.secret_file.
const (
	SecretSet     = "set"
	SecretNone    = "none"
	SecretOmitted = "omitted"
)

// Tracked is an entry of "track" in a director's configuration.
type Tracked struct {
	Kind    string `json:"kind"` // its key, such as process or http
	Name    string `json:"name"` // without arguments and queries
	Primary bool   `json:"primary,omitempty"`
	State   string `json:"state,omitempty"` // TrackedPassing, TrackedFailing or TrackedUnknown
	Cause   string `json:"cause,omitempty"` // why it does not pass

	Groups ipvs.GroupNames `json:"groups,omitzero"` // it counts only for these, of which DefaultGroup may be one; empty: for all

	Optional bool `json:"optional,omitempty"` // directors on which it passes come first, and TrackedFailing is no fault

	// OwnerOnly means that it counts only on the owner of its groups. Elsewhere, and while its program starts, it is TrackedIdle.
	OwnerOnly bool `json:"owner_only,omitempty"`
	// Remedy is set if a command may be failing for lack of rights.
	Remedy string `json:"remedy,omitempty"`

	// Hooked says whether a hook active starts the program of an entry with OwnerOnly. It is nil for other entries.
	Hooked *bool `json:"hooked,omitempty"`
	// SecondCopy means that the program of an entry that is TrackedIdle runs on this standby.
	SecondCopy bool `json:"second_copy,omitempty"`
	// Unready means that this standby could not start the program of an entry that is TrackedIdle. A fault says why.
	Unready bool `json:"unready,omitempty"`
	// NeverPassed means that an entry without Primary or OwnerOnly has been TrackedFailing since the agent began to
	// track it, as a mistyped one would be.
	NeverPassed bool `json:"never_passed,omitempty"`
}

// The states of a tracked object.
const (
	TrackedPassing = "passing"
	TrackedFailing = "failing"
	TrackedIdle    = "idle"
	TrackedUnknown = "unknown" // it has no result yet, or no current one
)

// Pace describes how punctual a node is, in microseconds. Timers and Grants are the worst values of the last ten
// minutes.
type Pace struct {
	Lease  int64 `json:"lease_us"`  // the length of a lease in the node's configuration; 0: no leases
	Tick   int64 `json:"tick_us"`   // of the kernel
	Timers int64 `json:"timers_us"` // how late a timer fired
	Grants int64 `json:"grants_us"` // how long the voters took to renew the node's lease; 0: it had none
	Write  int64 `json:"write_us"`  // how long it takes to write one log entry to disk, on average
}

// Stretch describes a lease that is longer than the configured one, because of overload.
type Stretch struct {
	Lease   int64  `json:"lease_us"` // its length, in microseconds
	Cause   string `json:"cause"`    // one word, such as slow-voters; later versions may add causes
	Seconds int64  `json:"seconds"`  // since it is stretched
}

// ObjectError is an error for one object on a node.
type ObjectError struct {
	Object  string `json:"object,omitempty"`
	Message string `json:"message"`
}

// MemberSettings changes the settings of a director. A nil field leaves its setting unchanged.
type MemberSettings struct {
	Drained    *bool  `json:"drained,omitempty"`    // active only while no other director can be
	Preference *int   `json:"preference,omitempty"` // 0 to 100; 50 by default
	By         string `json:"by,omitempty"`         // the author's name, for display
	// Exclusive refuses the change if another director is drained. All members must support groups.
	Exclusive bool `json:"exclusive,omitempty"`
}

// MemberConfigured is the result of committed settings.
type MemberConfigured struct {
	Changed     bool   `json:"changed"`                // false: the director already had these settings
	StillActive string `json:"still_active,omitempty"` // why no other director has taken over from the drained one; empty: it is not active
	// Unserved names the groups that the drained director has left, but no other serves, and says why.
	Unserved string `json:"unserved,omitempty"`
	// Warning says, after a drain, that stopping all drained directors would lose the majority of the voters.
	Warning string `json:"warning,omitempty"`
}

// Member is a node of the cluster, or a node that is waiting to join.
type Member struct {
	ID        string `json:"id"`
	Name      string `json:"name"`
	Address   string `json:"address"`
	Role      string `json:"role"`
	Voter     bool   `json:"voter"`
	Leader    bool   `json:"leader"`
	Reachable bool   `json:"reachable"`
	Waiting   string `json:"waiting,omitempty"` // why the node is not a member yet; empty for members
	Version   string `json:"version,omitempty"` // of its agent, when it last answered; empty: unknown

	Groups ipvs.GroupNames `json:"groups,omitzero"` // the groups with one owner that it has, as far as the answering node knows
}
