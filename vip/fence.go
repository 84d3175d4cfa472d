package vip

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/vip/internal/neighbor"
)

// distrustTime is how long the Keeper does not rely on the fence after another program removed
// it. The program may do so again.
const distrustTime = 10 * time.Second

// packetFence is the fence that a guard controls. See fence.NFT for the methods.
type packetFence interface {
	mechanism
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
	onBuild    func() bool // called after a fence was built; renews an owner's permit and reports whether that succeeded

	built           bool                // as far as the guard knows, the fence is complete
	state           Fence               // to publish
	covered         map[netip.Addr]bool // addresses in the sets of the fence
	leftovers       map[netip.Addr]bool // those that the previous process may have left on the host
	waits           bool                // a leftover is covered although it is no VIP now, so the fence must stay shut
	leftoversEnd    time.Duration       // the addresses of the previous process have expired by then
	admitted        fence.RealServer    // for the real server on this host
	permitEnd       time.Duration       // when the permit ends; 0 = no permit
	permitLease     time.Duration       // end of the lease that the permit was granted for
	granted         time.Duration       // the same, but never reset
	renewAt         time.Duration       // the permit is not renewed before this time; see renewalPause
	renewFor        time.Duration       // unless the lease ends later than this
	checked         time.Duration       // when the owner last checked the fence before the end of a lease
	distrustedUntil time.Duration       // the fence is unreliable until then: see distrustTime
	rebuilt         uint64              // how many times another program removed the fence, or a part of it
	lapses          uint64              // how many times a permit ended although the lease went on
	lapse           time.Duration       // how late the last of them was noticed
}

// adopt builds a fence before the first Set. It covers the addresses that the previous process left
// behind, because they may still be on the host.
func (g *guard) adopt(recorded map[Address]bool) {
	addrs, err := g.fence.Covered()
	if err != nil && !isGone(err) {
		g.failures.set(fault.VIPFence, err)
		return
	}
	for _, a := range addrs {
		g.covered[a] = true
	}
	g.leftovers, g.leftoversEnd = maps.Clone(g.covered), g.now()+maxAddressLifetime+lifetimeMargin
	if err == nil { // connections to the real server on this host continue
		if g.admitted, err = g.fence.Admitted(); err != nil {
			g.failures.set(fault.VIPFence, err)
			return
		}
	}
	for _, a := range g.admitted.VIPs { // they are on lo for good, and a BPF fence does not tell that it covers them
		g.covered[a] = true
	}
	for a := range recorded {
		g.covered[a.Addr()] = true
	}
	g.build()
}

// reliable checks the fence and reports whether it is complete and likely to stay so.
func (g *guard) reliable() bool {
	err := g.fence.Check()
	if isGone(err) {
		g.lost(err)
	}
	return err == nil && !g.distrusted()
}

// distrusted reports whether another program has removed the fence recently.
func (g *guard) distrusted() bool { return g.now() < g.distrustedUntil }

// trusted reports whether the fence is complete as far as the guard knows, and likely to stay so.
func (g *guard) trusted() bool { return g.built && !g.distrusted() }

// lost records that another program removed the fence.
func (g *guard) lost(err error) {
	g.countLoss(err)
	g.distrust()
}

// distrust ends ownership without touching the fence, because removing the addresses is faster
// than rebuilding it. The next scan rebuilds the fence.
func (g *guard) distrust() {
	g.deadline.close()
	g.built, g.permitEnd = false, 0
	g.onDistrust()
	g.setState(FenceUnknown)
}

// permit grants a permit for the lease that ends at until, and reports whether it is valid.
func (g *guard) permit(until time.Duration) bool {
	var store permitStore
	if f, ok := g.fence.(storingFence); ok {
		store = f.permitStore()
	}
	if store == nil {
		until = g.deadline.begin(until)
	}
	wall := g.deadline.wall() // read before now, so that a delay between the two shortens the permit
	now := g.now()
	lasts, pause := permitLength(until-now), renewalPause(until-now)
	g.permitLease, g.renewAt, g.renewFor = until, now+pause, until+pause
	switch {
	case lasts < fence.MinPermit:
		// The rest of the lease is too short for a permit. The previous permit may stay unless it could
		// outlive the lease.
		if g.permitEnd == 0 || g.granted > until {
			g.shut()
		}
		return false
	case store != nil:
		if g.deadline.open(store); !g.catchUp() {
			return false
		}
	default:
		if err := g.fence.Permit(wall.Add(lasts), lasts); err != nil {
			if isGone(err) { // the next check counts the loss
				g.distrustedUntil = g.now() + distrustTime
			}
			g.renewAt = 0
			g.fail(err)
			return false
		}
		g.deadline.done(until)
		g.permitEnd, g.granted = now+lasts, until
	}
	g.setState(FenceOpen)
	g.failures.set(fault.VIPFence, nil)
	return g.now() < g.permitEnd // the permit may have expired during the kernel call
}

