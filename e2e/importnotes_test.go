package e2e_test

// These tests follow the notes of the import that clients could notice. The list of all notes is in internal/importer/keepalived/followed_test.go.

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func importingIPVS(t *testing.T, file string, options ...option) *importedSite {
	t.Helper()
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	if options == nil {
		options = []option{aPair}
	}
	return newLab(t, options...).importing(file)
}

var (
	onTheDirectors = []string{"10.9.0.11 80", "10.9.0.12 80"}
	onTheServers   = []string{"10.9.0.21 80", "10.9.0.22 80"}
)

// removeOwnAddress follows the note for directors that are real servers, and have had the VIP on that device.
func (s *importedSite) removeOwnAddress(device string) {
	s.t.Helper()
	s.onDirectors("ip address add 10.9.0.100/32 dev " + device)
	s.note(`remove the address that you have added yourself`)
	s.onDirectors("ip address delete 10.9.0.100/32 dev " + device)
}

// TestImportNoteOfMarks has two directors that are also the servers. Each marks all but the other's packets, with a mark of its own.
func TestImportNoteOfMarks(t *testing.T) {
	s := importingIPVS(t, pairInstance("10.9.0.100", "")+checkedService("fwmark 1", "DR", "", onTheDirectors...))
	s.serveOnDirectors(80)
	setMark := func(n *node, mark string) {
		s.runIn(n.ns, "nft", fmt.Sprintf("add table ip marks; delete table ip marks; table ip marks { chain in { type filter hook prerouting priority -150; "+
			"ip daddr 10.9.0.100 ether saddr != %s meta mark set %s; }; }", s.net().MAC(s.otherDirector(n).ns, "eth0"), mark))
	}
	setMark(s.nodes[0], "1")
	setMark(s.nodes[1], "2")

	setMark(s.nodes[1], s.quote(`sets the mark (\d+)\. .*all need this same mark`))
	s.removeOwnAddress("lo")

	s.launch()
	s.tryMoves()
}

// TestImportNoteOfTunnels has directors that are also the servers, with the VIP on tunl0, and the rp_filter that systemd sets.
func TestImportNoteOfTunnels(t *testing.T) {
	s := importingIPVS(t, pairInstance("10.9.0.100 dev tunl0", "")+checkedService("10.9.0.100 80", "TUN", "", onTheDirectors...))
	s.serveOnDirectors(80)
	s.run("modprobe", "ipip")
	s.onDirectors("ip link set tunl0 up; sysctl -w net.ipv4.conf.tunl0.rp_filter=2")

	s.note(`10.9.0.100 is on eth0, the interface of the instance`)
	s.removeOwnAddress("tunl0")
	s.launch()
	s.await("a note of the filter", func() error {
		out, _ := s.nodes[0].ha("status")
		return unless(strings.Contains(out, "has rp_filter on tunl0"), "%s", out)
	})

	s.onDirectors(s.quote(`tunl0 must stay up.*: (sysctl .*)`))
	s.tryMoves()
}

func TestImportNoteOfADeviceWithoutARP(t *testing.T) {
	for _, device := range []string{"lo", "tunl1"} {
		t.Run(device, func(t *testing.T) {
			file := pairInstance("10.9.0.100 dev "+device, "") + checkedService("10.9.0.100 80", "DR", "", onTheServers...)
			s := importingIPVS(t, file)
			s.addServers("10.9.0.1", "10.9.0.100")

			s.convert(strings.Replace(file, s.quote(`remove "(.*)" and import again`), "", 1))

			s.launch()
			s.tryMoves()
		})
	}
}

func TestImportNoteOfNATToDirectors(t *testing.T) {
	importing := func(t *testing.T) (s *importedSite, service mapping) {
		s = importingIPVS(t, pairInstance("10.9.0.100", "")+checkedService("10.9.0.100 80", "NAT", "", onTheDirectors...))
		s.serveOnDirectors(80)
		s.onDirectors("sysctl -w net.ipv4.ip_forward=1") // as for keepalived
		return s, firstOf(s.table, "services")
	}

	t.Run("droute", func(t *testing.T) {
		s, service := importing(t)
		for _, d := range service["destinations"].([]any) {
			overlay(d.(mapping), s.parse(s.quote(`a director too.* use (forward: droute)`)))
		}

		s.launch()
		s.tryMoves()
	})

	t.Run("snat", func(t *testing.T) {
		s, service := importing(t)
		overlay(service, s.parse(s.quote(`a director too.* add (snat: auto) to the service.* a move of the VIP can end the connections`)))

		s.launch()
		s.tryMovesWith(func(held []session) { // the note has warned of this; they must not hang
			for _, session := range held {
				if err := session.Ping(patience); !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("%v: want a reset, got %v", session, err)
				}
			}
		})
	})
}

