package reconcile

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/grouped"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// Kernel is the kernel that a Loop writes to. Errors from changes match os.ErrExist if an object to
// add exists, and os.ErrNotExist if an object to edit or delete does not.
type Kernel interface {
	// Table returns all services with their destinations. The result need not be a snapshot, and an
	// implementation may ignore the options.
	Table(ctx context.Context, opts ...kernel.TableOption) (ipvs.Table, error)
	// Apply carries out changes to services and destinations in order and continues after a
	// failure. It returns one error for each change, or nil if all succeeded.
	Apply(ctx context.Context, changes []ipvs.Change) []error
	// Supports reports whether the kernel has a scheduler and a persistence engine, either of which may be empty.
	Supports(ctx context.Context, scheduler, engine string) (bool, error)
	// Timeouts returns the connection timeouts.
	Timeouts(ctx context.Context) (ipvs.Timeouts, error)
	// SetTimeouts sets the timeouts that are not zero.
	SetTimeouts(ctx context.Context, t ipvs.Timeouts) error
	syncd.Kernel
}

// Desired is the state that the kernel of this host must have.
type Desired struct {
	Table     ipvs.Table
	Written   ipvs.Table // ipvs.Effective.Merged, the table before verdicts and drains; needed with groups, internal services and Rules
	Revision  uint64     // of Table
	Role      syncd.Role
	Interface string // for the sync daemons; an empty name is an error while sync is enabled
	Cluster   string // name of the cluster, which determines the default sync id
}

// usesIPVS reports whether the table has services. Without them nothing needs the sync daemons, timeouts
// and sysctls, so their errors do not count, and a kernel without usable IPVS is as desired.
func usesIPVS(t ipvs.Table) bool { return t.Len() > 0 }

// DefaultDriftInterval is the longest time between two scans of the kernel, unless a scan takes
// more than a tenth of that.
const DefaultDriftInterval = 10 * time.Second

// Config configures a Loop.
type Config struct {
	Kernel        Kernel
	Interfaces    syncd.Interfaces // nil = the host's
	Sysctls       Sysctls          // sysctls of Kernel; nil = the Loop does not change sysctls
	Rules         Rules            // for source NAT and port lists; nil = another program makes them
	DataDir       string           // directory of the ownership record; must exist
	Exclusive     bool             // remove foreign services
	DriftInterval time.Duration    // time between scans; 0 = DefaultDriftInterval; each scan is up to a quarter of it early
	Logger        *slog.Logger     // nil = discard
	ServerOrder   ServerOrder      // nil = by address
}

// Loop makes a kernel match the newest Desired. Run is the only writer of the kernel and of the
// ownership record. The other methods are safe for concurrent use.
type Loop struct {
	kernel    Kernel
	sysctls   Sysctls // nil: not changed
	rules     Rules
	order     ServerOrder
	dataDir   string // for the notes of sysctls
	exclusive bool
	interval  time.Duration
	jitter    func(time.Duration) time.Duration // shortens by up to a quarter, so that hosts do not scan in step
	log       *slog.Logger
	wake      notify.Ping

	// The fields up to mu belong to Run.
	ownership   *ownershipRecord
	damaged     []fault.Fault // warning about a damaged ownership record, or none
	syncer      *syncd.Syncer
	schedule    schedule
	applied     appliedState
	anycast     grouped.TCP
	standIns    standIns
	weights     lastWeights
	drifted     int // objects repaired in this round
	restored    Restored
	scanning    *scan          // scan in progress; nil = none
	scanPending bool           // start a scan as soon as none is in progress
	unverified  unverified     // edits that the next scan verifies
	readers     sync.WaitGroup // goroutines that scan

	wantsPrivate bool // see Backup

	mu             sync.Mutex
	desired        *Desired   // newest value; nil before the first Set
	lists          translated // of its table
	version        uint64     // number of calls of Set
	scansRequested uint64     // scans requested by Now
	scansDone      uint64     // requested scans that are done
	status         Status
	private        syncd.Private
	backupAsked    time.Time
	tried          uint64                   // revision of the last table that was applied as far as possible
	refused        []fault.Fault            // errors of that table
	shown          []fault.Fault            // errors in status.Errors, except those of the sync daemons
	carried        uint64                   // while a scan is pending: revision of the table that is applied except for open; else 0
	open           map[ipvs.ServiceKey]bool // services whose state the scan will show
	changed        notify.Change            // of the fields above
}

