package e2e_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

const (
	loadStep = 10 * time.Millisecond
	// In a shorter life, the agent would send one record for the opening and the closing of a connection.
	shortLife = 5 // steps
	// siteHeld is the number of real connections that are opened at a time.
	siteHeld = 40
	// siteTimeout keeps the idle connections for longer than any run.
	siteTimeout = 2 * time.Hour
)

// The real connections of a site go to this service and server.
var siteService, siteServer = netip.MustParseAddrPort(pairVIP + ":80"), netip.MustParseAddrPort("10.9.0.21:80")

// A site is a pair of directors under a steadyLoad. The load runs only in calls of step, on the benchmark's goroutine.
type site struct {
	*lab
	b       *testing.B
	load    steadyLoad
	player  *player
	share   time.Duration // of the player in the time for which it sends a frame
	active  *node
	standby *node

	held []session
	idle []played

	loaded bool
	due    time.Time  // the next step
	steps  int        // with the load
	recent [][]played // the short connections of the last steps
}

// newSite builds the hosts of a site.
func newSite(b *testing.B, load steadyLoad, options ...option) *site {
	reloadIPVS(b, load)
	slacken(b)
	l := newLab(b, append(options, routed, playedHosts)...)
	b.Cleanup(l.releaseIPVS)
	l.run("nft", "add table netdev guest; delete table netdev guest") // see sendersShare

	switch server := l.prefix + "r"; load.method {
	case "droute":
		l.realServer("r", siteServer.Addr().String(), pairVIP)
	case "masq":
		l.host(server, siteServer.Addr().String())
		l.net().Sysctl(server, "net.ipv4.conf.all.accept_redirects=0", "net.ipv4.conf.eth0.accept_redirects=0")
		l.runIn(server, "ip", "route", "add", "10.9.0.60", "via", pairVIP)
		l.serve(server)
	case "snat":
		l.host(server, siteServer.Addr().String())
		l.serve(server)
	}

	const together = 7 // about the connections of a step
	frames := 7        // of a connection
	if load.method == "droute" {
		frames = 4
	}
	return &site{lab: l, b: b, load: load, share: l.playersShare(b, load.method, together) / time.Duration(frames)}
}

// releaseIPVS lets the next site unload IPVS, and leaves it no conntrack entries. The hosts may outlive their lab.
func (l *lab) releaseIPVS() {
	for _, n := range l.nodes {
		if l.keepalived != nil {
			l.keepalived.signal(n, syscall.SIGKILL)
		}
		n.cleanup()

		l.runIn(n.ns, "sh", "-c", "ipvsadm --stop-daemon master; ipvsadm --stop-daemon backup; ipvsadm --clear")
		l.net().Do(n.ns, func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) })
	}
}

// reloadIPVS drops the entries of earlier sites, which would slow down this one, and sizes the table. Each comparison reads
// all buckets, so needless ones would make an idle pair dear, and a load look cheap beside it.
func reloadIPVS(b *testing.B, load steadyLoad) {
	bits := 18
	if _, err := os.Stat("/proc/sys/net/ipv4/vs/conn_lfactor"); err != nil && load.short == 0 { // with that file, the table grows as needed
		bits = 12
	}

	must(b, retry(patience, time.Second, func() error {
		out, err := exec.Command("sh", "-c", fmt.Sprint("rmmod ip_vs_rr; rmmod ip_vs && modprobe ip_vs conn_tab_bits=", bits)).CombinedOutput()
		return unless(err == nil, "reload ip_vs: %s", out)
	}))
}

// startSite starts a pair of ipvs-ha.
func startSite(b *testing.B, load steadyLoad, programs option) *site {
	s := newSite(b, load, aPair, withVIPs, urgent, withSecret, slowly, programs)
	table := playedTable(load.method) + serviceWith(load.method, siteService, siteServer) + fmt.Sprintf("timeouts: {tcp: %v}\n", siteTimeout)
	if load.group != "" {
		table += fmt.Sprintf("groups: {%s: {vips: [%s]}}\n", load.group, pairVIP)
	}

	s.startAll()
	s.mustTake(table)
	s.serveFrom(s.awaitOwners(s.group())[s.group()])
	s.awaitPaths(s.active, "cluster")
	return s
}

