// Package serverorder lets directors tell each other in which order their kernels got the real servers. The choices
// of the schedulers sh and dh depend on it.
package serverorder

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	patience = time.Second
	// leasePoll is how soon a wait ends when this director gets a lease, which role.Reader does not signal.
	leasePoll = 5 * time.Millisecond
)

// A Kernel lists the destinations of a service, the newest first.
type Kernel interface {
	Destinations(ctx context.Context, key ipvs.ServiceKey) ([]ipvs.DestinationEntry, error)
}

// An Order has the servers of a service in one director's kernel, the oldest first.
type Order struct {
	Service ipvs.ServiceKey  `json:"service"`
	Servers []netip.AddrPort `json:"servers"`
	Owner   bool             `json:"owner"`
}

// An Exchange asks and answers for one director. Services have the operator's keys.
type Exchange struct {
	Node   peers.Node
	Role   role.Reader
	Table  func() ipvs.Table
	Kernel Kernel // nil = it gives no order
}

// Answer returns the orders of the services that this director can read from its kernel. The active director counts as
// the owner of firewall marks and anycast addresses.
func (e Exchange) Answer(ctx context.Context, services []ipvs.ServiceKey) ([]Order, error) {
	if e.Kernel == nil {
		return nil, nil
	}
	table := e.Table()
	slots := e.Role.Get().Slots
	owned := role.Owned(e.Role, boottime.Now())
	var orders []Order
	for _, key := range services {
		entries, err := e.Kernel.Destinations(ctx, table.KernelKey(key))
		if err != nil {
			continue
		}
		order := Order{Service: key, Owner: owned.Has(slots.Home(key.Addr))}
		for _, entry := range slices.Backward(entries) {
			order.Servers = append(order.Servers, entry.Addr)
		}
		orders = append(orders, order)
	}
	return orders, ctx.Err()
}

// Ask implements reconcile.ServerOrder. It returns the order of each service's owner, or else that of another director.
// It asks them all, because a director that has just started knows neither the owners nor who is reachable.
func (e Exchange) Ask(ctx context.Context, services []ipvs.ServiceKey) map[ipvs.ServiceKey][]netip.AddrPort {
	if e.serves() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	others := slices.DeleteFunc(peers.Directors(e.Node.State()), func(m cluster.Member) bool { return m.Local })
	answers := make(chan []Order, len(others))
	for _, m := range others {
		go func() {
			// A director that fails gives no order.
			orders, _ := peers.Call[[]Order](ctx, e.Node, m.ID, peers.ServerOrder, services)
			answers <- orders
		}()
	}
	best := map[ipvs.ServiceKey][]netip.AddrPort{}
	fromOwner := map[ipvs.ServiceKey]bool{}
	poll := time.Tick(leasePoll)
	for open := len(others); open > 0 && len(fromOwner) < len(services); {
		select {
		case orders := <-answers:
			open--
			for _, o := range orders {
				if o.Owner {
					fromOwner[o.Service] = true
				}
				if o.Owner || best[o.Service] == nil {
					best[o.Service] = o.Servers
				}
			}
		case <-poll:
			if e.serves() {
				return best
			}
		case <-ctx.Done():
			return best
		}
	}
	return best
}

// serves reports whether clients may be waiting for this director's table.
func (e Exchange) serves() bool {
	r := e.Role.Get()
	return r.Active || r.Serves || role.Owned(e.Role, boottime.Now()) != 0
}
