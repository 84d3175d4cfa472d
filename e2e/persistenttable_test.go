package e2e_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func stickyServices(snat bool) []*stickyService {
	tcp, udp, both := []string{"tcp"}, []string{"udp"}, []string{"tcp", "udp"}
	const netmask, prefix = "netmask: 255.255.255.0", "prefix: 64"
	all := []*stickyService{
		{key: "tcp://10.9.0.100:81", ports: []uint16{81}, protocols: tcp, forward: "masq"},
		{key: "tcp://10.9.0.100:82", ports: []uint16{82}, protocols: tcp, mask: netmask},
		{key: "udp://10.9.0.100:82", ports: []uint16{82}, protocols: udp},
		{key: "tcp+udp://10.9.0.100:83,84", ports: []uint16{83, 84}, protocols: both},
		{key: "fwmark://4", ports: []uint16{85, 86}, protocols: tcp, mask: netmask},
		{key: "tcp://[2001:db8::100]:82", family: 1, ports: []uint16{82}, protocols: tcp},
		{key: "tcp://[2001:db8::100]:83,84", family: 1, ports: []uint16{83, 84}, protocols: tcp, mask: prefix},
		{key: "fwmark6://6", family: 1, ports: []uint16{85, 86}, protocols: both},
	}
	if snat {
		all = append(all, &stickyService{key: "tcp://10.9.0.100:87", ports: []uint16{87}, protocols: tcp, forward: "snat"})
	}
	return all
}

// startStickyRun starts a cluster. Any 24 seeds in a row have each combination of formation, groups, transport and stay.
func startStickyRun(t *testing.T, seed uint64) *stickyRun {
	nodes := []formation{threeNodes, aPair}[seed%2]
	groups := seed/2%2 == 1
	transport := []string{"cluster", "multicast"}[seed/4%2]
	stay := seed%3 == 0
	snat := seed%5 >= 3
	t.Logf("seed %d: %s, groups %t, transport %s, stay %t, snat %t", seed, nodes, groups, transport, stay, snat)

	r := &stickyRun{plot: rand.New(rand.NewPCG(seed, 1)), habits: rand.New(rand.NewPCG(seed, 2))}
	options := allOf{nodes, routed, withVIPs, urgent, withProfile("wan"), unstretched}
	r.groupOf = [2]string{api.DefaultGroup, api.DefaultGroup}
	if groups {
		options = append(options, ownedGroups)
		r.groupOf = [2]string{"a", "b"}
	}
	r.lab = newLab(t, options)
	r.servers = r.addStickyHosts(80, 81, 82, 83, 84, 85, 86, 87)
	for _, n := range r.nodes {
		r.equip(n)
	}
	table := fmt.Sprintf("sync: {transport: %s}\ntimeouts: {tcp_fin: %v, udp: %v}\n", transport, stickyFinTimeout, stickyUDPTimeout)
	if stay {
		table += "persistent_clients: stay\n"
	}
	if groups {
		r.groupKeys = natGroups // with stickyGateway
	} else {
		table += fmt.Sprintf("vips: [%s, %s, %q]\n", pairVIP, stickyGateway, pairVIP6)
	}
	table += stickyTable
	for _, s := range stickyServices(snat) {
		s.forward = cmp.Or(s.forward, "droute")
		s.timeout = drawSeconds(r.plot, 15, 30, 30, 75)
		s.removes = r.plot.IntN(3) == 0 || stay
		s.stay = stay
		table += s.entry(r.servers)
		r.addClients(s)
	}
	r.routeAnswers()
	r.startWith(table)
	r.awaitStandbys()
	r.awaitService()
	r.awaitServers()
	r.began = time.Now()
	return r
}

// stickyGateway is the VIP to which the servers send their answers with NAT, because they have the other one themselves.
const stickyGateway = "10.9.0.101"

// The services on port 80 only show whether a VIP is served.
const stickyTable = `
checks: {alive: {tcp: {}, port: 79, interval: 3s, timeout: 2s, rise: 1, fall: 1}}
services:
  - {service: "tcp://10.9.0.100:80", destinations: [10.9.0.31]}
  - {service: "tcp://[2001:db8::100]:80", destinations: ["2001:db8::21", "2001:db8::22"]}
`

// entry returns the service's line in the table.
func (s *stickyService) entry(servers []*stickyServer) string {
	keys := "checks: [alive], health: {when_down: drain}"
	switch {
	case s.forward == "snat":
		keys = "snat: [" + stickyGateway + "]"
	case s.removes:
		keys = "checks: [alive], health: {when_down: remove}"
	}
	var list string
	for _, server := range servers {
		if s.troubled() {
			list += fmt.Sprintf("{address: %q, forward: %s}, ", natAddress(s.family, server.number), s.forward)
		} else {
			list += server.spare().String() + ", "
		}
	}
	return fmt.Sprintf("  - {service: %q, scheduler: rr, persistence: {timeout: %v, %s}, %s, destinations: [%s]}\n", s.key, s.timeout, s.mask, keys, list)
}

// equip does what a director does at boot.
func (r *stickyRun) equip(n *node) {
	r.net().Sysctl(n.ns, "net.ipv4.ip_forward=1", "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.eth0.send_redirects=0")
	r.runIn(n.ns, "ip", "route", "add", "10.7.0.0/16", "via", "10.9.0.65")
	r.runIn(n.ns, "nft", `table inet marks { chain in { type filter hook prerouting priority -150
		ip daddr `+pairVIP+` tcp dport 85-86 meta mark set 4
		ip6 daddr `+pairVIP6+` meta l4proto { tcp, udp } th dport 85-86 meta mark set 6; }; }`)
}

// routeAnswers makes the servers answer the clients of masq through the owner.
func (r *stickyRun) routeAnswers() {
	for _, s := range r.servers {
		r.runIn(s.checked.ns, "ip", "route", "add", "default", "via", stickyGateway, "table", "81")
		r.runIn(s.checked.ns, "ip", "rule", "add", "sport", "81", "table", "81")
	}
}
