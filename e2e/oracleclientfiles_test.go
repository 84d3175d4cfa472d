package e2e_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// The servers of a site, by their index. All services share them.
const (
	realServers = 3
	sorryServer = realServers // never fails
	noServer    = -1
)

// A drawnSite is a keepalived.conf with services, and the state of its real servers.
type drawnSite struct {
	services []*drawnService
	servers  [realServers + 1]serverWorld
	mistyped bool // all checks go to a closed port
}

// A serverWorld is what has happened to a server.
type serverWorld struct {
	sick       bool // only its check fails
	silent     bool // the host drops all packets
	weightless bool
	deleted    bool
}

// A drawnService is a virtual_server with the features that real files have.
type drawnService struct {
	port       int
	address    string // "address", "fwmark" or "group"
	protocol   string
	scheduler  string
	forward    string
	weights    [realServers]int
	checked    bool
	persistent bool
	granular   bool   // a network counts as one client
	inhibit    string // "", "all", or "first" for only that server
	sorry      int    // a server, or noServer
	quorum     int
	hysteresis int
	flags      []string
	reversed   bool // the file lists the highest address first
}

func drawSite(r *rand.Rand, services int) *drawnSite {
	site := &drawnSite{}
	for n := range services {
		site.services = append(site.services, drawService(r, 1001+n))
	}
	return site
}

func drawService(r *rand.Rand, port int) *drawnService {
	s := &drawnService{
		port:       port,
		address:    drawn(r, "address", "address", "address", "address", "fwmark", "group"),
		protocol:   drawn(r, "TCP", "TCP", "TCP", "UDP"),
		scheduler:  drawn(r, "rr", "rr", "wrr", "wlc", "lc", "sh", "mh"),
		forward:    drawn(r, "DR", "DR", "NAT", "TUN"),
		weights:    drawn(r, [realServers]int{1, 1, 1}, [realServers]int{1, 1, 1}, [realServers]int{2, 1, 3}),
		checked:    r.IntN(8) > 0,
		persistent: r.IntN(2) == 0,
		inhibit:    drawn(r, "", "", "", "", "all", "first"),
		sorry:      drawn(r, noServer, noServer, noServer, noServer, sorryServer, sorryServer, 0),
		quorum:     drawn(r, 1, 1, 1, 2),
		reversed:   r.IntN(3) == 0,
	}
	s.granular = s.persistent && r.IntN(3) == 0
	if s.quorum > 1 {
		s.hysteresis = r.IntN(2)
	}
	if s.udp() && s.countsConnections() { // finished flows would count for minutes, and starve a server
		s.scheduler = "wrr"
	}
	mayOps := s.udp() && s.address != "fwmark" && !s.persistent && s.forward != "NAT" // no answer would be translated
	for flag, fits := range []bool{mayOps, s.hashes(), true} {
		if r.IntN(3) == 0 && fits {
			s.flags = append(s.flags, []string{"ops", s.scheduler + "-fallback", "alpha"}[flag])
		}
	}
	return s
}

func (s *drawnService) udp() bool    { return s.protocol == "UDP" }
func (s *drawnService) hashes() bool { return s.scheduler == "sh" || s.scheduler == "mh" }

func (s *drawnService) countsConnections() bool { return strings.HasSuffix(s.scheduler, "lc") }

// inhibits reports whether keepalived gives a server weight 0 instead of removing it.
func (s *drawnService) inhibits(server int) bool {
	return s.inhibit == "all" && server != sorryServer || s.inhibit == "first" && server == 0
}

// strict reports whether the import must give the service both fail_open: never and when_down: remove.
func (s *drawnService) strict() bool { return s.checked && s.inhibit == "" && s.sorry != 0 }

// serverAddress differs with NAT, because the answers from that address must pass the director.
func serverAddress(server int, forward string) string {
	if forward == "NAT" {
		return fmt.Sprint("10.9.0.", 31+server)
	}
	return fmt.Sprint("10.9.0.", 21+server)
}

// text returns the file, and the number of the line at which each service begins.
func (site *drawnSite) text() (text string, lines []int) {
	text = "vrrp_instance VI_1 {\nstate MASTER\ninterface eth0\nvirtual_router_id 51\npriority 100\nvirtual_ipaddress {\n" + oracleVIP + "\n}\n}\n"
	for _, s := range site.services {
		lines = append(lines, strings.Count(text, "\n")+1)
		text += site.block(s)
	}
	return text, lines
}