const multicastInstance = "vrrp_instance VI_1 {;interface eth0;virtual_router_id 51;virtual_ipaddress {;10.9.0.100;};};"

// makePair follows the note about a majority, for a file that names no hosts.
func (s *importedSite) makePair() {
	s.t.Helper()
	for _, config := range s.configs[:2] {
		delete(config["cluster"].(mapping), "expect")
	}
	s.addToDirectors("cluster: {" + s.quote(`use only two, with (pair: true)`) + "}")
}

func TestImportNoteOfNATInOneSubnet(t *testing.T) {
	s := importingIPVS(t, multicastInstance+checkedService("10.9.0.100 80", "NAT", "", onTheServers...))
	s.addServers("10.9.0.1")
	s.onDirectors("sysctl -w net.ipv4.ip_forward=1")

	s.makePair()
	overlay(firstOf(s.table, "services"), s.parse(s.quote(`in its own subnet.* add (snat: auto) to the service`)))

	s.launch()
	s.tryMoves()
}

// TestImportNoteOfTheGateway has the gateway of the real servers, 10.9.0.101, in an instance that belongs on the other host.
func TestImportNoteOfTheGateway(t *testing.T) {
	s := importingIPVS(t, pairInstance("10.9.0.100;10.9.0.102", "state MASTER;nopreempt")+
		strings.NewReplacer("VI_1", "VI_2", "51", "52").Replace(pairInstance("10.9.0.101", "nopreempt"))+
		checkedService("10.9.0.100 80", "NAT", "", onTheServers...))
	s.addServers("10.9.0.101")
	s.onDirectors("sysctl -w net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0")
	s.clients, s.group = []string{s.far}, "vi_1" // the replies to a neighbour would pass no gateway

	s.note(`If their gateway is a VIP, check that it is in the same group`)
	groups := s.table["groups"].(mapping)
	overlay(groups, s.parse("vi_1: {vips: [10.9.0.100, 10.9.0.101, 10.9.0.102]}"))
	delete(groups, "vi_2")

	s.launch()
	s.tryMoves()
}

func TestImportNoteOfAFileWithoutInstances(t *testing.T) {
	s := importingIPVS(t, checkedService("10.9.0.100 80", "DR", "", onTheServers...), withDirectors(2), urgent, routed)
	s.addServers("10.9.0.1", "10.9.0.100")

	s.note(`delete the line vips: \[\] from the table.* set vip.interface, and add the addresses to vip.allow`)
	delete(s.table, "vips")
	s.addToDirectors("vip: {interface: eth0, allow: [10.9.0.100/32]}")

	s.launch()
	s.tryMoves()
}

// addVIP adds an address to vips and to vip.allow.
func (s *importedSite) addVIP(prefix string) {
	s.table["vips"] = append(s.table["vips"].([]any), prefix)
	for _, config := range s.configs {
		vip := config["vip"].(mapping)
		vip["allow"] = append(vip["allow"].([]any), prefix)
	}
}

func TestImportNoteOfAnUnlistedAddress(t *testing.T) {
	s := importingIPVS(t, pairInstance("10.9.0.101", "")+checkedService("10.9.0.100 80", "DR", "", onTheServers...))
	s.addServers("10.9.0.1", "10.9.0.100")

	s.note(`add it to vips, and to vip.allow`)
	s.addVIP("10.9.0.100/32")

	s.launch()
	s.tryMoves()
}

// TestImportNoteOfBindto sends the checks from a second address of each host, or from the VIP of a group.
func TestImportNoteOfBindto(t *testing.T) {
	second := strings.NewReplacer("VI_1", "VI_2", "51", "52").Replace(pairInstance("10.9.0.101", "nopreempt"))
	for _, c := range []struct{ name, instances, source, group, note string }{
		{"host", pairInstance("10.9.0.100", ""), "10.9.0.31", api.DefaultGroup, `put its own address into checks.sources`},
		{"group", pairInstance("10.9.0.100", "state MASTER;nopreempt") + second, "10.9.0.101", "vi_1", `give bindto in checks.sources an address of the host`},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := importingIPVS(t, c.instances+checkedService("10.9.0.100 80", "DR", "bindto "+c.source, onTheServers...))
			s.addServers("10.9.0.1", "10.9.0.100")
			s.group = c.group

			s.note(c.note)
			for i, n := range s.nodes {
				own := fmt.Sprint("10.9.0.", 31+i)
				s.net().Address(n.ns, "eth0", own+"/24")
				overlay(s.configs[i], s.parse("checks: {sources: {bindto: "+own+"}}"))
			}

			s.launch()
			s.awaitPassed(s.awaitHealthy(), s.target, len(onTheServers))
			s.tryMoves()
		})
	}
}

