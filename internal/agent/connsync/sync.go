package connsync

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync/livesync"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync/natsync"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/newvips"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// ErrNoConnections refuses a request for the connections of a node without a real kernel.
var ErrNoConnections = errors.New("this node has no connections")

// Config holds what a Sync needs.
type Config struct {
	Settings configs.Config
	Node     peers.Node
	Replica  *replica.Replica
	Role     role.Reader
	Kernel   *kernel.Client  // nil = the kernel is a fake, and has no connections
	Loop     *reconcile.Loop // runs the sync daemons
	Tracker  *track.Tracker  // tracks the sync interface
	NewVIPs  *newvips.Gate   // nil = no VIP waits
	Flood    func()          // see natsync.Config; it may be nil with a fake kernel
	Logger   *slog.Logger
}

// A Sync keeps this director's kernel informed of the connections. One goroutine calls Follow and Poll; the other
// methods are safe for concurrent use.
type Sync struct {
	cfg     configs.Config
	node    peers.Node
	replica *replica.Replica
	role    role.Reader
	kernel  *kernel.Client
	loop    *reconcile.Loop
	tracker *track.Tracker
	newVIPs *newvips.Gate
	flood   func()
	log     *slog.Logger
	started time.Duration // when the agent started, as time since boot

	// These are nil if this host's kernel is a fake.
	standby  *conns.Follower // copies the active director's connections
	table    *conns.Table    // the connections of this host's kernel
	renewer  *conns.Renewer
	routes   host.Reader
	sender   *livesync.Sender
	receiver *livesync.Receiver

	translations *natsync.Keeper // of source NAT; a fake kernel leaves its table empty

	mesh     mesh
	costs    costs
	signs    signs
	heirs    heirs
	source   conns.Target // where this director copies connections from; Follow writes it
	progress progress     // whether the kernel knows the connections; Poll writes it

	effective   *notify.Value[ipvs.Table]   // as in the log; Follow writes it
	departures  atomic.Pointer[departures]  // never nil; endLateCopies writes it
	renewing    *notify.Value[situation]    // noteSituation writes it
	unrenewed   atomic.Pointer[fault.Fault] // nil = none; renewTemplates writes it
	marks       atomic.Pointer[markUses]    // nil = none; renewTemplates writes it
	tookOver    atomic.Pointer[takeover]    // nil = none; Prove writes it
	otherMaster atomic.Pointer[otherMaster] // the last sync master of another cluster; nil = none; findMasters writes it
	reception   atomic.Pointer[reception]   // never nil; watchReception writes it
}

// New returns a Sync, which the caller must close.
func New(c Config) *Sync {
	s := &Sync{
		cfg: c.Settings, node: c.Node, replica: c.Replica, role: c.Role, kernel: c.Kernel, loop: c.Loop, tracker: c.Tracker,
		newVIPs: c.NewVIPs, flood: c.Flood, log: c.Logger, started: boottime.Now(), renewing: notify.NewValue(situation{}),
		effective: notify.NewValue(ipvs.Table{}),
	}
	s.mesh.wake = notify.NewPing()
	s.reception.Store(&reception{})
	s.departures.Store(&departures{})
	s.translations = s.newTranslations()
	if s.kernel != nil {
		s.openConnections()
	}
	return s
}

// Start starts the goroutines of s in group. They run until ctx ends; those that a handover needs, until host ends.
func (s *Sync) Start(ctx, host context.Context, group *errgroup.Group) {
	if s.kernel == nil {
		return
	}
	group.Go(func() error { return s.sender.Run(host) })
	group.Go(func() error { return s.translations.Run(host) })
	group.Go(func() error { return s.findMasters(ctx, s.onlyMaster, syncd.ListenForMaster) })
	group.Go(func() error { return s.standby.Run(ctx) })
	group.Go(func() error { return s.mergeConnections(ctx) })
	group.Go(func() error { return s.renewTemplates(ctx) })
	group.Go(func() error { return s.endLateCopies(ctx) })
	group.Go(func() error { return s.guardSync(ctx) })
	group.Go(func() error { return s.watchReception(ctx) })
}

// Serve receives the sync records of the member with the id from; see cluster.Config.Sync.
func (s *Sync) Serve(ctx context.Context, from string, conn net.Conn) {
	if s.receiver != nil {
		s.receiver.Serve(ctx, from, conn)
	}
}

// Close releases what s needs to read the kernel's connections.
func (s *Sync) Close() error {
	if s.table == nil {
		return nil
	}
	s.routes.Close()
	return s.table.Close()
}

// backup returns the backup daemon of this host, or a zero Daemon if none is running.
func (s *Sync) backup() ipvs.Daemon { return s.daemon(ipvs.Backup) }

func (s *Sync) daemon(state ipvs.DaemonState) ipvs.Daemon {
	for _, daemon := range s.loop.Status().Daemons {
		if daemon.State == state {
			return daemon
		}
	}
	return ipvs.Daemon{}
}