// startKeepalivedSite starts a pair of keepalived with the kernel's sync daemons. Masquerade stands for snat.
func startKeepalivedSite(b *testing.B, load steadyLoad) *site {
	s := newSite(b, load, keepalivedPair)
	kind := map[string]string{"droute": "DR", "masq": "NAT", "snat": "NAT"}[load.method]
	service := func(address netip.AddrPort, servers ...netip.AddrPort) string {
		text := fmt.Sprintf("virtual_server %s %d {\nlb_algo rr\nlb_kind %s\nprotocol TCP\n", address.Addr(), address.Port(), kind)
		for _, server := range servers {
			text += fmt.Sprintf("real_server %s %d {\n}\n", server.Addr(), server.Port())
		}
		return text + "}\n"
	}
	s.keepalived.services = service(floodService, playedServersOf(load.method)...) + service(siteService, siteServer)

	for _, n := range s.nodes {
		n.ipvsadm("--set", fmt.Sprint(int(siteTimeout.Seconds())), "0", "0")
		if load.method == "snat" {
			s.net().Sysctl(n.ns, "net.ipv4.vs.conntrack=1")
			s.runIn(n.ns, "nft", "table ip own { chain postrouting { type nat hook postrouting priority srcnat; ct original ip daddr "+pairVIP+" masquerade; }; }")
		}
	}

	s.keepalived.start()
	s.serveFrom(s.keepalived.owner())
	return s
}

func (s *site) group() string { return cmp.Or(s.load.group, api.DefaultGroup) }

// serveFrom names the first owner.
func (s *site) serveFrom(owner *node) {
	s.active, s.standby = owner, s.others(owner)[0]
	s.player = s.newPlayer(s.b, owner, s.load.method)
}

// measure returns the cost of the site without its load, and with it.
func (s *site) measure() (idle, busy steadyCost) {
	const starting = 15 * time.Second // what the agents need only while they take over must not count
	s.due = time.Now()
	if s.load.short == 0 { // the base of a ratio has a few connections; an idle cost that is subtracted has none
		s.hold()
	}
	idle = s.average(starting)

	s.hold()
	s.fill()
	s.loaded = true
	s.due = time.Now()
	busy = s.average(s.load.settling())

	s.checkWork()
	return idle, busy
}

// hold opens real connections.
func (s *site) hold() {
	for range siteHeld {
		s.held = append(s.held, s.open(s.near, siteService.String()))
		s.step()
	}
}

// fill opens the connections that stay open.
func (s *site) fill() {
	const together = 25
	for len(s.idle) < s.load.idle {
		batch := s.player.open(min(together, s.load.idle-len(s.idle)))
		s.player.play(batch, playedSegment{false, tcpACK, 1, 1, 0}) // by default, the kernel syncs a connection at its third packet
		s.idle = append(s.idle, batch...)
		time.Sleep(loadStep)
	}
}

// step waits for the next step, and plays its part of the load. It also waits without a load, so that its wake-ups
// are part of the idle cost.
func (s *site) step() {
	s.due = s.due.Add(loadStep)
	time.Sleep(time.Until(s.due))
	if !s.loaded {
		return
	}

	const perSecond = int(time.Second / loadStep)
	part := func(rate int) int { return rate*(s.steps+1)/perSecond - rate*s.steps/perSecond }
	s.player.knock(part(s.load.halfOpen))
	s.recent = append(s.recent, s.player.open(part(s.load.short)))
	s.steps++

	if len(s.recent) > shortLife {
		s.player.finish(s.recent[0])
		s.recent = s.recent[1:]
	}
}

// keepUp runs the load for that long.
func (s *site) keepUp(span time.Duration) {
	for end := time.Now().Add(span); time.Now().Before(end); {
		s.step()
	}
}

// checkWork fails unless the site has carried its whole load: work that is left out is cheap.
func (s *site) checkWork() {
	var short []string
	require := func(what string, has, want int) {
		s.b.Logf("%s: %d, of which %d are required", what, has, want)
		if has < want {
			short = append(short, what)
		}
	}
	require("forwarded frames", s.player.forwarded(), s.player.frames)

	// The last connections may still be on their way.
	const most = 99 // %
	require("entries of the owner", s.player.entries(s.active.kernel()), s.load.entries()*most/100)
	require("entries of the standby", s.player.entries(s.standby.kernel()), s.load.synced()*most/100)
	if s.load.method == "snat" && s.keepalived == nil {
		require("translations of the standby", s.standby.tracked(), s.load.synced()*most/100)
	}

	if late := time.Since(s.due); len(short) > 0 || late > 5*time.Second {
		s.logs()
		s.b.Fatalf("the load is %v late; too few: %s", late, strings.Join(short, ", "))
	}
}
