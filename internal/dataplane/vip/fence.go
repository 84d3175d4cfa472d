package vip

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// distrustTime is how long the Keeper does not rely on the fence after another program removed
// it. The program may do so again.
const distrustTime = 10 * time.Second

// packetFence is the fence that a guard controls. See fence.NFT for the methods.
type packetFence interface {
	mechanism
	Holds(d time.Duration) time.Duration
	Covered() ([]netip.Addr, error)
	Admitted() (fence.RealServer, error)
	Remove() error
	Close()
}

// A guard keeps the fence complete, and opens and shuts it. It belongs to Keeper.Run.
type guard struct {
	enabled  bool        // Config.Fence; never changes
	fence    packetFence // set by Keeper.Run
	now      func() time.Duration
	deadline *deadline
	log      *slog.Logger
	failures failures // of the Keeper

	onDistrust func()      // called when the next scan must rebuild the fence
	onBuild    func() bool // called after a fence was built; renews an owner's permits and reports whether that succeeded

	built           bool     // as far as the guard knows, the fence is complete
	replaced        bool     // the fence of the previous process is gone
	open            slot.Set // they have got a permit, and were not shut since
	unknown         slot.Set // the kernel has refused a change for them
	permits         [slot.Count]permit
	placement       placement        // the newest that Run has seen
	covered         fence.Slots      // addresses in the fence, each in its slot of the placement
	leftovers       leftovers        // among those that the fence covered when it was last adopted
	admitted        fence.RealServer // for the real server on this host
	distrustedUntil time.Duration    // the fence is unreliable until then: see distrustTime
	rebuilt         uint64           // how many times another program removed the fence, or a part of it
	lapses          uint64           // how many times a permit ended although the lease went on
	slotLapses      [slot.Count]Lapse
	// lapsed has the slots of the last lapse.
	lapsed slot.Set
	// stillShut has the slots that have had no valid permit since their lapse.
	stillShut slot.Set
}

// adopt builds a fence before the first Set. It covers the addresses that the previous process left
// behind, because they may still be on the host.
func (g *guard) adopt(recorded map[Address]bool) {
	addrs, err := g.fence.Covered()
	if err != nil && !isGone(err) {
		g.failures.set(fault.VIPFence, err)
		return
	}
	g.covered = g.placement.assign(slices.AppendSeq(addrs, maps.Keys(g.covered)))
	g.leftovers = leftovers{suspects: maps.Clone(g.covered), end: g.now() + leftoverTime}
	if err == nil { // connections to the real server on this host continue
		if g.admitted, err = g.fence.Admitted(); err != nil {
			g.failures.set(fault.VIPFence, err)
			return
		}
	}
	// The real server's VIPs are on lo for good, and a BPF fence does not tell that it covers them.
	maps.Copy(g.covered, g.placement.assign(g.admitted.VIPs))
	for a := range recorded {
		g.covered[a.Addr()] = g.placement.of(a.Addr())
	}
	g.build()
}

// complete checks the fence and reports whether no part is missing.
func (g *guard) complete() bool {
	err := g.fence.Check()
	if isGone(err) {
		g.lost(err)
	}
	return err == nil
}

// reliable checks the fence and reports whether it is complete and likely to stay so.
func (g *guard) reliable() bool { return g.complete() && !g.distrusted() }

// distrusted reports whether another program has removed the fence recently.
func (g *guard) distrusted() bool { return g.now() < g.distrustedUntil }

// trusted reports whether the fence is complete as far as the guard knows, and likely to stay so.
func (g *guard) trusted() bool { return g.built && !g.distrusted() }

// dependable reports whether the fence stops the packets of an address that stays on the host.
func (g *guard) dependable() bool { return g.enabled && g.trusted() }

// lost records that another program removed the fence.
func (g *guard) lost(err error) {
	g.countLoss(err)
	g.distrust()
}

// distrust ends ownership without touching the fence, because removing the addresses is faster
// than rebuilding it. The next scan rebuilds the fence.
func (g *guard) distrust() {
	g.deadline.close(allSlots)
	g.built, g.open, g.unknown = false, 0, allSlots
	for i := range g.permits {
		g.permits[i].end = 0
	}
	g.onDistrust()
}

