package director

import (
	"context"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/servers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/newvips"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// Servers is what a Director needs to know about the real servers. *servers.Checker implements it.
type Servers interface {
	Ruling() *servers.Ruling
	Effective(state fsm.State) ipvs.Effective
	CutOff() *fault.Fault
	SetAble(able bool)
	StandsAside() map[netip.Addr]string
	Faults(active bool) []fault.Fault
	Changed() <-chan struct{}
}

// Connections is the part of *connsync.Sync that a Director uses.
type Connections interface {
	Follow(active string, daemons syncd.Role) (waits bool)
	Poll() (synced bool)
	Needed(t ipvs.Table) bool
	Compares(t ipvs.Table) bool
	Warm(inTouch bool) (warm bool, waits string)
	Leaving(ctx context.Context)
	Arriving()
	StandBy(standby bool)
	HandOverSlot(ctx context.Context, id slot.ID, next string, limit time.Duration) (complete bool)
	Flush(ctx context.Context, next string) (confirmed bool)
	Report(r role.Role) connsync.Report
}

// Config holds what a Director needs.
type Config struct {
	Settings *notify.Value[configs.Config]
	InMemory bool // the kernel is an in-memory fake, for --dev without ip_vs

	// The Director reads these.
	Node    peers.Node
	Replica *replica.Replica
	Servers Servers
	Tracker *track.Tracker
	Primacy Primacy
	Notices []func() *fault.Fault // of parts whose faults leave the director eligible; a result may be nil
	Attach  func() []fault.Fault  // the faults of vip.attach; may be nil
	// Programs returns the faults of tracked programs that leave the director eligible. It may be nil.
	Programs func() []fault.Fault
	// Unserved returns the faults that the clients' connections show, and the services with such servers. It may be nil.
	Unserved func() ([]fault.Fault, []api.Unserved)
	// Lacks returns what this host lacks of the table's needs: what costs clients, and the rest. It may be nil.
	Lacks func() (faults, notes []fault.Fault)
	// OtherClients reports whether a group may have clients that need no IPVS. It may be nil.
	OtherClients func(group string) bool
	// OnVIP returns a function that reports whether a foreign service gets packets for a VIP. It may be nil.
	OnVIP func() func(ipvs.ServiceKey) bool

	// The Director drives these.
	Role          *role.Current
	Loop          *reconcile.Loop
	Path          ingress.Path
	NewVIPs       *newvips.Gate // nil = no VIP waits
	Announcer     Announcer     // nil = this host announces no groups
	Connections   Connections
	Events        *events.Log
	Record        func(slot.ID, cluster.Tenure) // see cluster.Holder
	GroupsChanged func()                        // called when LeasedGroups or Fitness may have a new result; must not block
}

// A Director is the part of an agent that balances traffic: it makes this host's kernel and VIPs
// follow the replicated table and the role of this node. A witness has none.
type Director struct {
	cfg           configs.Config                // as at the start
	settings      *notify.Value[configs.Config] // for what a reload changes
	inMemory      bool
	node          peers.Node
	replica       *replica.Replica
	servers       Servers
	tracker       *track.Tracker
	primacy       Primacy
	notices       []func() *fault.Fault
	attach        func() []fault.Fault
	programs      func() []fault.Fault
	unserved      func() ([]fault.Fault, []api.Unserved)
	lacks         func() (faults, notes []fault.Fault)
	otherClients  func(group string) bool
	onVIP         func() func(ipvs.ServiceKey) bool
	role          *role.Current // Run writes it
	loop          *reconcile.Loop
	path          ingress.Path
	newVIPs       *newvips.Gate
	announcer     Announcer
	connections   Connections
	events        *events.Log
	groupsChanged func()

	owners  [slot.Count]*owner
	tried   [slot.Count]sharedTrial
	tracks  Tracks
	wake    notify.Change // makes Run look again
	started time.Duration // when the agent started, as time since boot

	isolated atomic.Pointer[isolationFaults]  // Run writes it; see noteIsolation
	groups   atomic.Pointer[[]publishedGroup] // Run writes it
	leased   atomic.Pointer[[]cluster.Group]  // without their fitness; Run writes it
	rated    atomic.Pointer[[]cluster.Group]  // a recent result of LeasedGroups
	layout   atomic.Pointer[fault.Layout]     // the last one in use; see eligibility
	drainer  atomic.Pointer[drainer]          // nil: none so far
	leaving  atomic.Bool                      // see LeaveGroups
}

// New returns a Director.
func New(c Config) *Director {
	d := &Director{
		cfg: *c.Settings.Get(), settings: c.Settings, inMemory: c.InMemory, node: c.Node, replica: c.Replica, servers: c.Servers, tracker: c.Tracker, notices: c.Notices, attach: c.Attach,
		role: c.Role, loop: c.Loop, path: c.Path, newVIPs: c.NewVIPs, announcer: c.Announcer, connections: c.Connections, events: c.Events, started: boottime.Now(),
		groupsChanged: c.GroupsChanged, programs: c.Programs, unserved: c.Unserved, otherClients: c.OtherClients, onVIP: c.OnVIP, lacks: c.Lacks, primacy: c.Primacy,
	}
	if d.programs == nil {
		d.programs = func() []fault.Fault { return nil }
	}
	if d.unserved == nil {
		d.unserved = func() ([]fault.Fault, []api.Unserved) { return nil, nil }
	}
	for i := range d.owners {
		id := slot.ID(i)
		d.owners[id] = &owner{
			slot: id, path: c.Path, role: c.Role, length: d.cfg.Cluster.Timings().Lease,
			fitness: func() cluster.Fitness { return d.explainedFitness(new(d.share(d.hostState(d.role.Get()), id))) },
			record:  c.Record, handOver: c.Connections.HandOverSlot, flush: c.Connections.Flush, leased: d.wake.Tell, sources: d.sources,
			leaving: c.Connections.Leaving, arriving: c.Connections.Arriving, balancesUDP: d.balancesUDP,
		}
	}
	return d
}

// Owner returns the part of d that the cluster tells about the leader's lease.
func (d *Director) Owner() cluster.Owner { return d.owners[slot.Default] }

// AwaitBackup waits, for a limited time, until a former active director runs its backup
// daemon, which starts after the VIPs are gone. With a backup daemon, the kernel learns of
// new connections even while no agent runs.
func (d *Director) AwaitBackup() {
	d.wake.Tell() // if no other node takes the role, no other event reports its end
	patience := time.NewTimer(2 * syncd.BackupDelay)
	defer patience.Stop()
	for {
		rounds := d.loop.Changed()
		if daemons := d.loop.Status().Daemons; len(daemons) != 1 || daemons[0].State != ipvs.Master {
			return
		}
		select {
		case <-rounds:
		case <-patience.C:
			return
		}
	}
}
