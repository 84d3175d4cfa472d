package vip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// relayTime is how long a former owner relays packets to the next one. The next owner announces the
// VIPs several times in that time, so all neighbours have learned its hardware address by then.
const relayTime = 2 * time.Second

// An Uplink is a director's interface through which VIPs are reached. One of these VIPs identifies it,
// because two directors may have different names for it.
type Uplink struct {
	VIP netip.Addr `json:"vip"`
	MAC fence.MAC  `json:"mac"` // of the director
}

// relayer relays packets to the next owner, and admits packets from the former one. See fence.NFT for
// the methods.
type relayer interface {
	TryRelay() error
	RelayNewOf(id slot.ID, r fence.Relay, d time.Duration) error
	RelayFlowsOf(id slot.ID, d time.Duration) error
	RelayAllOf(id slot.ID, vips []netip.Addr, d time.Duration) error
	RelaysLeft() (map[slot.ID]time.Duration, error)
	EndRelays(ids slot.Set) error
	ReceiveSlot(id slot.ID, from []fence.MAC, linkLocal map[int]netip.Addr, d time.Duration) error
}

// relay is the state of the relays on a former owner, or on one that is about to leave. It belongs to
// Keeper.Run.
type relay struct {
	kernel  relayer       // set by Keeper.Run; nil: the fence is off, or the kernel cannot relay
	refused []fault.Fault // why it cannot
	now     func() time.Duration
	log     *slog.Logger

	running  slot.Set // they have a relay
	of       [slot.Count]slotRelay
	receives slot.Set // this host admits their relayed packets, and is not their owner yet
}

// A slotRelay is the relay of one slot.
type slotRelay struct {
	vips  []netip.Addr  // whose packets are relayed
	until time.Duration // when the relay ends
	all   bool          // all packets are relayed, not only new connections
	lease time.Duration // end of the lease when the relay began; not used if all
}

// begin makes the kernel relay new connections for relayTime. The caller then sets lease.
func (r *relay) begin(id slot.ID, to fence.Relay) error {
	now := r.now()
	r.running |= slot.Of(id)
	if err := r.kernel.RelayNewOf(id, to, relayTime); err != nil {
		r.of[id] = slotRelay{until: now, all: true} // the kernel may have built the relay all the same: tendRelays removes it
		return err
	}
	r.log.Debug("relaying new connections to the next owner of the VIPs", "addresses", len(to.VIPs))
	r.of[id] = slotRelay{vips: to.VIPs, until: now + relayTime}
	return nil
}

// relayAll makes a host that is giving up these slots relay all their packets, where it is already relaying
// new connections. It must run before they are shut.
func (r *relay) relayAll(ids slot.Set) {
	for id := range (ids & r.running).All() {
		s, now := &r.of[id], r.now()
		if s.all {
			continue
		}
		s.all = true
		if err := r.kernel.RelayAllOf(id, s.vips, relayTime); err != nil {
			r.log.Debug("packets are lost until the neighbours know the next owner of the VIPs", "error", err)
		} else {
			s.until = now + relayTime
		}
	}
}

// end ends the relays of these slots, if there are any.
func (r *relay) end(ids slot.Set) error {
	if ids &= r.running; ids == 0 {
		return nil
	}
	if err := r.kernel.EndRelays(ids); err != nil {
		return err
	}
	r.running &^= ids
	return nil
}

// nextEnd returns when the next relay expires.
func (r *relay) nextEnd() time.Duration {
	at := host.Forever
	for id := range r.running.All() {
		at = min(at, r.of[id].until)
	}
	return at
}

// tendRelays ends each relay that has expired, or that began for a move that has failed: this host is the
// owner, and has renewed its lease since. It also ends one that has an address which this host now takes for another slot.
func (k *Keeper) tendRelays() {
	r := &k.relay
	if r.running == 0 {
		return
	}
	newest, now := k.newestRequest(), k.now()
	var over slot.Set
	for id := range r.running.All() {
		s, others := &r.of[id], (k.owned|r.receives).With(id, false)
		until := newest.leases[id].end // it may have been withdrawn during this round
		over = over.With(id, now >= s.until || k.owned.Has(id) && now < until && (s.all || until != s.lease) ||
			others != 0 && slices.ContainsFunc(s.vips, func(a netip.Addr) bool { return others.Has(k.slotOf(a)) }))
	}
	if err := r.end(over); err != nil {
		r.log.Debug("the kernel ends the relay by itself", "error", err)
		for id := range over.All() {
			r.of[id].until = r.now() + relayTime // tries again
		}
	}
}

// adopt lets the relays of an earlier process continue. If there are none, it determines whether the kernel
// can relay.
func (r *relay) adopt() {
	if r.kernel == nil {
		return
	}
	relays, err := r.kernel.RelaysLeft()
	if len(relays) > 0 && err == nil {
		for id, left := range relays {
			r.running, r.of[id] = r.running|slot.Of(id), slotRelay{until: r.now() + max(left, time.Millisecond), all: true}
		}
		return
	}
	if err == nil {
		err = r.kernel.TryRelay()
	}
	if err != nil {
		r.kernel = nil
		r.refuse(err)
	}
}