// permit grants permits for the leases of these slots, in one transaction, and returns the slots with a valid one.
func (g *guard) permit(ids slot.Set, r *request) (valid slot.Set) {
	var store permitStore
	if f, ok := g.fence.(storingFence); ok {
		store = f.permitStore()
	}
	wall := g.deadline.wall() // read before now, so that a delay between the two shortens the permits
	now := g.now()
	var batch []fence.Permit
	for id := range ids.All() {
		p, until := &g.permits[id], r.leases[id].end
		if store == nil {
			until = g.deadline.begin(id, until)
		}
		lasts, pause := permitLength(until-now), renewalPause(until-now)
		p.lease, p.renewAt, p.renewFor = until, now+pause, until+pause
		switch {
		case lasts < fence.MinPermit: // the previous permit stays, unless renewPermits finds that it could outlive the lease
			ids = ids.With(id, false)
		case store != nil:
			g.deadline.open(id, store)
		default: // the wall clock ends a long permit first, so that the Keeper knows when the fence shuts
			batch = append(batch, fence.Permit{Slot: id, End: wall.Add(g.fence.Holds(lasts)), Lasts: lasts})
		}
	}
	if store != nil {
		ids &= g.catchUp()
	}
	if ids == 0 || store == nil && !g.send(ids, batch, now) {
		return 0
	}
	g.open |= ids
	g.know(ids)
	now = g.now() // a permit may have expired during the kernel call
	for id := range ids.All() {
		valid = valid.With(id, now < g.permits[id].end)
	}
	return valid
}

// send gives the kernel the permits of these slots, which count from now, and reports whether it took them.
func (g *guard) send(ids slot.Set, batch []fence.Permit, now time.Duration) bool {
	err := g.fence.PermitSlots(batch...)
	for _, sent := range batch {
		if p := &g.permits[sent.Slot]; err != nil {
			p.renewAt = 0
		} else {
			g.deadline.done(sent.Slot, p.lease)
			p.end, p.granted = now+g.fence.Holds(sent.Lasts), p.lease
		}
	}
	if isGone(err) { // the next check counts the loss
		g.distrustedUntil = g.now() + distrustTime
	}
	if err != nil {
		g.fail(ids, err)
	}
	return err == nil
}

// catchUp learns of the permits that Hold has stored, and returns the slots for which it stores them.
func (g *guard) catchUp() slot.Set { return g.deadline.stored(&g.permits) }

// withdraw shuts these slots of a trusted fence. Any other fence is rebuilt after the removal of the addresses, because
// the kernel is slow to refuse a transaction on a missing table. That would interrupt the other slots, though.
func (g *guard) withdraw(ids slot.Set) {
	switch {
	case ids == 0:
	case g.trusted(), g.built && g.open&^ids != 0 && g.complete():
		g.shut(ids)
	case g.built:
		g.distrust()
	}
}

// shut ends the permits of these slots.
func (g *guard) shut(ids slot.Set) {
	g.deadline.close(ids)
	switch err := g.fence.ShutSlots(ids); {
	case isGone(err):
		g.lost(err)
	case err != nil:
		g.fail(ids, err)
	default:
		g.noteShut(ids)
	}
}

func (g *guard) noteShut(ids slot.Set) {
	for id := range ids.All() {
		g.permits[id].end = 0
		g.deadline.done(id, 0)
	}
	g.open &^= ids
	g.know(ids)
}

// ensure rebuilds the fence if a part is missing and reports whether the fence is complete.
func (g *guard) ensure() bool {
	if !g.built {
		return g.build()
	}
	err := g.fence.Check()
	if err != nil && !isGone(err) {
		g.fail(slot.Of(slot.Default)|g.placement.inUse|g.open, err)
		return false
	}
	if err == nil {
		return true
	}
	g.countLoss(err)
	return g.build()
}

func (g *guard) countLoss(err error) {
	g.rebuilt++
	g.distrustedUntil = g.now() + distrustTime
	g.log.Warn("another program removed the fence or a part of it; rebuilding it", "error", err)
}

