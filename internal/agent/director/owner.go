package director

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// releaseTimeout is how long a planned handover waits for the fence to shut. After that, the
// cluster repeats the release until the lease expires.
const releaseTimeout = time.Second

const (
	// maxHandOver limits the handover of connections. It is well below the 2 s after which a relay ends.
	maxHandOver = time.Second
	// maxLinger is how long an owner keeps serving its connections if it cannot hand all of them over.
	maxLinger = 250 * time.Millisecond
	// proofTime is longer than a move may begin after its proof.
	proofTime = 2 * time.Second
)

// An owner implements cluster.Owner. It owns the VIPs of one slot while this node has their lease and its
// role allows it.
type owner struct {
	slot    slot.ID
	path    ingress.Path
	role    *role.Current
	length  time.Duration
	fitness func() cluster.Fitness
	record  func(slot.ID, cluster.Tenure)
	sources func() []netip.Addr // of SNAT
	// balancesUDP reports whether IPVS may have UDP flows.
	balancesUDP func() bool
	// handOver gives the connections that the next owner does not know yet to the node with that
	// id, and reports whether it gave all of them within limit.
	handOver func(ctx context.Context, id slot.ID, next string, limit time.Duration) bool
	// flush gives that node the connections that have been established since.
	flush  func(ctx context.Context, next string) bool
	leased func() // called when this node has acquired or lost a lease; must not block
	// leaving and arriving tell the connection sync that a planned move begins. arriving must not block.
	leaving  func(context.Context)
	arriving func()

	// handedOver means that the last Leave called handOver. If Leave is late, Release does not wait for it.
	handedOver atomic.Bool
	// receives means that this host accepts packets that the owner of the VIPs relays.
	receives atomic.Bool
	// heirUntil is the time since boot until which this node may get the lease for its proof; see ExpectSlots.
	heirUntil atomic.Int64
	// pushing serializes push, so that the path gets the newest values last.
	pushing sync.Mutex
}

var _ cluster.Owner = (*owner)(nil)

// Fitness implements cluster.Owner.
func (o *owner) Fitness() cluster.Fitness { return o.fitness() }

// Prepare implements cluster.Owner. It adds the VIPs to the host behind the shut fence. Without
// a lease, the path removes them after the duration of one lease.
func (o *owner) Prepare() {
	if !o.fitness().Barred {
		o.path.Prepare(o.slot, boottime.Now()+o.length)
	}
}

// AwaitReady implements cluster.Owner. It waits until the sync daemons match the active role, and
// the VIPs are on the host behind the shut fence.
func (o *owner) AwaitReady(ctx context.Context) {
	for {
		changed, owning := o.role.Changed(), o.path.Changed()
		if o.role.Get().Ready(o.slot) && o.path.Prepared(o.slot) {
			return
		}
		select {
		case <-changed:
		case <-owning:
		case <-ctx.Done():
			return
		}
	}
}

// Hold implements cluster.Owner.
func (o *owner) Hold(until time.Duration) {
	before := o.role.SetLease(o.slot, until)
	if (until > 0) != (before > 0) {
		o.leased()
	}
	if until == 0 && before > 0 {
		o.heirUntil.Store(0)
	}
	if o.receives.Swap(false) && until == 0 { // another node was elected before this one had the lease
		o.path.Prepare(o.slot, 0)
	}
	o.push()
}

// Leave implements cluster.Owner. First it makes this host relay new connections to the next owner.
// Then it tells the next owner about the connections that the next owner does not know yet, and repeats both steps for UDP
// flows. This host serves them until Release. If the next owner cannot receive relayed packets, Leave does nothing.
func (o *owner) Leave(ctx context.Context, next string) {
	o.handedOver.Store(false)
	// The next owner must know the ports in use before it chooses any, and only a lease lets this host report an end.
	end, _ := ctx.Deadline()
	brief, stop := context.WithTimeout(ctx, time.Until(end)/8)
	o.leaving(brief)
	stop()
	if !o.path.Relay(ctx, o.slot, next, o.sources()) {
		return
	}
	o.handedOver.Store(true)
	if o.handOverConnections(ctx, next) && o.balancesUDP() {
		o.handOverFlows(ctx, next)
	}
}

// handOverConnections reports whether the next owner knows the connections and flows from before the relay.
func (o *owner) handOverConnections(ctx context.Context, next string) bool {
	end, _ := ctx.Deadline()
	limit := min(time.Until(end)*3/4, maxHandOver) // a busy host must still relay all packets before its lease ends
	lingered := time.After(min(limit, maxLinger))
	if o.handOver(ctx, o.slot, next, limit) {
		return true
	}

	// The table is too large to find the handshakes in progress, or next cannot confirm a flush. New TCP connections
	// already go to the next owner, so waiting lets the handshakes finish.
	o.linger(ctx, lingered)
	ctx, cancel := context.WithTimeout(ctx, lastWait(end))
	defer cancel()
	return o.flush(ctx, next)
}