// refuse notes why the kernel takes no part in a relay.
func (r *relay) refuse(err error) {
	cause := err.Error()
	switch {
	case isForbidden(err):
		cause = "the kernel refuses rules that write to packets, as newer ones do in an unprivileged container"
	case isGone(err), fence.IsUnsupported(err):
		cause = "the kernel lacks nftables with dup in the netdev family (module nft_dup_netdev)"
	}
	const effect = "planned moves lose packets for a few milliseconds, because this host cannot relay them"
	r.log.Info(effect, "error", err)
	r.refused = []fault.Fault{{Code: fault.VIPRelay, Message: effect + ": " + cause, Since: time.Now()}}
}

var errNoRelay = errors.New("the fence is off, or the kernel cannot relay packets")

// Uplinks returns the interfaces through which this owner's VIPs are reached, each with one VIP.
func (k *Keeper) Uplinks() []Uplink { return k.SlotUplinks(slot.Default) }

// SlotUplinks is Uplinks for a slot.
func (k *Keeper) SlotUplinks(id slot.ID) []Uplink {
	k.mu.Lock()
	defer k.mu.Unlock()
	var list []Uplink
	seen := map[int]bool{}
	for _, a := range slices.SortedFunc(maps.Keys(k.announced), netip.Addr.Compare) {
		if l := k.announced[a]; l.slot == id && !seen[l.Index] && len(l.MAC) == len(fence.MAC{}) {
			seen[l.Index] = true
			list = append(list, Uplink{VIP: a, MAC: fence.MAC(l.MAC)})
		}
	}
	return list
}

// Relay makes this owner send new TCP and SCTP connections to the next director, which has the hardware
// addresses in to. The owner keeps all other packets until it ceases to be the owner. Then it sends
// all packets to the next director for relayTime, or until it is the owner again. Relay returns nil
// as soon as new connections are relayed.
func (k *Keeper) Relay(ctx context.Context, to []Uplink) error {
	return k.RelaySlot(ctx, slot.Default, to)
}

// RelaySlot is Relay for a slot. The relays of different slots are independent.
func (k *Keeper) RelaySlot(ctx context.Context, id slot.ID, to []Uplink) error {
	return k.RelayTranslated(ctx, id, to, nil)
}

// RelayTranslated is RelaySlot for directors with source NAT to the addresses in sources; see fence.Relay.
func (k *Keeper) RelayTranslated(ctx context.Context, id slot.ID, to []Uplink, sources []netip.Addr) error {
	return k.call(ctx, func() error { return k.relayNew(id, to, sources) })
}

// RelayFlows makes the relay of a slot send new UDP flows too. The next director must know all flows from before the relay.
func (k *Keeper) RelayFlows(ctx context.Context, id slot.ID) error {
	return k.call(ctx, func() error {
		if !k.relay.running.Has(id) {
			return errors.New("the relay has ended")
		}
		return k.relay.kernel.RelayFlowsOf(id, relayTime)
	})
}

// Receive makes the fence of this host, which is prepared, admit packets that the owner relays. The
// owner has the hardware addresses in from. Receive returns the hardware addresses of this host for
// the same uplinks. The fence admits the packets until the time given to Prepare, or until
// Prepare(0). Receive waits for a quarter of that time at most until the kernel uses new IPv6 VIPs.
//
// If no lease follows, the addresses stay behind the fence for as long as the relay can last. A host that forwards
// would otherwise route the packets back: their clients would get an error, and their flows an untranslated conntrack entry.
func (k *Keeper) Receive(ctx context.Context, from []Uplink) ([]Uplink, error) {
	return k.ReceiveSlot(ctx, slot.Default, from)
}

// ReceiveSlot is Receive for a slot.
func (k *Keeper) ReceiveSlot(ctx context.Context, id slot.ID, from []Uplink) ([]Uplink, error) {
	if id >= slot.Count {
		return nil, errNotPrepared
	}
	now := k.now()
	k.mu.Lock()
	giveUp := now + (k.request.leases[id].prepareUntil-now)/4
	k.mu.Unlock()
	for {
		var own []Uplink
		err := k.call(ctx, func() (err error) {
			own, err = k.receive(id, from)
			return err
		})
		if err == nil {
			return own, nil
		}
		if !errors.Is(err, errNotDelivered) || k.now() >= giveUp {
			return nil, err
		}
		time.Sleep(time.Millisecond) // not in Run, which must be free to take the lease
	}
}

