package random

import (
	"net/netip"
	"slices"
	"time"
)

// probe starts to find out all the time which directors accept packets to these VIPs. It precedes the first boot.
func (r *run) probe(vips ...string) {
	for _, vip := range vips {
		r.watched = append(r.watched, vip)
		r.probes[vip] = r.network.NewProbe(r.client, netip.MustParseAddr(frontAddress(clientNumber)), netip.MustParseAddr(vip), 50*time.Millisecond)
	}
}

// excuse says whether a pair may have two owners.
func (r *run) excuse(excused bool) {
	for _, p := range r.probes {
		p.Excuse(excused)
	}
}

// owners returns the directors that answer now.
func (r *run) owners(vip string) []*host { return r.named(r.probes[vip].Owners()) }

// history returns the successive single owners of a VIP.
func (r *run) history(vip string) []*host { return r.named(r.probes[vip].History()) }

func (r *run) named(names []string) (hosts []*host) {
	for _, name := range names {
		hosts = append(hosts, r.hosts[slices.IndexFunc(r.hosts, func(h *host) bool { return h.name == name })])
	}
	return hosts
}