// handOverFlows makes this host open no further UDP flow, and gives the next owner those that it has opened during the relay.
func (o *owner) handOverFlows(ctx context.Context, next string) {
	end, _ := ctx.Deadline()
	limit := lastWait(end)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	if o.path.RelayFlows(ctx, o.slot) && !o.flush(ctx, next) && ctx.Err() == nil {
		o.handOver(ctx, o.slot, next, limit) // without prompt sync, only a list has them
	}
}

// lastWait limits a wait for the next owner, so that time remains before end.
func lastWait(end time.Time) time.Duration { return min(time.Until(end)/2, maxLinger) }

// linger returns at the time that end gives, or when this host stops serving.
func (o *owner) linger(ctx context.Context, end <-chan time.Time) {
	for resigned := o.path.Resigned(); o.path.Status().Slot(o.slot).MayServe(); resigned = o.path.Resigned() {
		select {
		case <-resigned: // perhaps from another slot
		case <-end:
			return
		case <-ctx.Done():
			return
		}
	}
}

// Release implements cluster.Owner. It waits until this host stops accepting packets for the VIPs. Then it gives
// the newest connections to the next owner, unless Leave has done so.
func (o *owner) Release(ctx context.Context, next string) error {
	if !o.path.TakesVIPs() {
		return nil
	}
	defer o.handedOver.Store(false)
	if err := o.resign(ctx); err != nil {
		return err
	}
	if next != "" && !o.handedOver.Load() {
		o.handOver(ctx, o.slot, next, o.length/3) // nobody is serving in the meantime
	}
	return nil
}

// resign waits until this host stops accepting packets for the VIPs.
func (o *owner) resign(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	for {
		resigned, changed, host := o.path.Resigned(), o.path.Changed(), o.path.Status()
		// A group is also released after a start, when the path may not have seen what the last process has left.
		s, counted := host.Slot(o.slot), o.slot == slot.Default || host.Fence != vip.FenceUnknown
		if !s.MayServe() && (s.Shut || counted && s.HeldCount == 0) {
			return nil
		}
		if s.MayServe() {
			changed = nil
		}
		select {
		case <-resigned:
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("this host still owns the VIPs after %s", releaseTimeout)
		}
	}
}

// Record implements cluster.Owner.
func (o *owner) Record(t cluster.Tenure) { o.record(o.slot, t) }

// push tells the path until when this node owns the VIPs.
// It blocks only while the kernel shortens a permit.
func (o *owner) push() {
	o.pushing.Lock()
	defer o.pushing.Unlock()
	r := o.role.Get()
	if r.VIPs == nil {
		return
	}
	var until time.Duration
	if r.Owns.Has(o.slot) {
		until = o.role.Lease(o.slot)
	}
	o.path.Serve(o.slot, until)
}

// sources returns the addresses that real servers see in place of their clients.
func (d *Director) sources() []netip.Addr {
	t, found := d.replica.State().Table(), map[netip.Addr]bool{}
	if !t.UsesSNAT() {
		return nil
	}
	for s := range t.Services() {
		for _, a := range s.SourceAddresses() {
			found[a] = true
		}
	}
	return slices.Collect(maps.Keys(found))
}

// balancesUDP reports whether a service takes UDP. A firewall mark may stand for any protocol.
func (d *Director) balancesUDP() bool {
	for s := range d.replica.Merged().Services() {
		if s.Key.Has(ipvs.UDP) || s.Key.FWMark != 0 {
			return true
		}
	}
	return false
}

// ExpectSlots notes that this director has passed the gate of a planned move. It is then Fitness.Patient before it has the
// lease, or it would pass its leadership on to a fitter director without a proof. A group never moves without its lease.
func (d *Director) ExpectSlots(slots slot.Set) {
	if o := d.owners[slot.Default]; slots.Has(slot.Default) {
		o.heirUntil.Store(int64(boottime.Now() + proofTime + 4*o.length)) // an election and a handover
	}
}

// ReceiveRelayed makes this host admit the packets that the owner of the VIPs relays to it.
func (d *Director) ReceiveRelayed(ctx context.Context, body []byte) ([]byte, error) {
	return peers.Answer(ctx, peers.Receive, body, func(ctx context.Context, from []vip.Uplink) ([]vip.Uplink, error) {
		id := slot.Default
		if len(from) > 0 {
			id = d.role.Get().Slots.Home(from[0].VIP)
		}
		return d.owners[id].receive(ctx, from)
	})
}

func (o *owner) receive(ctx context.Context, from []vip.Uplink) ([]vip.Uplink, error) {
	if f := o.fitness(); f.Barred {
		return nil, errors.New(f.Why())
	}
	if !o.role.Get().Ready(o.slot) {
		return nil, errors.New("the sync daemons are not ready")
	}
	o.arriving()
	o.receives.Store(true)
	o.path.Prepare(o.slot, boottime.Now()+o.length) // it may take most of a lease before this node gets its own
	own, err := o.path.Receive(ctx, o.slot, from)
	if err != nil {
		return nil, err
	}
	if !o.receives.Load() {
		if o.role.Lease(o.slot) == 0 {
			o.path.Prepare(o.slot, 0)
		}
		return nil, errors.New("this node already has the lease, or no longer leads")
	}
	return own, nil
}
