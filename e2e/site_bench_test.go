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
	loadStep       = 10 * time.Millisecond
	stepsPerSecond = int(time.Second / loadStep)
	// In a shorter life, the agent would send one record for the opening and the closing of a connection.
	shortLife = 5 // steps
	// siteHeld is the number of real connections that are opened at a time.
	siteHeld = 40
	// siteTimeout keeps the idle connections for longer than any run.
	siteTimeout = 2 * time.Hour
	// siteStart is the time after which the agents have done what they do only when they take over.
	siteStart = 15 * time.Second
)

// The real connections of a site go to this service and server.
var siteService, siteServer = netip.MustParseAddrPort(pairVIP + ":80"), netip.MustParseAddrPort("10.9.0.21:80")

// A site is a pair of directors under a steadyLoad. The load runs only in calls of step, on the benchmark's goroutine.
type site struct {
	*lab
	b       *testing.B
	load    steadyLoad
	player  *player
	shares  map[int]time.Duration // of the player in the time for which it sends a frame, by steadyLoad.short
	active  *node
	standby *node

	translations func(*node) int // counts those that a standby has; nil = nothing copies any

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

	frames := 7 // of a connection
	if load.method == "droute" {
		frames = 4
	}
	s := &site{lab: l, b: b, load: load, shares: map[int]time.Duration{}}
	for _, rate := range []int{load.short, load.later} { // now, because a fence would see the frames too
		together := max(rate, load.halfOpen)/stepsPerSecond + 1
		s.shares[rate] = l.playersShare(b, load.method, together) / time.Duration(frames)
	}
	return s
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

// tableGrows reports whether each host has a hash table of its own, which the kernel enlarges up to conn_tab_bits.
func tableGrows() bool {
	_, err := os.Stat("/proc/sys/net/ipv4/vs/conn_lfactor")
	return err == nil
}

// reloadIPVS drops the entries of earlier sites, which would slow down this one, and sizes the table.
func reloadIPVS(b *testing.B, load steadyLoad) {
	bits := load.bits
	if tableGrows() {
		bits = packagedBits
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

	if load.method == "snat" {
		s.translations = (*node).tracked
	}

	s.startAll()
	s.mustTake(table)
	s.serveFrom(s.awaitOwners(s.group())[s.group()])
	s.awaitPaths(s.active, "cluster")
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
	s.due = time.Now()
	if s.load.short == 0 { // the base of a ratio has a few connections; an idle cost that is subtracted has none
		s.hold()
	}
	idle = s.average(siteStart)

	s.hold()
	s.fill()
	return idle, s.steadyCost()
}

// steadyCost runs the load until entries expire as fast as they come, and returns its cost from then on.
func (s *site) steadyCost() steadyCost {
	s.loaded = true
	s.due = time.Now()
	cost := s.average(s.load.settling())

	s.checkWork(s.load.entries(), s.load.synced())
	return cost
}

// restingSecond opens the connections that stay open, and returns the owner's typical cost without the load.
func (s *site) restingSecond() float64 {
	s.due = time.Now()
	s.hold()
	s.fill()

	s.due = time.Now()
	s.keepUp(siteStart)
	return s.typicalSecond()
}

// briefCost returns the owner's instructions for a connection, without its expiry and without comparisons.
func (s *site) briefCost(resting float64) float64 {
	return (s.loadedSecond() - resting) / float64(s.load.short) * 1e6
}

// loadedSecond runs the load for far less time than a closed connection lasts, and returns the owner's typical cost.
func (s *site) loadedSecond() float64 {
	s.loaded = true
	s.due = time.Now()
	s.keepUp(time.Second)
	cost := s.typicalSecond()

	s.checkWork(s.player.opened, s.player.opened)
	return cost
}

// crowdTable adds crowdedEntries to the hash table. They belong to a further host, so that all systems have the same
// number, whatever they copy.
func (s *site) crowdTable() {
	n := s.newNode("crowd", "10.9.0.19", s.prefix+"crowd")
	s.host(n.ns, n.address)
	s.b.Cleanup(func() { s.net().RemoveHost(n.ns) })

	s.runIn(n.ns, "sh", "-c", "ipvsadm -A -t 10.9.0.100:80 -s rr; for i in 21 22; do ipvsadm -a -t 10.9.0.100:80 -r 10.9.0.$i -g; done")
	n.fill(crowdedEntries)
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

	part := func(rate int) int { return rate*(s.steps+1)/stepsPerSecond - rate*s.steps/stepsPerSecond }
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
func (s *site) checkWork(entries, synced int) {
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
	require("entries of the owner", s.player.entries(s.active.kernel()), entries*most/100)
	require("entries of the standby", s.player.entries(s.standby.kernel()), synced*most/100)
	if s.translations != nil {
		require("translations of the standby", s.translations(s.standby), synced*most/100)
	}

	if late := time.Since(s.due); len(short) > 0 || late > 5*time.Second {
		s.logs()
		s.b.Fatalf("the load is %v late; too few: %s", late, strings.Join(short, ", "))
	}
}
