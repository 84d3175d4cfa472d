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
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/fib"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// Prospect tells what would happen if this host had to take an address.
type Prospect struct {
	Obstacle string           // why it could not; empty: it could
	Routing  string           // why it would refuse a route or a rule of the address
	Present  bool             // another program has put the address on this host
	Own      bool             // and the host has no other address in that subnet
	Rival    net.HardwareAddr // of a host outside the cluster that has the address
	Proxy    net.HardwareAddr // of one that answers for it on behalf of others; see Contested
	Unasked  error            // why the neighbours could not be asked
	Subnet   string           // what looks mistyped, given the subnets of this host
	Diverts  string           // which route or rule would send the packets to another node elsewhere
	Absent   netip.Addr       // a next hop of its routes that does not answer
}

// Inquiry is what Examine needs besides the addresses.
type Inquiry struct {
	Probe map[netip.Addr]bool // the VIPs and next hops to ask the neighbours for
	Self  netip.Addr          // this node's address in the cluster
	Peers []netip.Addr        // those of the other nodes
	MACs  []fence.MAC         // of the other nodes, which are no rivals
}

// Examine returns the prospect of each address, and changes nothing. It asks the neighbours only about addresses that
// this host could take, which takes about 100 ms, and as long again for each host that answers.
func (k *Keeper) Examine(ctx context.Context, all []Address, q Inquiry) ([]Prospect, error) {
	h, err := takeSnapshot()
	if err != nil {
		return nil, err
	}
	hops, err := k.gateways.about(ctx, all)
	if hops == nil {
		return nil, cmp.Or(err, errors.New("the routes of this host have not been read yet"))
	}
	all = withPrimaryNames(h, all)
	recorded, _ := k.recorder.current()
	list := prospects(h, all, policy{allow: k.allow, recorded: recorded, admitted: k.Status().Served, hops: hops})
	refused, diverting, err := examineRouting(ctx, h, all, k.allow, q)
	if err != nil {
		return nil, err
	}
	for i, a := range all {
		list[i].Routing, list[i].Diverts, list[i].Subnet = refused[a.subject()], diverting[a.subject()], cmp.Or(lacksIPv6(h.Links[a.Interface], a), oddSubnet(h, a))
	}
	askNeighbours(ctx, k.arp, h, all, q, list)
	return list, nil
}

// examinePatience is how long Examine waits for room in the budget. A write waits 2 s for the answer.
const examinePatience = 1300 * time.Millisecond

// maxProxyTests keeps the answer within that time if many hosts have the addresses.
const maxProxyTests = 3

// askNeighbours adds to list what the neighbours answer for the addresses in q.Probe.
func askNeighbours(ctx context.Context, budget *arplimit.Budget, h host.Snapshot, all []Address, q Inquiry, list []Prospect) {
	type segment struct {
		name string
		ipv4 bool
	}
	asked := map[segment]map[netip.Addr][]int{} // indexes of the VIPs that an answer concerns
	vips := map[segment]int{}
	for i, a := range all {
		if list[i].Obstacle != "" || h.Links[a.Interface].NoARP {
			continue
		}
		targets := []netip.Addr{a.Addr()}
		if list[i].Routing == "" { // nothing is sent for a next hop that this host refuses
			for _, r := range a.Routes.Items() {
				targets = append(targets, r.Via)
			}
		}
		s := segment{a.Interface, a.Addr().Is4()}
		vips[s]++
		for _, target := range targets {
			if q.Probe[target] {
				if asked[s] == nil {
					asked[s] = map[netip.Addr][]int{}
				}
				asked[s][target] = append(asked[s][target], i)
			}
		}
	}
	var wg sync.WaitGroup
	for s, concerned := range asked { // each VIP is in one segment
		wg.Go(func() {
			targets := slices.SortedFunc(maps.Keys(concerned), netip.Addr.Compare)
			l := belowVirtualMAC(h, h.Links[s.name])
			pace := paceOf(budget.For(vips[s]), h, l)
			pace.Deadline = time.Now().Add(examinePatience)
			found, err := neighbor.Claimants(ctx, h, l, pace, targets)

			isAsked := func(a netip.Addr) bool { return q.Probe[a] }
			test := proxyTest{h: h, l: l, pace: pace, isVIP: isAsked, limit: maxProxyTests, known: map[[6]byte]bool{}}
			for _, target := range targets {
				for _, i := range concerned[target] {
					if list[i].Unasked = err; target == all[i].Addr() {
						list[i].Rival, list[i].Proxy = strangers(ctx, test, target, found[target], q.MACs)
					} else if err == nil && found[target] == nil {
						list[i].Absent = target
					}
				}
			}
		})
	}
	wg.Wait()
}

