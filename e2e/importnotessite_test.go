package e2e_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// An importedSite is a lab whose agents get only what the import prints for the first node's keepalived.conf, and
// what an operator makes of its notes.
type importedSite struct {
	*lab
	notes   []importNote
	table   mapping
	configs []mapping // in the order of the nodes

	clients []string
	target  netip.AddrPort
	group   string                   // that has the target
	served  map[string]*atomic.Int64 // messages, by the host of the server
}

type importNote struct{ Note, YAML, Table string }

type mapping = map[string]any

// pairInstance returns a vrrp_instance of d1 that knows d2, with further lines. Here a semicolon ends a line.
func pairInstance(address, more string) string {
	return "vrrp_instance VI_1 {;interface eth0;virtual_router_id 51;unicast_src_ip 10.9.0.11;unicast_peer {;10.9.0.12;};virtual_ipaddress {;" + address + ";};" + more + ";};"
}

// checkedService returns a virtual_server whose real servers have a TCP_CHECK with further lines.
func checkedService(service, kind, check string, servers ...string) string {
	text := "virtual_server " + service + " {;protocol TCP;delay_loop 1;lb_algo rr;lb_kind " + kind + ";"
	for _, server := range servers {
		text += "real_server " + server + " {;TCP_CHECK {;connect_timeout 1;" + check + ";};};"
	}
	return text + "};"
}

func (l *lab) importing(file string) *importedSite {
	l.t.Helper()
	s := &importedSite{
		lab: l, clients: []string{l.near, l.far}, target: netip.MustParseAddrPort("10.9.0.100:80"),
		group: api.DefaultGroup, served: map[string]*atomic.Int64{},
	}
	s.convert(file)
	return s
}

// convert runs the import on the first node, and fills in the addresses that the file lacks.
func (s *importedSite) convert(file string) {
	s.t.Helper()
	path := s.write("keepalived.conf", strings.ReplaceAll(file, ";", "\n"))
	run := func(flags ...string) (out, notes string) {
		var stdout, stderr strings.Builder
		cmd := exec.Command(os.Getenv("IPVS_HA_BIN"), append([]string{"import", "keepalived", path}, flags...)...)
		cmd.Stdout, cmd.Stderr = &stdout, &stderr
		if err := netlab.Enter(s.nodes[0].ns, cmd.Run); err != nil {
			s.t.Fatalf("%v: %s", err, &stderr)
		}
		return stdout.String(), stderr.String()
	}

	table, notes := run("-o", "json")
	s.table, s.notes, s.configs = s.parse(table), nil, nil
	must(s.t, json.Unmarshal([]byte(notes), &s.notes))

	configs, _ := run("--config")
	configs = strings.NewReplacer("ADDRESS-OF-THIS-HOST", s.nodes[0].address, "ADDRESS-OF-THE-OTHER-HOST", s.nodes[1].address,
		"ADDRESS-OF-THE-WITNESS", s.nodes[len(s.nodes)-1].address).Replace(configs)
	for config := range strings.SplitSeq(configs, "---\n") {
		s.configs = append(s.configs, s.parse(config))
	}
}

func (s *importedSite) parse(text string) (keys mapping) {
	s.t.Helper()
	must(s.t, yaml.Unmarshal([]byte(text), &keys))
	return keys
}

func (s *importedSite) format(keys mapping) string {
	s.t.Helper()
	text, err := yaml.Marshal(keys)
	must(s.t, err)
	return string(text)
}

// note returns the note that matches a pattern, and what the last group of the pattern has matched.
func (s *importedSite) note(pattern string) (importNote, string) {
	s.t.Helper()
	for _, n := range s.notes {
		if found := regexp.MustCompile(pattern).FindStringSubmatch(n.Note); found != nil {
			return n, found[len(found)-1]
		}
	}
	s.t.Fatalf("no note matches %s: %q", pattern, s.notes)
	return importNote{}, ""
}

// quote returns only that part of the note.
func (s *importedSite) quote(pattern string) string {
	s.t.Helper()
	_, part := s.note(pattern)
	return part
}

// firstOf returns the first entry of the list with that key.
func firstOf(keys mapping, list string) mapping { return keys[list].([]any)[0].(mapping) }

// addToDirectors adds keys to the configurations of both directors.
func (s *importedSite) addToDirectors(keys string) {
	for _, config := range s.configs[:2] {
		overlay(config, s.parse(keys))
	}
}

func (s *importedSite) onDirectors(script string) {
	s.t.Helper()
	for _, n := range s.nodes[:2] {
		s.runIn(n.ns, "sh", "-ec", script)
	}
}

// serveAt runs an echo server on a port of each host.
func (s *importedSite) serveAt(port int, hosts ...string) (servers []*netlab.Server) {
	s.t.Helper()
	for _, host := range hosts {
		count := cmp.Or(s.served[host], &atomic.Int64{})
		server := &netlab.Server{Host: host, Saw: func(uint16, netip.AddrPort, []byte) { count.Add(1) }}
		must(s.t, server.Listen("tcp", fmt.Sprint(":", port)))
		s.t.Cleanup(server.Close)
		s.served[host] = count
		servers = append(servers, server)
	}
	return servers
}