func (k *Keeper) relayNew(id slot.ID, to []Uplink, sources []netip.Addr) error {
	switch {
	case k.relay.kernel == nil:
		return errNoRelay
	case !k.owned.Has(id):
		return errors.New("this host is not the owner of the VIPs")
	case len(k.guard.admitted.VIPs) > 0:
		return errRealServer
	}
	ports := map[string]fence.Port{}
	for _, u := range to {
		if l, ok := uplink(k.host, k.held[u.VIP]); ok && k.slotOf(u.VIP) == id {
			ports[l.Name] = fence.Port{Interface: l.Name, Index: l.Index, MAC: fence.MAC(l.MAC), Next: u.MAC}
		}
	}
	var vips []netip.Addr
	for a, on := range k.held {
		if _, ok := ports[on.Interface]; ok && k.slotOf(a) == id {
			vips = append(vips, a)
		}
	}
	if len(vips) == 0 {
		return errors.New("the next director has no VIP on an interface of this host")
	}
	sources = slices.DeleteFunc(slices.Clone(sources), func(a netip.Addr) bool {
		on, held := k.held[a]
		_, relayed := ports[on.Interface]
		return !held || !relayed || k.slotOf(a) != id
	})
	if err := k.relay.begin(id, fence.Relay{VIPs: vips, Sources: sources, Ports: slices.Collect(maps.Values(ports))}); err != nil {
		return err
	}
	k.relay.of[id].lease = k.newestRequest().leases[id].end
	k.publish() // a renewal of the lease must wake Run
	return nil
}

// errRealServer: a director cannot tell relayed packets from those that another director forwards to
// its real server.
var errRealServer = errors.New("a director is also a real server")

var errNotDelivered = errors.New("the kernel does not take packets to the IPv6 VIPs yet")

var errNotPrepared = errors.New("this host is not prepared to own the VIPs")

func (k *Keeper) receive(id slot.ID, from []Uplink) ([]Uplink, error) {
	r := k.newestRequest()
	switch {
	case k.relay.kernel == nil:
		return nil, errNoRelay
	case len(k.guard.admitted.VIPs) > 0:
		return nil, errRealServer
	case !(k.waiting(&r) & k.guard.shutSlots()).Has(id) || !k.guard.reliable():
		return nil, errNotPrepared
	}
	if a, held := k.held[k.newestIPv6[id]]; held && !k.network.Delivers(a.Addr(), k.host.Links[a.Interface].Index) {
		return nil, errNotDelivered
	}
	if err := k.relay.end(slot.Of(id)); err != nil { // two hosts never relay the same packets to each other
		return nil, err
	}
	var own []Uplink
	var macs []fence.MAC
	for _, u := range from {
		if l, ok := uplink(k.host, k.held[u.VIP]); ok && k.slotOf(u.VIP) == id {
			own, macs = append(own, Uplink{VIP: u.VIP, MAC: fence.MAC(l.MAC)}), append(macs, u.MAC)
		}
	}
	left := r.leases[id].prepareUntil - k.now()
	switch {
	case len(own) == 0:
		return nil, errors.New("this host has none of the VIPs")
	case left < fence.MinPermit: // the kernel might admit the packets forever
		return nil, errors.New("this host is prepared to own the VIPs for too short a time")
	}
	if err := k.relay.kernel.ReceiveSlot(id, macs, linkLocal(k.host, r.all), left); err != nil {
		if isForbidden(err) {
			k.relay.refuse(err)
		}
		return nil, err
	}
	k.relay.receives |= slot.Of(id)

	k.mu.Lock()
	defer k.mu.Unlock()
	k.request.leases[id].keepUntil = r.leases[id].prepareUntil + relayTime
	return own, nil
}

// endReceiving stops admitting relayed packets for the slots that are not active, or whose move has failed.
func (k *Keeper) endReceiving(r *request, active slot.Set) {
	var over slot.Set
	for id := range k.relay.receives.All() {
		over = over.With(id, !active.Has(id) || r.leases[id].prepareUntil == 0)
	}

	k.guard.withdraw(over)
	k.relay.receives &^= over
}

// EndRelay waits until the relay of a former owner has ended, and then removes its nftables table. No
// Keeper may be running. If there is no relay, EndRelay returns nil at once.
func EndRelay(ctx context.Context) error {
	f := &fence.NFT{}
	defer f.Close()
	left, exists, err := f.RelayEnds()
	if !exists || err != nil {
		if isForbidden(err) {
			return nil // without the privilege to read a relay, this user cannot have built one
		}
		return err
	}
	if !notify.Sleep(ctx, left) {
		return fmt.Errorf("the relay of VIPs to another director ends in %s: %w", left, ctx.Err())
	}
	return f.EndRelay()
}

// An order is a call that Keeper.Run makes for another goroutine.
type order struct {
	ctx  context.Context
	do   func() error
	done chan error
}

// call makes Run call do, and returns its result. If ctx ends before the call, do is not called.
func (k *Keeper) call(ctx context.Context, do func() error) error {
	o := order{ctx, do, make(chan error, 1)}
	select {
	case k.orders <- o:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-o.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (o order) run() {
	err := o.ctx.Err()
	if err == nil {
		err = o.do()
	}
	o.done <- err
}
