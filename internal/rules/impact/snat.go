package impact

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/natsets"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// sourcesOf returns the addresses that the servers of s see instead of the clients'. s may be nil.
func sourcesOf(s *ipvs.Service) []netip.Addr {
	if s == nil {
		return nil
	}
	return s.SourceAddresses()
}

// sourceOf returns the lowest address that the servers of s see instead of the clients', if there is one. s may be nil.
func sourceOf(s *ipvs.Service) netip.Addr {
	if s == nil {
		return netip.Addr{}
	}
	a, _ := s.SourceAddress()
	return a
}

// hostWide names what the first service with snat, the first pool and the first port list, change for all traffic of the directors.
func hostWide(old, next ipvs.Table) (list []api.Warning) {
	if next.UsesSNAT() && !old.UsesSNAT() {
		list = append(list, api.Warning{Code: HostWide, Message: "with the first snat service, each director turns on connection tracking, which makes all packets cost more, " +
			"and sets net.ipv4.vs.conntrack and conntrack's sysctls for TCP windows and timeouts, and enlarges conntrack's table when it gets crowded; see docs/reference/snat.md"})
		list = append(list, besideSNAT(next)...)
	}
	if next.UsesSNATPool() && !old.UsesSNATPool() {
		list = append(list, api.Warning{Code: HostWide, Message: "with the first snat of several addresses, each director shortens conntrack's TIME_WAIT to 65 s (nf_conntrack_tcp_timeout_time_wait) " +
			"and enlarges its table (nf_conntrack_max, nf_conntrack_buckets), for all connections of the host; see docs/reference/snat.md"})
	}
	if next.UsesPortLists() && !old.UsesPortLists() {
		list = append(list, api.Warning{Code: HostWide, Message: "with the first port list, each director adds nftables rules, which make all packets to it cost more, " +
			"and replace the firewall marks of the list's packets; see docs/reference/port-lists.md"})
	}
	return list
}

// besideSNAT names what connection tracking does to the services of t that have no snat.
func besideSNAT(t ipvs.Table) []api.Warning {
	var w warnings
	for s := range t.Services() {
		warn := func(text string) {
			w.add(s.Key, api.Warning{Code: HostWide, Message: "beside snat, " + text})
		}
		switch {
		case !s.SNAT.IsZero() || len(s.Destinations) == 0:
			continue
		case natsets.Untracked(s):
			warn("the packets are untracked, so a firewall that opens the port only for the state new drops them; see docs/reference/firewall.md")
			continue
		case slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return !masq(d) }):
			warn("the packets for droute and tunnel are invalid after the SYN, and firewalls such as ufw drop those; see docs/reference/firewall.md")
		}
		warn("each connection takes a conntrack entry, even when the table is 90 % full and snat is held back; check net.netfilter.nf_conntrack_max")
	}
	return w.list("service")
}

// otherSource describes what it does to the connections of have if its servers see another address, or returns "".
func otherSource(have, want *ipvs.Service) string {
	was, is := sourcesOf(have), sourcesOf(want)
	gone := slices.DeleteFunc(slices.Clone(was), func(a netip.Addr) bool { return slices.Contains(is, a) })
	seen := "the clients' addresses"
	switch {
	case len(have.Destinations) == 0, len(gone) == 0 && have.SNAT.IsZero() == want.SNAT.IsZero():
		return ""
	case len(is) > 0 && slices.Equal(gone, []netip.Addr{want.Key.Addr}) && !bool(want.NoVIP): // it stays a VIP
		return fmt.Sprintf("the servers will see %s as the source of new connections; open ones keep %s", shorten.Sentence(is, 3, netip.Addr.String), gone[0])
	case len(gone) < len(was):
		return "snat loses " + shorten.Sentence(gone, 3, netip.Addr.String) + ", so the open connections with such a source may break"
	case len(is) > 0:
		seen = shorten.Sentence(is, 3, netip.Addr.String)
	}
	return "the servers will see " + seen + " as the source, so open connections may break"
}