func (s *importedSite) serveOnDirectors(port int) []*netlab.Server {
	s.t.Helper()
	return s.serveAt(port, s.nodes[0].ns, s.nodes[1].ns)
}

// addServers adds the real servers .21 and .22, with a default route, and with these addresses for direct routing.
func (s *importedSite) addServers(gateway string, vips ...string) (hosts []string) {
	s.t.Helper()
	for _, last := range []string{"21", "22"} {
		host := s.drouteHost("r"+last, "10.9.0."+last, vips...)
		s.defaultRoutes(host, gateway)
		hosts = append(hosts, host)
	}
	s.serveAt(80, hosts...)
	return hosts
}

// startAgents adds only a timing that suits a busy machine, and a socket for each checker.
func (s *importedSite) startAgents() {
	s.t.Helper()
	for i, n := range s.nodes {
		overlay(s.configs[i], s.parse("cluster: {"+strings.TrimPrefix(unhurried, ",")+"}"))
		hasCommands := s.configs[i]["track"] != nil || s.configs[i]["checks"] != nil || s.inCloud && !n.isWitness()
		if hasCommands {
			overlay(s.configs[i], s.parse("checks: {socket: "+n.dir+".checker}"))
		}

		n.imported = s.format(s.configs[i])
		must(s.t, n.accepts())
		if hasCommands {
			n.checker()
		}
		n.start()
	}
}

func (s *importedSite) launch() {
	s.t.Helper()
	s.startAgents()
	s.applyOn(nil, s.format(s.table), "--yes", "--wait", "all")
}

// awaitHealthy returns the owner of the target, once the other director is ready and the status has no complaint.
func (s *importedSite) awaitHealthy() *node {
	s.t.Helper()
	var owner *node
	s.await("healthy site", func() error {
		if out, code := s.nodes[0].ha("status", "--check"); code != 0 {
			return fmt.Errorf("%s", out)
		}
		status, err := s.nodes[0].status()
		if err != nil || status.Owner(s.group) == nil {
			return fmt.Errorf("no owner: %v", err)
		}
		owner = s.node(status.Owner(s.group).Node)
		for _, n := range status.Nodes {
			n := n.For(s.group)
			ready := n.Eligible && (s.vipOnly || n.Connections != nil && n.Connections.Known)
			if !ready && !s.node(n.Name).isWitness() {
				return fmt.Errorf("%+v", n)
			}
		}
		return unless(len(status.Nodes) == len(s.nodes), "%d nodes", len(status.Nodes))
	})
	return owner
}

// awaitClients waits until several new connections of each client get their answers, from all these hosts and no other.
func (s *importedSite) awaitClients(when string, servers ...string) {
	s.t.Helper()
	s.await("service "+when, func() error {
		for _, count := range s.served {
			count.Store(0)
		}
		for _, client := range s.clients {
			for range 4 {
				if err := netlab.Enter(client, func() error { return request(s.target, time.Second) }); err != nil {
					return fmt.Errorf("%s: %w", client, err)
				}
			}
		}

		var got []string
		for host, count := range s.served {
			if count.Load() > 0 {
				got = append(got, host)
			}
		}
		slices.Sort(got)
		return unless(slices.Equal(got, servers), "%v have answered, want %v", got, servers)
	})
}

// answering returns the hosts that should get clients while owner has the target, and lost is without power.
func (s *importedSite) answering(owner, lost *node) []string {
	if s.vipOnly {
		return []string{owner.ns}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.served)), func(host string) bool { return lost != nil && host == lost.ns })
}

func (s *importedSite) otherDirector(n *node) *node { return s.others(n)[0] }

// hold opens connections that each director knows.
func (s *importedSite) hold() (sessions []session) {
	s.t.Helper()
	for _, client := range s.clients {
		sessions = append(sessions, s.open(client, s.target.String()), s.open(client, s.target.String()))
	}
	s.mature(sessions, s.nodes[:2]...)
	return sessions
}

// tryMoves tries the clients before and after a transfer, which IPVS connections must survive, and after the loss of the new owner.
func (s *importedSite) tryMoves() {
	s.t.Helper()
	s.tryMovesWith(func(held []session) { s.checkAlive("a transfer", held) })
}

func (s *importedSite) tryMovesWith(afterTransfer func(held []session)) {
	s.t.Helper()
	first := s.awaitHealthy()
	second := s.otherDirector(first)
	s.awaitClients("at the start", s.answering(first, nil)...)

	var held []session
	if !s.vipOnly {
		held = s.hold()
	}
	first.mustHA("transfer", second.name, "--group", s.group)
	s.awaitClients("after a transfer", s.answering(second, nil)...)
	if held != nil {
		afterTransfer(held)
	}
	if owner := s.awaitHealthy(); owner != second {
		s.t.Fatalf("the VIP has returned to %s", owner.name)
	}

	s.net().Cable(second.ns, false)
	s.awaitClients("after the loss of the owner", s.answering(first, second)...)
}
