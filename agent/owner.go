package agent

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

// releaseTimeout is how long a planned handover waits for the fence to shut. After that, the
// lease is left to expire.
const releaseTimeout = time.Second

const (
	// maxHandOver limits the handover of connections. It is well below the 2 s after which a relay ends.
	maxHandOver = time.Second
	// maxLinger is how long an owner keeps serving its connections if it cannot hand all of them over.
	maxLinger = 250 * time.Millisecond
)

// An owner implements cluster.Owner. It owns the VIPs while this node has the lease and its role
// allows it.
type owner struct {
	keeper  Keeper       // nil when this node takes no VIPs
	role    *currentRole // nil on a witness
	fenced  bool         // the keeper adds VIPs behind the fence before this node has the lease
	length  time.Duration
	fitness func() cluster.Fitness // nil on a witness
	record  func(cluster.Tenure)
	// handOver gives the connections that the next owner does not know yet to the node with that
	// id, and reports whether it gave all of them within limit; nil when this host has none.
	handOver func(ctx context.Context, next string, limit time.Duration) bool
	// relay makes this host relay new connections to the node with that id, and all packets to the
	// VIPs once this host has left them. It reports whether that succeeded.
	relay  func(ctx context.Context, next string) bool
	leased func() // called when this node has acquired a lease; must not block

	// until is the end of this node's lease, since boot; 0 = no lease. Only Hold writes it. It is not part of the
	// role, because a new expiry time must reach the keeper at once, even while the follow loop is busy.
	until atomic.Int64
	// handedOver means that the last Leave called handOver. If Leave is late, Release does not wait for it.
	handedOver atomic.Bool
	// receives means that this host accepts packets that the owner of the VIPs relays.
	receives atomic.Bool
	// pushing serializes push, so that the keeper gets the newest values last.
	pushing sync.Mutex
}

var _ cluster.Owner = (*owner)(nil)

// Fitness implements cluster.Owner.
func (o *owner) Fitness() cluster.Fitness { return o.fitness() }

// Prepare implements cluster.Owner. It adds the VIPs to the host behind the shut fence. Without
// a lease, the keeper removes them after the duration of one lease.
func (o *owner) Prepare() {
	if o.keeper != nil {
		o.keeper.Prepare(boottime.Now() + o.length)
	}
}

// AwaitReady implements cluster.Owner. It waits until the sync daemons match the active role, and
// the VIPs are on the host behind the shut fence.
func (o *owner) AwaitReady(ctx context.Context) {
	for o.role != nil {
		changed, owning := o.role.changed.Next(), o.changed()
		if o.role.get().prepared && o.vipsPrepared() {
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

// vipsPrepared reports whether the VIPs are ready for the lease.
func (o *owner) vipsPrepared() bool {
	if o.keeper == nil || !o.fenced {
		return true
	}
	s := o.keeper.Status()
	return s.Prepared || s.MayServe()
}

// Hold implements cluster.Owner.
func (o *owner) Hold(until time.Duration) {
	before := o.until.Swap(int64(until))
	if until > 0 && before == 0 {
		o.leased()
	}
	if o.receives.Swap(false) && until == 0 { // another node was elected before this one had the lease
		o.keeper.Prepare(0)
	}
	o.push()
}

// Leave implements cluster.Owner. First it makes this host relay new connections to the next owner.
// Then it tells the next owner about the connections that the next owner does not know yet. This host
// serves them until Release. If the next owner cannot receive relayed packets, Leave does nothing.
func (o *owner) Leave(ctx context.Context, next string) {
	o.handedOver.Store(false)
	if o.keeper == nil || !o.fenced || !o.relay(ctx, next) || o.handOver == nil {
		return
	}
	end, _ := ctx.Deadline()
	limit := min(time.Until(end)*3/4, maxHandOver) // a busy host must still relay all packets before its lease ends
	lingered, resigned := time.After(min(limit, maxLinger)), o.keeper.Resigned()
	o.handedOver.Store(true)
	if o.handOver(ctx, next, limit) {
		return
	}
	// The table is too large or too busy. New TCP connections already go to the next owner, so waiting lets
	// handshakes and short requests finish. A busy master daemon also sends the rest in that time, because
	// it holds back only a message that is not full.
	select {
	case <-lingered:
	case <-resigned:
	case <-ctx.Done():
	}
}

// Release implements cluster.Owner. It waits until this host stops accepting packets for the VIPs. Then it gives
// the newest connections to the next owner, unless Leave has done so.
func (o *owner) Release(ctx context.Context, next string) error {
	if o.keeper == nil {
		return nil
	}
	defer o.handedOver.Store(false)
	if err := o.resign(ctx); err != nil {
		return err
	}
	if next != "" && o.handOver != nil && !o.handedOver.Load() {
		o.handOver(ctx, next, o.length/3) // nobody is serving in the meantime
	}
	return nil
}

// resign waits until this host stops accepting packets for the VIPs.
func (o *owner) resign(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	for {
		resigned, changed, s := o.keeper.Resigned(), o.keeper.Changed(), o.keeper.Status()
		if !s.MayServe() && (s.Fence == vip.FenceShut || s.HeldCount == 0) {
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
func (o *owner) Record(t cluster.Tenure) { o.record(t) }

// lease returns the end of this node's lease, since boot; 0 = no lease.
func (o *owner) lease() time.Duration { return time.Duration(o.until.Load()) }

// push passes the VIPs of the role to the keeper, with the time until which this node owns them.
// It does not block.
func (o *owner) push() {
	if o.keeper == nil {
		return
	}
	o.pushing.Lock()
	defer o.pushing.Unlock()
	r := o.role.get()
	if r.vips == nil {
		return
	}
	var until time.Duration
	if r.active {
		until = o.lease()
	}
	o.keeper.Set(r.vips.addresses, until)
}

// mayServe reports whether this host may accept packets for the VIPs.
func (o *owner) mayServe() bool { return o.keeper != nil && o.keeper.Status().MayServe() }

// changed returns a channel that is closed when the result of mayServe may have changed. It is
// nil if the result never changes. Callers get the channel before they call mayServe, so that
// they miss no change.
func (o *owner) changed() <-chan struct{} {
	if o.keeper == nil {
		return nil
	}
	return o.keeper.Changed()
}
