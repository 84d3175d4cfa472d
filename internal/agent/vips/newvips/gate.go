// Package newvips keeps a new VIP waiting while another program, such as keepalived, has the address on a director.
//
// A VIP has started once a director has passed it to its ingress.Path. It stays started as long as the table has it,
// whatever other programs do. Until then no director adds it, fences it or counts it in its fitness.
//
// A group that is not in service yet starts on the director that had its addresses, or else its connections.
//
// Nothing is replicated. A director asks the others about each VIP that is new to it, and starts the VIP if one of them
// has, or if no other program has the address on any of them. For a director that is silent, it
// asks the network whether that host answers for the address. After a restart, the ownership record of package vip
// says what had started, so a failover never waits for a question.
//
// carriers.go finds the director on which a group should start, and steer.go brings the group there.
package newvips

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Host is this host's network. *ingress.Network implements it.
type Host interface {
	// Recorded returns the VIPs of the previous process.
	Recorded() []netip.Addr
	// Occupied returns the addresses that other programs have on the VIP interfaces.
	Occupied() (map[netip.Addr]bool, error)
	// Answering returns the other hosts that answer for the addresses. It does not wait for the limit on ARP frames: it
	// asks in the given order, and returns a nil value for each address that it had no room to ask about.
	Answering(ctx context.Context, all []vip.Address) (map[netip.Addr]net.HardwareAddr, error)
}

// Node is the part of *cluster.Node that a Gate uses.
type Node interface {
	peers.Node
	Transfer(ctx context.Context, nameOrID string) error
	TransferGroup(ctx context.Context, group, nameOrID string) error
}

// Config holds what a Gate needs.
type Config struct {
	Node    Node
	Role    role.Reader
	Host    Host
	Kernel  Kernel                      // nil = it has no connections
	Scan    func(context.Context) error // repairs the kernel's services, and waits for that
	DataDir string
	Logger  *slog.Logger
}

// A Gate knows which VIPs have started. A nil Gate lets all of them pass.
type Gate struct {
	c       Config
	wake    notify.Ping
	rescan  notify.Ping
	changed notify.Change
	courses [slot.Count]course
	search  search

	counting chan struct{} // has room for the one call that reads the kernel
	tookOver atomic.Int64  // see TookOver; Run writes it

	mu       sync.Mutex // never held during I/O
	started  map[netip.Addr]bool
	revision uint64    // of the table that started belongs to
	state    fsm.State // as of the last Filter
	holders  holders
	pending  []vip.Address
	placed   *ingress.Placement // the last argument of Filter
	passed   *ingress.Placement // and its result; nil: out of date
	mark     uint64             // the revision in which the VIPs last changed; see markName
}

// New returns a Gate. Call it before the Host has got any VIPs.
func New(c Config) *Gate {
	mark, known := readMark(c.DataDir)
	g := &Gate{c: c, wake: notify.NewPing(), rescan: notify.NewPing(), counting: make(chan struct{}, 1), started: setOf(c.Host.Recorded()), revision: mark}
	if !known { // an older release has written the record
		g.revision = math.MaxUint64
	}
	return g
}

// Filter returns placed, which holds the VIPs of state, without those that have not started. Equal results are the same
// object. Call it for each new state, and after Changed.
func (g *Gate) Filter(placed *ingress.Placement, state fsm.State) *ingress.Placement {
	if g == nil {
		return placed
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	before, first := len(g.started), g.placed == nil
	forgetRemoved(g.started, g.revision, state)
	if len(g.started) != before || first || !state.Table().SameVIPs(g.state.Table()) {
		for _, group := range g.state.Table().Anycast() { // an address that leaves such a group is in service
			maps.Copy(g.started, setOf(group.VIPs))
		}
		has := addressesOf(state.Table().OwnedVIPs())
		maps.DeleteFunc(g.started, func(a netip.Addr, _ bool) bool { return !has[a] })
		if !maps.Equal(has, addressesOf(g.state.Table().OwnedVIPs())) || len(g.started) < before {
			g.mark = state.Revision()
		}
		g.passed = nil
	}
	g.state, g.revision = state, state.Revision()
	if g.passed == nil || placed != g.placed {
		g.placed = placed
		g.split()
		g.wake.Send()
	}
	return g.passed
}

// split divides g.placed into the VIPs that pass and those that are pending.
func (g *Gate) split() {
	p := *g.placed
	p.Addresses, g.pending = nil, nil
	for _, a := range g.placed.Addresses {
		if g.started[a.Addr()] {
			p.Addresses = append(p.Addresses, a)
			continue
		}
		g.pending = append(g.pending, a)
		if f, waits := g.holders.fault(a.Addr()); waits {
			p.Waiting = append(p.Waiting, f)
		} else {
			p.Undecided++
		}
	}
	g.passed = &p
}

// Changed returns a channel that is closed when Filter has a new result. To miss no change, call it first.
func (g *Gate) Changed() <-chan struct{} {
	if g == nil {
		return nil
	}
	return g.changed.Next()
}

// Pending returns the VIPs that have not started. Any director may have their connections, from another program.
func (g *Gate) Pending() map[netip.Addr]bool {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	set := make(map[netip.Addr]bool, len(g.pending))
	for _, a := range g.pending {
		set[a.Addr()] = true
	}
	return set
}

// TookOver returns when a VIP that had waited last started, as time since boot, or 0.
func (g *Gate) TookOver() time.Duration {
	if g == nil {
		return 0
	}
	return time.Duration(g.tookOver.Load())
}

// Answer serves the request peers.NewVIPs.
func (g *Gate) Answer(ctx context.Context, q Question) (a Answer, err error) {
	if g == nil {
		return a, nil
	}
	a.Loads, a.Busy = g.loads(ctx, q.Services)
	occupied, err := g.c.Host.Occupied()
	g.mu.Lock()
	defer g.mu.Unlock()
	a.Revision, a.Steers = g.revision, true
	for _, v := range q.VIPs {
		if g.started[v] {
			a.Started = append(a.Started, v)
		}
		if occupied[v] { // also if it has started: the caller may know that it was removed since
			a.Occupied = append(a.Occupied, v)
		}
	}
	return a, err
}

func setOf(list []netip.Addr) map[netip.Addr]bool {
	set := make(map[netip.Addr]bool, len(list))
	for _, a := range list {
		set[a] = true
	}
	return set
}

func listOf(set map[netip.Addr]bool) []netip.Addr {
	return slices.SortedFunc(maps.Keys(set), netip.Addr.Compare)
}

func addressesOf(vips []ipvs.VIP) map[netip.Addr]bool {
	set := make(map[netip.Addr]bool, len(vips))
	for _, v := range vips {
		set[v.Prefix.Addr()] = true
	}
	return set
}