// New reads the ownership record and returns a Loop. It does not touch the kernel. A damaged record
// is not an error: New renames the file, logs the damage and reports it in Status.Warnings.
func New(c Config) (*Loop, error) {
	if c.Interfaces == nil {
		c.Interfaces = syncd.Host{}
	}
	if c.Rules == nil {
		c.Rules = noRules{}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.DriftInterval == 0 {
		c.DriftInterval = DefaultDriftInterval
	}
	record, warning, err := openRecord(c.DataDir)
	if err != nil {
		return nil, err
	}
	l := &Loop{
		kernel: c.Kernel, sysctls: c.Sysctls, exclusive: c.Exclusive, interval: c.DriftInterval, log: c.Logger,
		jitter: func(d time.Duration) time.Duration { return d - rand.N(d/4+1) },
		wake:   notify.NewPing(), ownership: record, rules: c.Rules, dataDir: c.DataDir, order: c.ServerOrder,
		applied:  appliedState{written: written{}, failing: map[ipvs.ServiceKey]bool{}, unapplied: unapplied{}},
		syncer:   syncd.New(c.Kernel, c.Interfaces, record.starts, record.saveStarts),
		standIns: standIns{services: map[ipvs.ServiceKey]*ipvs.Service{}},
	}
	if warning != nil {
		l.log.Error("the ownership record is damaged", "error", warning)
		l.damaged = []fault.Fault{{Code: fault.Record, Object: "ownership record", Message: warning.Error(), Since: time.Now()}}
		l.status.Warnings = l.damaged
	}
	return l, nil
}

// Set replaces the desired state and returns its number. It does not block; the newest value wins.
// Before the first Set the Loop changes nothing. Once Status.Seen reaches the number, the Loop has
// applied the role of d, or of a newer value, as far as possible.
func (l *Loop) Set(d Desired) uint64 {
	l.mu.Lock()
	defer l.wake.Send()
	defer l.mu.Unlock()
	d.Table = l.lists.of(d.Table)
	l.desired = &d
	l.version++
	return l.version
}

// Now scans and repairs the whole kernel and waits until that is done. The error lists what could
// not be repaired.
func (l *Loop) Now(ctx context.Context) error {
	l.mu.Lock()
	if l.desired == nil {
		l.mu.Unlock()
		return errors.New("the desired state is unknown: this node has not caught up with a leader since it started")
	}
	l.scansRequested++
	ticket := l.scansRequested
	l.mu.Unlock()
	l.wake.Send()
	return l.wait(ctx, "wait for the kernel to be reconciled", func() (bool, error) {
		s := l.status
		return l.scansDone >= ticket, fault.Join(slices.Concat(s.Errors, s.StandIns), MaxListed, s.ErrorCount+len(s.StandIns))
	})
}

// Run reconciles until ctx is done and then returns nil. It leaves the kernel unchanged. Run may be
// called once.
func (l *Loop) Run(ctx context.Context) error {
	defer l.ownership.close()
	defer l.rules.Close()
	defer l.readers.Wait()
	defer l.cancelScan()
	for {
		var found *scan
		timer := time.NewTimer(time.Until(l.schedule.nextRound()))
		select {
		case <-ctx.Done():
		case <-l.scanDone():
			found, l.scanning = l.scanning, nil
		case <-l.wake:
		case <-timer.C:
		case <-l.rules.Due():
			if !l.checkRules() {
				timer.Stop()
				continue
			}
		}
		timer.Stop()
		if ctx.Err() != nil {
			return nil
		}
		l.mu.Lock()
		desired, number, ticket, asked := l.desired, l.version, l.scansRequested, l.scansRequested > l.scansDone
		l.mu.Unlock()
		if desired == nil {
			continue
		}
		l.planPrivate()
		outcome := l.round(ctx, *desired, found, asked, ticket)
		if ctx.Err() != nil {
			return nil // the round was interrupted and its outcome is incomplete
		}
		if l.publish(desired.Revision, number, outcome) && l.scanning == nil {
			l.wake.Send()
		}
	}
}
