package vip

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/vip/internal/fib"
)

// Prospect tells what would happen if this host had to take an address.
type Prospect struct {
	Obstacle string           // why it could not; empty: it could
	Routing  string           // why it would refuse a route or a rule of the address
	Present  bool             // another program has put the address on this host
	Own      bool             // and the host has no other address in that subnet
	Rival    net.HardwareAddr // of another host that answers for the address
	Unasked  error            // why the neighbours could not be asked
}

// Examine returns the prospect of each address, and changes nothing. It asks the neighbours for those in probe that
// this host could take, which takes about 100 ms.
func (k *Keeper) Examine(ctx context.Context, all []Address, probe map[netip.Addr]bool) ([]Prospect, error) {
	n, err := openNetwork()
	if err != nil {
		return nil, err
	}
	defer n.close()
	h, err := n.Read()
	if err != nil {
		return nil, err
	}
	hops, err := k.gateways.current()
	if hops == nil {
		return nil, cmp.Or(err, errors.New("the routes of this host have not been read yet"))
	}
	all = h.withPrimaryNames(all)
	recorded, _ := k.recorder.current()
	list := prospects(h, all, policy{allow: k.allow, recorded: recorded, admitted: k.Status().Served, hops: hops})
	refused, err := refusedRouting(ctx, h, all, k.allow)
	if err != nil {
		return nil, err
	}
	for i, a := range all {
		list[i].Routing = refused[a.withoutSubnet().String()]
	}

	type segment struct {
		name string
		ipv4 bool
	}
	asked := map[segment]map[netip.Addr]*Prospect{}
	for i, a := range all {
		if probe[a.Addr()] && list[i].Obstacle == "" && !h.links[a.Interface].NoARP {
			s := segment{a.Interface, a.Addr().Is4()}
			if asked[s] == nil {
				asked[s] = map[netip.Addr]*Prospect{}
			}
			asked[s][a.Addr()] = &list[i]
		}
	}
	var wg sync.WaitGroup
	for s, results := range asked {
		wg.Go(func() {
			rivals, err := whoHas(ctx, h, h.links[s.name], slices.Collect(maps.Keys(results)))
			for a, p := range results {
				p.Rival, p.Unasked = rivals[a], err
			}
		})
	}
	wg.Wait()
	return list, nil
}

// prospects makes the plan that the Keeper would make once it has recorded the addresses.
func prospects(h host, all []Address, r policy) []Prospect {
	r.recorded = maps.Collect(maps.All(r.recorded))
	for _, a := range all {
		r.recorded[a.withoutSubnet()] = true
	}
	p := makePlan(h, all, false, r)
	obstacles := byObject(p.problems)
	list := make([]Prospect, len(all))
	for i, a := range all {
		present := p.foreign[a.Addr()]
		list[i] = Prospect{Obstacle: obstacles[a.withoutSubnet().String()], Present: present, Own: present && h.aloneInSubnet(a.Addr())}
	}
	return list
}

// refusedRouting returns why this host would not install a route or a rule, by VIP.
func refusedRouting(ctx context.Context, h host, all []Address, allow []netip.Prefix) (map[string]string, error) {
	accepted, refused := planRouting(h, all, allow)
	var reader fib.Conn
	defer reader.Close()
	c := conflicts{wake: notify.NewPing(), changed: func() {}}
	_, _ = c.check(accepted) // tells read what to look for
	c.read(ctx, reader.Foreign)
	blocked, err := c.check(accepted)
	return byObject(slices.Concat(refused, blocked)), cmp.Or(err, ctx.Err())
}

func byObject(faults []fault.Fault) map[string]string {
	messages := map[string]string{}
	for _, f := range faults {
		messages[f.Object] = f.Message
	}
	return messages
}

// aloneInSubnet tells a host's own address from one that a program such as keepalived has added beside it.
func (h host) aloneInSubnet(a netip.Addr) bool {
	return slices.ContainsFunc(h.addresses, func(own hostAddress) bool {
		return own.Prefix.Addr() == a && !own.Prefix.IsSingleIP() && !slices.ContainsFunc(h.addresses, func(o hostAddress) bool {
			return o.Prefix.Addr() != a && !o.Prefix.IsSingleIP() && o.Prefix.Contains(a)
		})
	})
}