func (site *drawnSite) block(s *drawnService) string {
	var b strings.Builder
	switch s.address {
	case "fwmark":
		fmt.Fprintf(&b, "virtual_server fwmark %d {\n", s.port)
	case "group":
		fmt.Fprintf(&b, "virtual_server_group g%d {\n%s %[1]d\n}\nvirtual_server group g%[1]d {\n", s.port, oracleVIP)
	default:
		fmt.Fprintf(&b, "virtual_server %s %d {\n", oracleVIP, s.port)
	}
	fmt.Fprintf(&b, "delay_loop 1\nprotocol %s\nlb_algo %s\nlb_kind %s\n", s.protocol, s.scheduler, s.forward)
	if s.persistent {
		b.WriteString("persistence_timeout 3600\n")
	}
	if s.granular {
		b.WriteString("persistence_granularity 255.255.255.0\n")
	}
	if s.quorum > 1 {
		fmt.Fprintf(&b, "quorum %d\nhysteresis %d\n", s.quorum, s.hysteresis)
	}
	for _, flag := range s.flags {
		b.WriteString(flag + "\n")
	}
	if s.inhibit == "all" {
		b.WriteString("inhibit_on_failure\n")
	}
	if s.sorry != noServer && !site.servers[s.sorry].deleted {
		fmt.Fprintf(&b, "sorry_server %s %d\n", serverAddress(s.sorry, s.forward), s.port)
	}
	order := []int{0, 1, 2}
	if s.reversed {
		slices.Reverse(order)
	}
	for _, n := range order {
		if !site.servers[n].deleted {
			b.WriteString(site.realServer(s, n))
		}
	}
	return b.String() + "}\n"
}

func (site *drawnSite) realServer(s *drawnService, n int) string {
	text := fmt.Sprintf("real_server %s %d {\nweight %d\n", serverAddress(n, s.forward), s.port, site.weight(s, n))
	if s.inhibit == "first" && n == 0 {
		text += "inhibit_on_failure\n"
	}
	port := checkedPort
	if site.mistyped {
		port--
	}
	if s.checked {
		text += fmt.Sprintf("TCP_CHECK {\nconnect_ip %s\nconnect_port %d\nconnect_timeout 1\nretry 1\ndelay_before_retry 0.2\n}\n", serverAddress(n, "DR"), port)
	}
	return text + "}\n"
}

func (site *drawnSite) weight(s *drawnService, server int) int {
	if w := site.servers[server]; w.weightless || w.deleted {
		return 0
	}
	return s.weights[server]
}

// fails reports whether the checks of s fail for a server.
func (site *drawnSite) fails(s *drawnService, server int) bool {
	w := site.servers[server]
	return s.checked && server != sorryServer && (w.sick || w.silent || site.mistyped)
}

func (w serverWorld) String() string {
	var states []string
	for i, holds := range []bool{w.sick, w.silent, w.weightless, w.deleted} {
		if holds {
			states = append(states, []string{"sick", "silent", "weightless", "deleted"}[i])
		}
	}
	return cmp.Or(strings.Join(states, "+"), "well")
}

func (site *drawnSite) anyServer(is func(serverWorld) bool) bool {
	return slices.ContainsFunc(site.servers[:], is)
}

// healthyWeight returns what counts for the quorum of s.
func (site *drawnSite) healthyWeight(s *drawnService) (sum int) {
	for n := range realServers {
		if !site.fails(s, n) {
			sum += site.weight(s, n)
		}
	}
	return sum
}

// A siteStep is a failure, a return or an edit.
type siteStep struct {
	action string
	server int
}

// The actions of a siteStep. Most of them toggle a state.
const (
	stepSicken    = "check"
	stepSilence   = "power"
	stepBlip      = "blip" // the check fails and passes again while the clients are idle
	stepWeight    = "weight"
	stepDelete    = "delete"
	stepOutage    = "outage" // all checks fail
	stepMistype   = "mistype"
	stepScheduler = "scheduler"
)

func (site *drawnSite) drawStep(r *rand.Rand) siteStep {
	for {
		step := siteStep{server: r.IntN(realServers)}
		step.action = drawn(r, stepSicken, stepSicken, stepSicken, stepSicken, stepSilence, stepBlip, stepWeight, stepWeight, stepDelete, stepOutage, stepScheduler)
		w := site.servers[step.server]
		if w != (serverWorld{}) && r.IntN(2) == 0 { // or most servers would soon be out
			step.action = []string{stepDelete, stepSilence, stepSicken, stepWeight}[slices.Index([]bool{w.deleted, w.silent, w.sick, w.weightless}, true)]
		}
		anotherIsDeleted := !w.deleted && site.anyServer(func(o serverWorld) bool { return o.deleted })
		unfit := step.action == stepBlip && (w.sick || w.silent) || step.action == stepDelete && anotherIsDeleted
		if !unfit {
			return step
		}
	}
}
