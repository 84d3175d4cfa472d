package ingress

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Examine implements Path.
func (l *Layer2) Examine(ctx context.Context, q impact.Question) (impact.Answer, error) {
	answer := impact.Answer{}
	var placed []vip.Address
	for _, v := range q.VIPs() {
		t, err := ipvs.Document{VIPs: &ipvs.VIPs{Listed: true, List: []ipvs.VIP{v}}}.Table()
		if err != nil {
			return nil, err
		}
		if p := l.Place(t, nil); len(p.Refused) > 0 {
			answer[v.Prefix.Addr()] = impact.Finding{Obstacle: p.Refused[0].Message}
		} else {
			placed = append(placed, p.Addresses...)
		}
	}
	network := NetworkOf(l)
	if network == nil {
		return answer, nil
	}
	occupied, err := network.Occupied()
	if err != nil {
		return nil, err
	}
	prospects, err := network.keeper.Examine(ctx, placed, inquiry(q, l.node.State().Members))
	for i, p := range prospects {
		f := impact.Finding{Obstacle: p.Obstacle, Routing: p.Routing, Present: p.Present, Own: p.Own, Subnet: p.Subnet, Diverts: p.Diverts, Absent: p.Absent}
		f.Occupied = p.Present && occupied[placed[i].Addr()]
		f.Rival = p.Rival.String()
		f.Proxy = p.Proxy.String()
		if l.cfg.Attach.On() { // in a cloud, ARP does not decide who gets the packets
			f.Proxy = cmp.Or(f.Rival, f.Proxy)
			f.Rival = ""
		}
		if p.Unasked != nil {
			f.Unasked = p.Unasked.Error()
		}
		if f != (impact.Finding{}) {
			answer[placed[i].Addr()] = f
		}
	}
	return answer, err
}

func inquiry(q impact.Question, members []cluster.Member) vip.Inquiry {
	in := vip.Inquiry{Probe: map[netip.Addr]bool{}, MACs: otherMACs(members)}
	for _, v := range q.Added {
		in.Probe[v.Prefix.Addr()] = true
	}
	for _, v := range slices.Concat(q.Added, q.Changed) {
		for _, r := range v.Routes.Items() {
			if r.Via.IsValid() {
				in.Probe[r.Via] = true
			}
		}
	}
	for _, m := range members {
		if a, err := netip.ParseAddrPort(m.Address); err == nil && m.Local {
			in.Self = a.Addr()
		} else if err == nil {
			in.Peers = append(in.Peers, a.Addr())
		}
	}
	return in
}

// Examine implements Path.
func (n None) Examine(_ context.Context, q impact.Question) (impact.Answer, error) {
	answer := impact.Answer{}
	if n.Trial {
		return answer, nil
	}
	for _, v := range q.VIPs() {
		local := host.IsLocal(v.Prefix.Addr())
		answer[v.Prefix.Addr()] = impact.Finding{Obstacle: "the configuration has no vip.interface", Abstains: true, Present: local}
	}
	return answer, nil
}