// TestImportNoteOfTheSyncID takes the connections over from a keepalived on a third host.
func TestImportNoteOfTheSyncID(t *testing.T) {
	file := "global_defs {;lvs_sync_daemon eth0 VI_1 id 0;};" + multicastInstance + checkedService("10.9.0.100 80", "DR", "", onTheServers...)
	s := importingIPVS(t, file)
	s.addServers("10.9.0.1", "10.9.0.100")
	old := s.addNode("k1", "10.9.0.13")
	k := s.part(old).addKeepalived("1")
	s.write("k1/keepalived.conf", strings.ReplaceAll(file, ";", "\n"))
	s.defaultRoutes(old.ns, "10.9.0.1")
	k.launch(old)
	s.awaitClients("by keepalived", s.answering(old, nil)...)
	old.awaitDaemons("master")

	s.makePair()
	s.startAgents()
	s.applyOn(nil, s.format(s.table), "--yes", "--no-vips", "--wait", "all")
	for _, n := range s.nodes {
		s.await("backup daemon on "+n.name, func() error {
			daemons := n.ipvsadm("-l", "--daemon")
			return unless(strings.Contains(daemons, "backup"), "%s", daemons)
		})
	}
	s.runIn(old.ns, "sh", "-ec", s.quote(`run on the active keepalived host: (.*)`))

	held := s.hold()
	s.checkAlive("the restart of the sync daemon", held)
	s.awaitKnown(held, s.nodes...)
	s.applyOn(nil, s.format(s.table), "--yes")
	old.kill(syscall.SIGTERM)
	s.checkAlive("the takeover", held)
	s.tryMoves()
}

// birdByPrefix is BIRD on a director that announces the address from any interface in a list, as it may have done for keepalived.
const birdByPrefix = `router id 10.1.%[1]d.2;
protocol device {}
protocol bfd { interface "*" { interval 100 ms; multiplier 3; }; }
protocol direct { interface %[2]s; ipv4; }
protocol bgp {
	local as 65001; neighbor 10.1.%[1]d.1 as 65000; bfd on; connect delay time 1; connect retry time 2; error wait time 1, 8;
	ipv4 { import none; export where net = 192.0.2.6/32; };
}
`

func TestImportNoteOfAnycast(t *testing.T) {
	const commands = `quorum_up "ip addr add 192.0.2.6/32 dev lo";quorum_down "ip addr del 192.0.2.6/32 dev lo";protocol`
	for name, interfaces := range map[string]string{"all interfaces": `"*"`, "only lo": `"lo"`} {
		t.Run(name, func(t *testing.T) {
			file := strings.Replace(checkedService("192.0.2.6 80", "TUN", "", "10.8.0.21 80"), "protocol", commands, 1)
			s := importingIPVS(t, file, withDirectors(2), anycast(1))
			vips, server := anycastVIPs[:1], s.backends[0]
			s.clients, s.target = []string{s.client}, netip.AddrPortFrom(vips[0], 80)
			awaitRoute := func(when string, to ...*node) {
				s.await("route "+when, func() error { return s.routes(vips, to...) })
				if len(to) > 0 {
					s.awaitClients(when)
				}
			}

			s.startRouting()
			begin := s.quote(`exclude ipvs-hidden.* begin it with: (.*)`)
			for i, n := range s.directors {
				s.routing[n][0].cleanup()
				s.startBIRD(n.ns, fmt.Sprintf(birdByPrefix, i+1, begin+" "+interfaces))
			}

			s.launch()
			awaitRoute("at the start", s.directors...)
			held := s.hold()
			for _, n := range s.directors {
				n.kill(syscall.SIGTERM)
				awaitRoute("without the agent of "+n.name, s.but(n)...)
				s.checkAlive("the stop of "+n.name, held)
				n.start()
				awaitRoute("after the return of "+n.name, s.directors...)
			}

			server.kill()
			awaitRoute("without a quorum")
			server.start()
			awaitRoute("with a quorum", s.directors...)
		})
	}
}

// TestImportNoteOfTheHostWithoutVIP has a service whose only server is the host itself, at an address that a router sends to
// one director or the other.
func TestImportNoteOfTheHostWithoutVIP(t *testing.T) {
	s := importingIPVS(t, pairInstance("10.9.0.101", "")+checkedService("192.0.2.1 80", "DR", "", "10.9.0.11 80"))
	s.serveOnDirectors(80)
	s.clients, s.target = []string{s.far}, netip.MustParseAddrPort("192.0.2.1:80")
	s.runIn(s.gateway, "ip", "route", "add", "192.0.2.1", "via", "10.9.0.101")

	s.note(`give it the servers of all hosts as destinations, and add its address to vips and to vip.allow`)
	s.addVIP("192.0.2.1/32")
	service := firstOf(s.table, "services")
	service["destinations"] = append(service["destinations"].([]any), s.parse("{address: '10.9.0.12:80', forward: droute}"))

	s.launch()
	s.tryMoves()
}