// catchUp learns of the permits that Set has stored, and reports whether Set stores them.
func (g *guard) catchUp() bool {
	end, lease, ok := g.deadline.stored()
	if ok {
		g.permitEnd, g.granted = end, lease
	}
	return ok
}

// withdraw shuts a trusted fence. Any other fence is rebuilt after the removal of the addresses, because
// the kernel is slow to refuse a transaction on a missing table.
func (g *guard) withdraw() {
	switch {
	case g.trusted():
		g.shut()
	case g.built:
		g.distrust()
	}
}

// shut ends the permit.
func (g *guard) shut() {
	g.deadline.close()
	err := g.fence.Shut()
	if isGone(err) {
		g.lost(err)
		return
	}
	if err != nil {
		g.fail(err)
		return
	}
	g.noteShut()
}

func (g *guard) noteShut() {
	g.permitEnd = 0
	g.deadline.done(0)
	g.setState(FenceShut)
	g.failures.set(fault.VIPFence, nil)
}

// ensure rebuilds the fence if a part is missing and reports whether the fence is complete.
func (g *guard) ensure() bool {
	if !g.built {
		return g.build()
	}
	err := g.fence.Check()
	if err != nil && !isGone(err) {
		g.fail(err)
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

// build replaces the fence with a new one, which is shut, and renews an owner's permit.
func (g *guard) build() bool {
	err := g.fence.Build(slices.Collect(maps.Keys(g.covered)), g.admitted)
	g.built = err == nil
	if err != nil {
		g.deadline.close() // a permit means nothing without a fence
		g.fail(err)
		return false
	}
	if g.deadline.close() { // Set may have stored a permit since Build ended the last one
		_ = g.fence.Shut() // that cannot fail; the next check reports a missing filter
	}
	g.noteShut()
	return g.onBuild()
}

// cover makes a complete fence cover every VIP and reports whether it does. It leaves out an address
// that the host had before the address became a VIP, because that may be the address by which the
// host is reached. Addresses that are already covered stay covered.
func (g *guard) cover(r request, p plan) bool {
	if r.version == 0 {
		return true
	}
	keep := map[netip.Addr]bool{}
	var more, less []netip.Addr
	for _, a := range p.ours {
		keep[a.Addr()] = true
	}
	for a := range p.served {
		keep[a] = true
	}
	for _, a := range r.all {
		addr := a.Addr()
		if !keep[addr] && !g.covered[addr] && !p.foreign[addr] {
			more = append(more, addr)
		}
		keep[addr] = true
	}
	for _, a := range p.ours {
		if !g.covered[a.Addr()] {
			more = append(more, a.Addr())
		}
	}
	// Without the ownership record, a VIP of the previous process looks foreign until it expires.
	maps.DeleteFunc(g.leftovers, func(a netip.Addr, _ bool) bool { return g.now() >= g.leftoversEnd || !slices.Contains(p.expiring, a) })
	g.waits = false
	for a := range g.covered {
		switch {
		case keep[a]:
		case g.leftovers[a]:
			g.waits = true
		default:
			less = append(less, a)
		}
	}
	if len(more)+len(less) == 0 {
		return true
	}
	if err := g.fence.Change(more, less); err != nil {
		g.built = false // the covered addresses are unknown
		g.fail(err)
		return false
	}
	for _, a := range more {
		g.covered[a] = true
	}
	for _, a := range less {
		delete(g.covered, a)
	}
	return true
}

// admit makes the fence admit the packets that r describes, and reports whether it succeeded.
func (g *guard) admit(r fence.RealServer) bool {
	if r.Equal(g.admitted) {
		return true
	}
	if err := g.fence.Admit(r); err != nil {
		g.built = false // the admitted packets are unknown
		g.fail(err)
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

// setState sets the state to publish. With the fence switched off in the configuration, the
// state is FenceOff once the fence is known to be gone.
func (g *guard) setState(f Fence) {
	if !g.enabled && f != FenceUnknown {
		f = FenceOff
	}
	g.state = f
}

func (g *guard) fail(err error) {
	g.setState(FenceUnknown)
	g.failures.set(fault.VIPFence, err)
}
