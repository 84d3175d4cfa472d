package vip

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// Config configures a Keeper.
type Config struct {
	Fence    bool                 // drop packets to VIPs unless this host is the owner
	Kind     FenceKind            // of that fence; empty = NFT
	Allow    []netip.Prefix       // networks that VIPs and further next hops may be in; empty = the subnets of each VIP's interface
	DataDir  string               // directory of the ownership record; must exist
	Now      func() time.Duration // clock of the deadlines; nil = boottime.Now
	Logger   *slog.Logger         // nil = discard
	Announce Announce
	Prompter *Prompter        // nil = none
	ARP      *arplimit.Budget // for announcements and probes; nil = no limit
}

// Keeper makes this host answer for the VIPs of each slot until that slot's deadline.
// The methods without a slot concern slot.Default. Run is the only writer of the fence,
// of the VIPs on this host and of their announcements. The other methods are safe for concurrent
// use. Only Relay and Receive block, until Run has carried them out, and Set if the lease shrinks.
type Keeper struct {
	allow     []netip.Prefix
	now       func() time.Duration
	log       *slog.Logger
	timing    Announce
	prompter  *Prompter
	arp       *arplimit.Budget
	census    census
	wake      notify.Ping
	orders    chan order // calls that Run makes
	recorder  *recorder
	gateways  *gateways
	conflicts conflicts
	warnings  []fault.Fault
	open      func(neighbor.OnAnnouncement) (backend, error) // called by Run, in its network namespace

	// The fields up to mu belong to Run.
	backend
	ownerState
	guard          guard // of the fence
	relay          relay // to the next owner
	routing        routing
	released       [slot.Count]time.Duration // end of the last lease that was released early; 0 = none
	confirmed      uint64                    // request.version that Status.Mark may stand for
	inheritedEnd   time.Duration             // the permits and addresses of the previous process have ended by then
	plan           plan                      // result of the last scan
	host           host.Snapshot             // as of the last scan
	ports          map[string]int            // by the name of an interface with IPv4 VIPs, the index of its budget
	routed         map[int]bool              // routedLinks of host
	hostCurrent    bool                      // the Keeper has not added or removed an address since that scan
	failures       failures                  // faults of the host, not of single addresses
	logged         []fault.Fault             // the faults in the log whose end has not been logged yet
	scannedVersion uint64                    // request.version at the last scan
	nextScan       time.Duration             // when the next scan is due
	lastScan       time.Duration             // when the last scan began
	planned        time.Duration             // when the scan began that plan is from
	repaired       uint64
	lastRepaired   netip.Addr
	reclaimed      Address // see noteReclaimed
	reclaimedUntil time.Duration
	foreignCount   uint64
	lastForeign    Foreign

	mu          sync.Mutex
	request     request
	hostChanged bool                        // interfaces or addresses may have changed since the last scan
	foreign     map[netip.Addr]rivalry      // since the last round; only for addresses in announced
	announced   map[netip.Addr]announcement // VIPs that this host announces; replaced, never modified
	quiet       [slot.Count]quietSpell
	rest        rest
	status      Status
	opened      opened        // as of status
	changed     notify.Change // of status
	resigned    notify.Change // MayServe of a slot became false
}

