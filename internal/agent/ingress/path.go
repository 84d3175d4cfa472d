// Package ingress is how traffic finds this host.
//
// The director decides whether this host serves, and until when. A Path makes the network act on that decision. Layer2
// does it with ARP and neighbour discovery, and None leaves it to other programs. Package agent chooses one.
//
// Routes and clouds are no Path. Anycast addresses bypass this package and the lease: see package anycast. In a
// cloud the Path is Layer2, and package attach asks the provider to follow it.
package ingress

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Path brings the traffic for the VIPs to this host. Its methods may be called from any goroutine, and only those
// with a context may block, and Serve. Times are since boot.
type Path interface {
	// Run does the work that the other methods ask for. It gives up the VIPs when ctx ends.
	Run(ctx context.Context) error

	// TakesVIPs reports whether this path ever attracts traffic.
	TakesVIPs() bool
	// Place returns which VIPs of a table can reach this host. last is the previous result, nil for none.
	Place(t ipvs.Table, last *Placement) *Placement
	// Examine tells what speaks against VIPs on this host, before the table has them.
	Examine(ctx context.Context, q impact.Question) (impact.Answer, error)
	// Set takes the VIPs that Serve refers to. Status().Mark becomes p.Mark when each is served only under its slot.
	Set(p *Placement)
	// Serve attracts and accepts the traffic for a slot until the given time; 0 = not at all. The newest call wins.
	// If the time is earlier than before but not 0, Serve waits until the kernel enforces it.
	Serve(id slot.ID, until time.Duration)
	// ServeLocally accepts the packets for vips that other members forward to this host as a real server.
	ServeLocally(vips []netip.Addr, members []cluster.Member)

	// Prepare does the slow part of Serve in advance, without attracting traffic, and undoes it at the given time.
	Prepare(id slot.ID, until time.Duration)
	// Prepared reports whether there is nothing left to do in advance.
	Prepared(id slot.ID) bool
	// Relay makes this host relay new connections to the node with the id next, and all packets to the
	// slot's VIPs once this host has left them. It reports whether that succeeded. sources are the addresses of SNAT.
	Relay(ctx context.Context, id slot.ID, next string, sources []netip.Addr) bool
	// RelayFlows follows Relay, when the next node knows all flows from before that. It makes this host relay new UDP flows
	// too, and reports whether that succeeded.
	RelayFlows(ctx context.Context, id slot.ID) bool
	// Receive is the other end of Relay: it answers the request peers.Receive on a host that is prepared.
	Receive(ctx context.Context, id slot.ID, from []vip.Uplink) ([]vip.Uplink, error)

	// Status returns the state of the VIPs on this host.
	Status() vip.Status
	// Changed returns a channel that is closed when Status changes. To miss no change, call it first.
	Changed() <-chan struct{}
	// Resigned is like Changed, but only for the moment at which a slot's MayServe becomes false.
	Resigned() <-chan struct{}
	// Rival returns another host that attracts the traffic for a, or nil if none is found.
	Rival(ctx context.Context, a vip.Address) (*vip.Rival, error)
}

// Placement holds the table's virtual addresses on this host: those with an interface, and those without one, with the
// reason. It is immutable.
type Placement struct {
	Addresses []vip.Address
	Refused   []fault.Fault
	Unfit     bool // because of Refused

	// New VIPs are not among Addresses until they have started: see package newvips.
	Waiting   []fault.Fault // another program has these on a director
	Undecided int           // the directors are being asked about that many

	// In sets these.
	Mark     uint64
	networks map[string]cluster.Network
	counts   [slot.Count]int
	links    map[string]slot.Set
}

// In returns p with each address in its slot, and with a mark for Path.Set.
func (p Placement) In(slots *slot.Map, mark uint64) *Placement {
	p.Addresses, p.Mark, p.links = slices.Clone(p.Addresses), mark, map[string]slot.Set{}
	for i, a := range p.Addresses {
		id := slots.Of(a.Addr())
		if p.Addresses[i].Slot = id; id != slot.Waiting {
			p.counts[id]++
		}
		p.links[a.Interface] |= slot.Of(slots.Home(a.Addr()))
	}
	p.networks = networksOf(p.Addresses)
	return &p
}

// Count returns the number of addresses in a slot. p may be nil.
func (p *Placement) Count(id slot.ID) int {
	if p == nil {
		return 0
	}
	return p.counts[id]
}

// Spares reports whether only other slots have addresses on that interface. p may be nil.
func (p *Placement) Spares(id slot.ID, link string) bool {
	return p != nil && p.links[link] != 0 && !p.links[link].Has(id)
}

// dated returns p, with the time at which each of its faults began. last is the previous placement, nil for none.
func (p Placement) dated(last *Placement) *Placement {
	var before []fault.Fault
	if last != nil {
		before = last.Refused
	}
	fault.Date(p.Refused, before, time.Now())
	return &p
}
