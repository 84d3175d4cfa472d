package replica

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/metrics"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/departure"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/internal/model/natsets"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	catchUpTimeout = 5 * time.Second        // for one attempt to reach the leader's index
	catchUpRetry   = 200 * time.Millisecond // between attempts
)

// Node is the part of *cluster.Node that a Replica uses.
type Node interface {
	peers.Node
	Propose(ctx context.Context, entry []byte) (index uint64, response []byte, err error)
	ReadIndex(ctx context.Context) (uint64, error)
	Divergence() *cluster.Divergence
	Rewound() bool
	Alone() error
	Outdated() (contact time.Time, outdated bool)
	Lags() bool
	DiskTrouble() *cluster.DiskTrouble
	Frozen() *cluster.DiskError
	ReadAhead() error
	Log() (last uint64, read func(index uint64, entry *raft.Log) error)
}

// Tracks gives the tracked checks of all directors.
type Tracks interface {
	KnownTracks() tracked.Cluster // does not block
	AskTracks(ctx context.Context) tracked.Cluster
	// AskStatus returns the reports of the directors. That of a silent one says nothing about a primary.
	AskStatus(ctx context.Context) []api.NodeStatus
}

// Config holds what a Replica needs.
type Config struct {
	Name     string // of this node
	Node     Node
	Machine  *fsm.Machine      // to which Node applies the log
	Changed  *notify.Change    // Machine and Node tell it about their changes
	Recorder *metrics.Recorder // nil records nothing
	Tracks   Tracks            // nil: no director tracks anything
	Events   *events.Log       // nil records nothing
	Logger   *slog.Logger

	GossipPort uint16         // of all members
	API        netip.AddrPort // api.listen of this node

	// PreviousLevel lets tests stand in for a release that adds a level. 0 means feature.PreviousLevel.
	PreviousLevel int
}

// A Replica is this node's copy of the replicated state, with the means to read and change the state of the
// cluster. It answers API requests for the table.
type Replica struct {
	name     string // of this node
	log      *slog.Logger
	recorder *metrics.Recorder // of Write
	events   *events.Log
	machine  *fsm.Machine
	node     Node
	changed  *notify.Change  // the replicated state, or what this node knows of the cluster
	staging  chan struct{}   // size 1: full while a large write is being proposed
	caughtUp atomic.Bool     // with a leader or by ReadAhead, at some time since the start
	whole    context.Context // ends with the first ReadAhead
	setWhole context.CancelFunc
	started  time.Time
	changes  changeHistory
	stored   storedState
	indexes  peers.Shared[uint64] // of the leader
	tracks   Tracks
	delayed  atomic.Pointer[api.Fault]        // UndoUnconfirmed writes it
	overdue  atomic.Pointer[[]ipvs.Countdown] // EndDeadlines writes it
	awaited  atomic.Pointer[[]silence]        // EndWaits writes it

	gossipPort uint16
	api        netip.AddrPort
	tallying   sync.Mutex
	tally      natsets.Tally // of the table that checkRules saw last
	servers    impact.Index
	arrivals   departure.Watch

	previousLevel int
}

// New returns a Replica.
func New(c Config) *Replica {
	whole, setWhole := context.WithCancel(context.Background())
	return &Replica{
		name: c.Name, log: c.Logger, recorder: c.Recorder, machine: c.Machine, node: c.Node, changed: c.Changed, tracks: c.Tracks,
		staging: make(chan struct{}, 1), started: time.Now().Truncate(time.Millisecond), whole: whole, setWhole: setWhole,
		gossipPort: c.GossipPort, api: c.API, events: c.Events,
		previousLevel: cmp.Or(c.PreviousLevel, feature.PreviousLevel),
	}
}

// State returns this node's copy of the state, which may be stale. A restarted node that has only an early
// snapshot, with drains and tokens of long ago, returns an empty state until it has caught up. On half of a
// pair, it may have changes that will be committed only when the peer returns.
func (r *Replica) State() fsm.State {
	if !r.caughtUp.Load() && r.node.Rewound() {
		return fsm.State{}
	}
	return r.machine.Newest()
}

// Tracks returns the tracked checks of all directors. The caller must not modify them.
func (r *Replica) Tracks() tracked.Cluster {
	if r.tracks == nil {
		return nil
	}
	return r.tracks.KnownTracks()
}

// ReadAhead implements cluster.PairConfig.ReadAhead.
func (r *Replica) ReadAhead(last uint64, read func(index uint64, entry *raft.Log) error) error {
	if err := r.machine.ReadAhead(last, read); err != nil {
		return err
	}
	r.noteCaughtUp()
	r.setWhole()
	return nil
}

// Changed returns a channel that is closed when the state, or what this node knows of the cluster, may have changed.
// To miss no change, call Changed first.
func (r *Replica) Changed() <-chan struct{} { return r.changed.Next() }

// CatchUp waits until State has every change that was acknowledged before this node started. A leader can tell, and
// so can the log of half of a pair, unless Node.Outdated. It returns false if ctx ends first.
func (r *Replica) CatchUp(ctx context.Context) bool {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.whole, cancel)()
	return r.followLeader(waiting) || ctx.Err() == nil
}

// followLeader waits until this node has heard from a leader and has applied all entries that
// were committed by then. It returns false if ctx ends first.
func (r *Replica) followLeader(ctx context.Context) bool {
	for r.tryCatchUp(ctx) != nil {
		if !notify.Sleep(ctx, catchUpRetry) {
			return false
		}
	}
	return true
}

func (r *Replica) tryCatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	return r.awaitCommitted(ctx)
}

// readIndex shares its answer with other readers. Without a leader they would only wait for each other's errors.
func (r *Replica) readIndex(ctx context.Context) (uint64, error) {
	if r.node.State().Leader == "" {
		return r.node.ReadIndex(ctx)
	}
	return r.indexes.Ask(ctx, "", func() (uint64, error) { return r.node.ReadIndex(ctx) })
}

// awaitCommitted waits until the state has every write that was committed before the call.
func (r *Replica) awaitCommitted(ctx context.Context) error {
	index, err := r.readIndex(ctx)
	if err == nil {
		err = r.awaitIndex(ctx, index)
	}
	if err == nil {
		r.noteCaughtUp()
	}
	return err
}

// awaitIndex waits until the state has reached index. It gives up if this node's disk keeps it from getting there.
func (r *Replica) awaitIndex(ctx context.Context, index uint64) error {
	for {
		limited, cancel := context.WithTimeout(ctx, catchUpRetry)
		err := r.machine.Wait(limited, index)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}

		if t := r.node.DiskTrouble(); t != nil && t.Lags {
			disk := cluster.DiskError{Node: r.name, Cause: t.Cause}
			return api.NewProblem(api.NoLeader, disk.Reason()+", so it lacks the newest changes; "+cluster.DiskRemedy(r.name))
		}
	}
}