// New reads the ownership record and returns a Keeper. It changes nothing on the host. A damaged
// record is not an error: New renames the file, logs the damage and reports it in Status.Warnings.
func New(c Config) (*Keeper, error) {
	if c.Now == nil {
		c.Now = boottime.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	kind := cmp.Or(c.Kind, NFT)
	if !c.Fence {
		kind = noFence
	} else if !slices.Contains([]FenceKind{NFT, BPF, Auto}, kind) {
		return nil, fmt.Errorf("unknown kind of fence %q", kind)
	}
	recorded, warning, err := readRecord(c.DataDir)
	if err != nil {
		return nil, err
	}
	save := func(recorded map[Address]bool) error { return writeRecord(c.DataDir, recorded) }
	k := &Keeper{
		allow: c.Allow, now: c.Now, log: c.Logger, timing: c.Announce.withDefaults(), arp: c.ARP,
		wake: notify.NewPing(), orders: make(chan order), recorder: newRecorder(recorded, save, c.Logger), gateways: newGateways(c.Logger),
		failures: failures{},
		foreign:  map[netip.Addr]rivalry{}, status: Status{Fence: FenceUnknown},
	}
	k.open = func(h neighbor.OnAnnouncement) (backend, error) { return openBackend(kind, c.Logger, k.scanSoon, h) }
	k.guard = guard{
		enabled: c.Fence, now: c.Now, deadline: &deadline{now: c.Now, wall: time.Now}, log: c.Logger, failures: k.failures,
		onDistrust: func() { k.nextScan = k.now() }, onBuild: k.restorePermits,
		unknown: allSlots, covered: fence.Slots{},
	}
	k.heldFor, k.inheritedEnd = map[netip.Addr]slot.ID{}, c.Now()+leftoverTime
	k.schedule.portOf = k.portOf
	k.prompter = cmp.Or(c.Prompter, &Prompter{})
	k.prompter.wake.Store(&k.wake)
	k.relay = relay{now: c.Now, log: c.Logger}
	k.recorder.changed, k.gateways.changed = k.scanSoon, k.scanSoon
	k.conflicts.wake, k.conflicts.changed = notify.NewPing(), k.scanSoon
	if warning != nil {
		c.Logger.Error("the ownership record of VIPs is damaged", "error", warning)
		k.warnings = []fault.Fault{{Code: fault.Record, Object: "ownership record of VIPs", Message: warning.Error(), Since: time.Now()}}
		k.status.Warnings = k.warnings
	}
	return k, nil
}

// scanSoon requests a scan of the host.
func (k *Keeper) scanSoon() {
	k.mu.Lock()
	requested := k.hostChanged
	k.hostChanged = true
	k.mu.Unlock()
	if !requested { // hundreds of changed addresses need one ping
		k.wake.Send()
	}
}

// scanRequested reports whether the host may have changed since the last scan.
func (k *Keeper) scanRequested() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.hostChanged
}

// heardAnnouncement notes an announcement by another host for a VIP that this host owns.
func (k *Keeper) heardAnnouncement(index int, a netip.Addr, mac net.HardwareAddr) {
	k.mu.Lock()
	l, ours := k.announced[a]
	foreign := ours && l.Index == index && !slices.Equal(l.MAC, mac)
	if foreign {
		k.foreign[a] = rivalry{slices.Clone(mac), k.foreign[a].count + 1}
	}
	k.mu.Unlock()
	if foreign {
		k.wake.Send()
	}
}

// Run maintains the VIPs until ctx is done. Then it shuts the fence, removes the VIPs from the host
// and returns nil. The fence stays shut. Run may be called once.
func (k *Keeper) Run(ctx context.Context) error {
	b, err := k.open(k.heardAnnouncement)
	if err != nil {
		return fmt.Errorf("open the kernel interfaces for the VIPs: %w", err)
	}
	k.backend = b
	k.guard.fence, k.gateways.routes, k.relay.kernel = b.fence, b.routes, b.relays
	ctx, cancel := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	watchers.Go(func() { b.watchLinks(ctx, k.scanSoon) })
	watchers.Go(func() { b.watchRoutes(ctx, k.gateways.wake.Send) })
	watchers.Go(func() { k.gateways.run(ctx) })
	watchers.Go(func() { k.conflicts.run(ctx, b.foreignRoutes) })
	recording := make(chan struct{})
	go func() { defer close(recording); k.recorder.run(ctx) }()
	defer func() {
		cancel()
		watchers.Wait()
		k.announcer.Close()
		select {
		case <-recording:
		case <-time.After(recordRetry): // the recorder does not return while the disk is hung
		}
		b.close()
	}()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for first := true; ; first = false {
		k.round()
		if first { // after the fence was built
			k.relay.adopt()
		}
		now, chore := k.now(), k.nextChore()
		next := max(min(chore, k.nextPermitTask())-now, time.Millisecond)
		// The alarm is later than a timer in a busy process. That matters if this process must enforce the lease.
		var alarm <-chan struct{}
		if k.owned&^k.relay.running != 0 && k.guard.catchUp() == k.owned && k.guard.trusted() {
			timer.Stop()
			alarm = b.alarm.fired
			b.alarm.reset(next)
			k.mu.Lock()
			if !k.hostChanged {
				k.rest = rest{alarm: b.alarm, owned: k.owned, relayed: k.relay.running, at: now + next, until: chore, longest: k.expires - lifetimeMargin, glance: b.glance}
			}
			k.mu.Unlock()
		} else {
			timer.Reset(next)
		}
		var o order
		select {
		case <-ctx.Done():
		case <-k.wake:
		case o = <-k.orders:
		case <-timer.C:
		case <-alarm:
		}
		k.mu.Lock()
		k.rest = rest{}
		k.mu.Unlock()
		if o.do != nil {
			select {
			case <-k.wake: // the order may depend on an earlier call, as Receive does on Prepare
				k.round()
			default:
			}
			o.run()
		}
		if ctx.Err() != nil {
			k.shutdown()
			return nil
		}
	}
}