// strangers returns a host and a proxy among those claimants of a that are no members. Either may be nil.
func strangers(ctx context.Context, test proxyTest, a netip.Addr, claimants []neighbor.Claimant, members []fence.MAC) (rival, proxy net.HardwareAddr) {
	for _, c := range claimants {
		if slices.Contains(members, fence.MAC(c.MAC)) {
			continue
		}

		// After an error, nothing proves that it is a proxy.
		if isProxy, _ := test.isProxy(ctx, a, c); isProxy {
			proxy = c.MAC[:]
		} else {
			rival = c.MAC[:]
		}
	}
	return rival, proxy
}

// prospects makes the plan that the Keeper would make once it has recorded the addresses.
func prospects(h host.Snapshot, all []Address, r policy) []Prospect {
	r.recorded, r.foresees = maps.Collect(maps.All(r.recorded)), true
	for _, a := range all {
		r.recorded[a.withoutSubnet()] = true
	}
	p := makePlan(h, all, 0, r)
	obstacles := bySubject(p.problems)
	list := make([]Prospect, len(all))
	for i, a := range all {
		present := p.foreign[a.Addr()]
		list[i] = Prospect{Obstacle: obstacles[a.subject()], Present: present, Own: present && aloneInSubnet(h, a.Addr())}
	}
	return list
}

// examineRouting returns, by VIP, why this host would not install a route or a rule, and which would divert the
// cluster's packets.
func examineRouting(ctx context.Context, h host.Snapshot, all []Address, allow []netip.Prefix, q Inquiry) (refused, diverting map[fault.Subject]string, err error) {
	accepted, disallowed := planRouting(h, all, allow)
	reader := fib.New()
	defer reader.Close()
	paths := peerPaths{}
	c := conflicts{wake: notify.NewPing(), changed: func() {}}
	_, _ = c.check(accepted) // tells read what to look for
	c.read(ctx, func(ctx context.Context, visit func(fib.Entry)) error {
		return reader.Foreign(ctx, func(e fib.Entry) {
			paths.note(e, q.Peers)
			visit(e)
		})
	})
	blocked, err := c.check(accepted)
	return bySubject(slices.Concat(disallowed, blocked)), bySubject(paths.diverted(accepted, q)), cmp.Or(err, ctx.Err())
}

func bySubject(faults []fault.Fault) map[fault.Subject]string {
	messages := map[fault.Subject]string{}
	for _, f := range faults {
		messages[f.Subject] = f.Message
	}
	return messages
}

// aloneInSubnet tells a host's own address from one that a program such as keepalived has added beside it.
func aloneInSubnet(h host.Snapshot, a netip.Addr) bool {
	return slices.ContainsFunc(h.Addresses, func(own host.Address) bool {
		return own.Prefix.Addr() == a && !own.Prefix.IsSingleIP() && !slices.ContainsFunc(h.Addresses, func(o host.Address) bool {
			return o.Prefix.Addr() != a && !o.Prefix.IsSingleIP() && o.Prefix.Contains(a)
		})
	})
}