// build replaces the fence with a new one, which is shut, and renews an owner's permits.
func (g *guard) build() bool {
	err := g.fence.BuildSlots(g.covered, g.admitted)
	g.built = err == nil
	if err != nil {
		g.deadline.close(allSlots) // a permit means nothing without a fence
		g.fail(allSlots, err)
		return false
	}
	if g.deadline.close(allSlots) { // Hold may have stored a permit since the build ended the last one
		_ = g.fence.Shut() // that cannot fail; the next check reports a missing filter
	}
	g.replaced = true
	g.noteShut(allSlots)
	return g.onBuild()
}

// place moves the covered addresses to their slots in p. If the kernel refuses that, the next fence has them there.
func (g *guard) place(p placement) {
	g.placement = p
	next := p.assign(slices.Collect(maps.Keys(g.covered)))
	if g.built {
		g.change(next)
	}
	g.covered = next
}

// change makes the fence cover exactly these addresses, and reports whether it does.
func (g *guard) change(next fence.Slots) bool {
	if maps.Equal(next, g.covered) {
		return true
	}
	if err := g.fence.Cover(next); err != nil {
		g.built = false // the covered addresses are unknown
		g.fail(allSlots, err)
		return false
	}
	g.covered = next
	return true
}

func (g *guard) covers(a netip.Addr) bool {
	_, ok := g.covered[a]
	return ok
}

// cover makes a complete fence cover every VIP and reports whether it does. It leaves out an address
// that the host had before the address became a VIP, because that may be the address by which the
// host is reached. Addresses that are already covered stay covered.
func (g *guard) cover(r request, p plan) bool {
	if r.version == 0 {
		return true
	}
	next := make(fence.Slots, len(r.all))
	keep := func(a netip.Addr) { next[a] = g.placement.of(a) }
	for _, a := range r.all {
		if g.covers(a.Addr()) || !p.foreign[a.Addr()] {
			keep(a.Addr())
		}
	}
	for _, a := range p.ours {
		keep(a.Addr())
	}
	for a := range p.served {
		if g.covers(a) {
			keep(a)
		}
	}
	g.leftovers.suspects = g.placement.assign(g.leftovers.in(p, g.now())) // one that returns is another program's
	maps.Copy(next, g.leftovers.suspects)
	return g.change(next)
}

// admit makes the fence admit the packets that r describes, and reports whether it succeeded.
func (g *guard) admit(r fence.RealServer) bool {
	if r.Equal(g.admitted) {
		return true
	}
	if err := g.fence.Admit(r); err != nil {
		g.built = false // the admitted packets are unknown
		g.fail(allSlots, err)
		return false
	}
	g.admitted = r
	return true
}

// keepUp extends the fence to new interfaces, and updates what it needs in nftables. run makes the calls that may block.
func (g *guard) keepUp(choice fenceChoice, uplinks []neighbor.Link, run func(func())) {
	if choice == nil || !g.built {
		return
	}
	var indexes []int
	for _, l := range uplinks {
		indexes = append(indexes, l.Index)
	}
	slices.Sort(indexes)
	if do := choice.upkeep(indexes); do != nil {
		var err error
		if run(func() { err = do() }); err != nil {
			g.failures.set(fault.VIPServer, err)
		}
	}
}

// state returns the state of a slot. With the fence switched off in the configuration, it is FenceOff once the fence
// is known to be gone.
func (g *guard) state(id slot.ID) Fence {
	switch {
	case g.unknown.Has(id):
		return FenceUnknown
	case !g.enabled:
		return FenceOff
	case g.open.Has(id):
		return FenceOpen
	}
	return FenceShut
}

// shutSlots returns the slots in the state FenceShut.
func (g *guard) shutSlots() slot.Set {
	if !g.enabled {
		return 0
	}
	return allSlots &^ (g.open | g.unknown)
}

// know notes that the kernel has taken a change for these slots.
func (g *guard) know(ids slot.Set) {
	if g.unknown &^= ids; g.unknown == 0 {
		g.failures.set(fault.VIPFence, nil)
	}
}

func (g *guard) fail(ids slot.Set, err error) {
	g.unknown |= ids
	g.failures.set(fault.VIPFence, err)
}
