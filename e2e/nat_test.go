package e2e_test

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestNAT holds 240 flows with source NAT, two thirds of them to port lists, through a transfer, the transfer back
// and a host loss. Two further transfers must answer every UDP query.
func TestNAT(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.First)
	s := newLab(t, threeNodes, sourceNAT, slowly)
	first := s.startWith(natTable + queryServices)
	q := s.newQueries()
	q.duringTransfer(api.DefaultGroup, s.others(first)[0])
	q.duringTransfer(api.DefaultGroup, first)

	held := s.openFlows(natHeld)
	s.transfer(api.DefaultGroup, s.others(first)[0], held)
	s.transfer(api.DefaultGroup, first, held)
	s.cutPower(first, held)
}

// TestNATMoves does the same in each formation, with each fence, and with groups. It adds times of silence, and the
// return of the lost director.
func TestNATMoves(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	cases := []struct {
		formation formation
		fence     string
		groups    bool
	}{{threeNodes, "bpf", false}, {threeNodes, "nft", false}, {aPair, "bpf", false}, {aPair, "nft", false}, {threeNodes, "bpf", true}, {aPair, "nft", true}}
	for i, c := range cases {
		name, options := fmt.Sprint(c.formation, " ", c.fence), allOf{c.formation, sourceNAT, slowly, withFence(c.fence)}
		if c.groups {
			name, options = name+" groups", append(options, ownedGroups)
		}
		t.Run(name, func(t *testing.T) {
			fullUnless(t, i == len(cases)-1) // it differs from TestNAT in every respect
			s := newLab(t, options)
			// Unless the agent prevents it, conntrack forgets a silent UDP flow. The first and the last case, which differ
			// in every respect, have the default of 30 s, except in make test-all.
			silence := 35 * time.Second
			if isInner := i > 0 && i < len(cases)-1; isInner || !testenv.Offered(testenv.Full) {
				silence = 5 * time.Second
				for _, n := range s.nodes {
					s.net().Sysctl(n.ns, "net.netfilter.nf_conntrack_udp_timeout=1", "net.netfilter.nf_conntrack_udp_timeout_stream=1")
				}
			}
			s.startWith(natTable)
			if c.groups {
				s.arrange("a", "b", false)
			}
			held := s.openFlows(natHeld)
			time.Sleep(silence)
			s.mustWork("silence", held)
			for _, group := range inFull(1, s.groups...) {
				owner := s.awaitOwners(s.groups...)[group]
				s.transfer(group, s.others(owner)[0], held)
				s.transfer(group, owner, held)
			}
			time.Sleep(silence) // the copies must last too
			group := s.groups[0]
			former := s.awaitOwners(s.groups...)[group]
			boot := s.cutPower(former, held)
			held = append(held, s.openFlows(48)...) // in a pair, through a lone director
			boot()
			s.transfer(group, former, held)
		})
	}
}

// TestNATReturn moves the VIPs to a restarted director as soon as it is eligible, as a rolling restart does. Its
// absences differ, so that it returns at different times between the owner's attempts to link to it.
func TestNATReturn(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	s := newLab(t, aPair, sourceNAT, slowly)
	former := s.startWith(natTable)
	for _, i := range inFull(2, 0, 3, 1, 4, 2, 5) {
		boot := s.cutPower(former, nil)
		time.Sleep(time.Duration(i) * 170 * time.Millisecond)
		boot()
		s.transfer(api.DefaultGroup, former, nil)
	}
}

// TestNATLostConnections: a standby's IPVS ends its copies just before a failover, as when a server is removed, but the
// translations stay. Even the clients that only wait get a reset.
func TestNATLostConnections(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	s := newLab(t, aPair, sourceNAT, slowly)
	former := s.startWith(natTable)
	heir := s.others(former)[0]
	s.net().Sysctl(heir.ns, "net.ipv4.vs.expire_nodest_conn=1")
	waiting := slices.DeleteFunc(s.openFlows(48), func(f session) bool { return f.UDP })
	time.Sleep(mature)

	s.changePort(former.ns, "eth0", netlink.LinkSetDown)
	former.kill(syscall.SIGKILL)
	heir.ipvsadm("--clear")
	s.awaitTranslated()
	if kept := heir.translated(); len(waiting) == 0 || kept < len(waiting) {
		t.Fatalf("%s has %d translations for %d sessions", heir.name, kept, len(waiting))
	}

	s.await("a reset for each session", func() error {
		for _, f := range waiting {
			if err := f.Stats().Err; !errors.Is(err, syscall.ECONNRESET) {
				return fmt.Errorf("%s: %v", f, err)
			}
		}
		return nil
	})
}

// TestNATJoin: a new director is not eligible before it has the translations of many flows, and then keeps them all.
func TestNATJoin(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	for _, flows := range []int{10_000, 50_000} {
		t.Run(fmt.Sprint(flows), func(t *testing.T) {
			fullUnless(t, flows == 10_000)
			joinAmong(t, flows)
		})
	}
}

func joinAmong(t *testing.T, flows int) {
	s := newLab(t, lateDirector, sourceNAT)
	d1, d2 := s.node("d1"), s.node("d2")
	s.startEarly(natTable)
	s.awaitTranslated()
	held := s.openFlows(natHeld)
	flood := func(when string) {
		began := time.Now()
		answered := s.programs.flood(natAddress(0, 65), s.targets()[0], flows)
		t.Logf("%s: %d answers in %v", when, answered, time.Since(began).Round(time.Millisecond))
		if seen := s.programs.flooded(); answered != flows || seen != flows {
			s.fail("%s: %d of %d flows have had an answer, and the servers have seen %d", when, answered, flows, seen)
		}
	}
	s.net().Address(s.client, "eth0", "10.9.0.65/24")
	flood("at first")

	began := time.Now()
	d2.start()
	for eligible := false; !eligible; time.Sleep(20 * time.Millisecond) {
		own, err := d2.sees(d2)
		if eligible = err == nil && own.Eligible; eligible && d2.tracked() < flows+natHeld {
			s.fail("d2 is eligible with %d of %d entries", d2.tracked(), flows+natHeld)
		}
		if time.Since(began) > comparing {
			s.fail("d2 is not eligible: %+v, %v", own, err)
		}
	}
	t.Logf("d2 is eligible %v after its start", time.Since(began).Round(time.Millisecond))
	s.awaitVoters(d1, "d1", "d2", "w1")
	s.cutPower(d1, held)
	flood("after the loss")
	s.checkMessages()
}

// syncRules guard the sync daemons, with any table.
var syncRules = regexp.MustCompile(`(?ms)^table inet ipvs-ha-sync \{.*?^\}\n`)

// anchors end with their agent.
var anchors = regexp.MustCompile(`(?ms)^table ip6? ipvs-ha-anchor .*?^\}\n`)

// expiring matches the elements of sets with timeouts. They come with a move or with traffic, and the kernel removes them.
var expiring = regexp.MustCompile(`(flags \S*timeout\n(?:\s*timeout \S+\n)?)\s*elements = \{[^}]*\}\n`)

// natState returns all that source NAT and port lists may change on a host.
func (n *node) natState() string {
	return n.lab.runIn(n.ns, "sh", "-c", "cd /proc/sys/net && grep . ipv4/vs/conntrack ipv4/vs/snat_reroute ipv4/ip_forward netfilter/nf_conntrack_tcp_* netfilter/nf_conntrack_udp_* netfilter/nf_conntrack_events") +
		expiring.ReplaceAllString(syncRules.ReplaceAllString(n.ruleset(), ""), "$1")
}

func (n *node) awaitNATState(when, want string) {
	n.lab.t.Helper()
	n.lab.await("former rules and sysctls on "+n.name+" "+when, func() error {
		if got := n.natState(); got != want {
			return fmt.Errorf("got\n%s\nwant\n%s", got, want)
		}
		return nil
	})
}

// TestNATLeavesNothing: a table without the keys changes no rule or sysctl of conntrack, and nothing is left after the
// last service that has them, or after release --all.
func TestNATLeavesNothing(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	const plain = "vips: [10.9.0.100, 10.9.0.101, '2001:db8::100', '2001:db8::101']\nservices:\n  - {service: 'tcp://10.9.0.100:90', destinations: [{address: 10.9.0.23}]}\n"
	s := newLab(t, aPair, sourceNAT, slowly, withFence("bpf"))
	s.serveOn(s.realServer("r23", "10.9.0.23", "10.9.0.100").ns, "90")
	s.net().Sysctl(s.nodes[0].ns, "net.netfilter.nf_conntrack_udp_timeout=45") // the operator's own value
	untouched := map[*node]string{}
	for _, n := range s.nodes {
		untouched[n] = n.natState()
	}
	s.startAll()
	s.mustTake(plain)
	active := s.awaitOwners(api.DefaultGroup)[api.DefaultGroup]
	direct := s.open(s.client, "10.9.0.100:90")
	for _, n := range s.nodes {
		n.awaitNATState("without the keys", untouched[n])
		if count := n.tracked(); count != 0 {
			t.Errorf("without the keys, %s has %d conntrack entries", n.name, count)
		}
	}

	full := plain + strings.TrimPrefix(natTable, "\nservices:\n")
	var flows []session
	use := func() {
		s.mustTake(full)
		s.awaitTranslated()
		flows = s.openFlows(48)
		s.mustWork("with the keys", flows)
	}
	if out := active.mustApply(full, "plan", "-f", "-"); !strings.Contains(out, "net.ipv4.vs.conntrack") {
		t.Errorf("plan does not name what changes for the whole host:\n%s", out)
	}
	use()
	active.kill(syscall.SIGTERM) // the next agent must know the former values too
	active.start()
	active = s.awaitOwners(api.DefaultGroup)[api.DefaultGroup]
	active.mustApply(plain, "apply", "-f", "-", "--allow-deletes", "99")
	for _, n := range s.nodes {
		n.awaitNATState("after the last service", untouched[n])
	}
	if err := direct.Ping(deadAfter); err != nil {
		t.Errorf("the connection of the other service: %v", err)
	}

	use()
	// The standby takes over before it stops. It ends the connections of the deleted services, and no others.
	for _, n := range append([]*node{active}, s.others(active)...) {
		used := anchors.ReplaceAllString(n.natState(), "")
		s.mustWork("before the stop of "+n.name, flows)
		n.kill(syscall.SIGTERM)
		s.runIn(n.ns, n.binary(), "release", "--config", n.dir+".yaml")
		if n.natState() != used || n.translated() < 48 {
			t.Errorf("a stop of %s has left %d translations, and\n%s", n.name, n.translated(), n.natState())
		}
		t.Log(s.runIn(n.ns, n.binary(), "release", "--all", "--config", n.dir+".yaml"))
		n.awaitNATState("after release --all", untouched[n])
		if left := n.translated(); left > 0 {
			t.Errorf("release --all has left %d translations on %s", left, n.name)
		}
	}
}

// reloadFirewall loads a ruleset while the flows are busy, and waits for the agent's rules.
func (n *node) reloadFirewall(flows []session, ruleset string) {
	l, file := n.lab, n.dir+".nft"
	l.t.Helper()
	must(l.t, os.WriteFile(file, []byte(ruleset), 0o600))

	var busy sync.WaitGroup
	var loaded atomic.Bool
	busy.Go(func() {
		for i := 0; !loaded.Load(); i++ {
			_ = flows[i%len(flows)].Send(deadAfter) // mustWork finds a flow that has ended
			time.Sleep(time.Millisecond)
		}
	})
	defer busy.Wait()
	defer loaded.Store(true)

	l.runIn(n.ns, "nft", "-f", file)
	l.await("rules on "+n.name, func() error {
		tables := l.runIn(n.ns, "nft", "list", "tables")
		return unless(strings.Contains(tables, "ipvs-ha-nat"), "%s", tables)
	})
}

// TestNATRepairs: flows survive reloads of the firewall, even while their servers send, and restarts of the agents.
func TestNATRepairs(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	for _, fence := range []string{"bpf", "nft"} {
		t.Run(fence, func(t *testing.T) {
			fullUnless(t, fence == "nft") // a flush removes that fence too
			s := newLab(t, threeNodes, sourceNAT, slowly, withFence(fence))
			s.startWith(natTable)
			held := s.openFlows(natHeld)
			for _, n := range s.nodes {
				n.reloadFirewall(held[:32], "flush ruleset")
			}
			if testenv.Offered(testenv.Full) {
				owner := s.awaitOwners(api.DefaultGroup)[api.DefaultGroup]
				owner.reloadFirewall(held[:32], "flush ruleset\n"+owner.ruleset())
			}

			whole := func(when string) *node {
				active := s.awaitOwners(api.DefaultGroup)[api.DefaultGroup]
				s.awaitTranslated()
				held = append(held, s.openFlows(16)...)
				s.mustWork(when, held)
				return active
			}
			active := whole("flush")
			for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
				active.kill(signal)
				active.start()
				active = whole("restart of the active agent, " + signal.String())
			}
			for _, n := range s.nodes {
				n.kill(syscall.SIGKILL)
			}
			s.startAll()
			s.cutPower(whole("restart of all agents"), held)
		})
	}
}

// TestNATFullTable fills the conntrack table. That shows in the status, breaks no flow, and gives no client another's
// answers.
func TestNATFullTable(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	const limit = 1000
	s := newLab(t, aPair, sourceNAT, slowly)
	restore := s.limitConntrack(limit)
	active := s.startWith(strings.Replace(natTable, "snat: auto", "snat: auto, checks: [tcp], health: {fail_open: never}", 1))
	held := s.openFlows(natHeld)
	s.net().Address(s.client, "eth0", "10.9.0.65/24")
	answered := s.programs.flood(natAddress(0, 65), s.targets()[0], 2*limit)
	if answered == 0 || answered > limit || active.tracked() >= limit {
		t.Errorf("%d of %d new flows have had an answer, and %s has %d entries", answered, 2*limit, active.name, active.tracked())
	}
	active.awaitAnswer(1, "nf_conntrack_max", "status", "--check")
	out, _ := active.ha("status")
	t.Log(out)
	s.mustWork("full table", held)
	// The agents' own connections must not need room: health checks, those to a restarted peer, and writes.
	standby := s.others(active)[0]
	standby.kill(syscall.SIGTERM)
	standby.start()
	s.await("change through "+standby.name, func() error {
		if out, code := standby.ha("vip", "add", "10.9.0.104", "--wait", "none"); code != 0 {
			return errors.New(out)
		}
		return nil
	})
	if out := active.ipvsadm("-Sn"); strings.Count(out, " -w 1") != 12 || s.awaitLeader() != active {
		s.fail("the full table has cost a server its weight, or %s its role:\n%s", active.name, out)
	}

	restore()
	active = s.awaitOwners(api.DefaultGroup)[api.DefaultGroup]
	active.awaitCheck()
	if testenv.Offered(testenv.Full) { // TestNATCrowdedTable loses the owner too
		s.cutPower(active, held)
	}
}

// TestNATNeedsForwarding: plan, service add and status name a director that does not forward.
func TestNATNeedsForwarding(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	s := newLab(t, aPair, sourceNAT, slowly)
	s.ports = nil
	active := s.startWith(tableOfVIPs(pairVIP))
	standby := s.others(active)[0]
	s.net().Sysctl(standby.ns, "net.ipv4.ip_forward=0")
	names := func(out string, _ int) error {
		for line := range strings.Lines(out) {
			if strings.Contains(line, standby.name) && strings.Contains(line, "net.ipv4.ip_forward") {
				t.Log(out)
				return nil
			}
		}
		return fmt.Errorf("no line names %s and the sysctl:\n%s", standby.name, out)
	}
	s.await("word of plan", func() error { return names(active.haInput(natTable, "plan", "-f", "-")) })
	if err := names(active.ha("service", "add", "tcp://10.9.0.100:80", "--server", "10.9.0.21", "--snat")); err != nil {
		t.Error(err)
	}
	s.await("word of status", func() error { return names(active.ha("status")) })
	s.net().Sysctl(standby.ns, "net.ipv4.ip_forward=1")
	active.awaitCheck()
}

// TestNATOnDirectors makes each director a real server and a client.
func TestNATOnDirectors(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	for _, fence := range []string{"bpf", "nft"} {
		t.Run(fence, func(t *testing.T) {
			fullUnless(t, fence == "nft") // TestNATNginxOnDirectors has the other
			s := newLab(t, threeNodes, sourceNAT, slowly, withFence(fence))
			var own, own6 string
			for i, n := range s.nodes {
				s.programs.listen(n.ns, s.ports...)
				own += fmt.Sprintf("{address: %s, forward: masq}, ", natAddress(0, 11+i))
				own6 += fmt.Sprintf("{address: '%s', forward: masq}, ", natAddress(1, 11+i))
			}
			first := s.startWith(strings.NewReplacer("[{address: 10", "["+own+"{address: 10", `[{address: "2001`, "["+own6+`{address: "2001`).Replace(natTable))
			on := func(flows []session, hosts ...*node) (these, others []session) {
				for _, f := range flows {
					if slices.ContainsFunc(hosts, func(n *node) bool { return n.ns == f.Far().Server }) {
						these = append(these, f)
					} else {
						others = append(others, f)
					}
				}
				return these, others
			}
			open := func(when string) []session {
				flows := s.openFlows(natHeld)
				for _, n := range s.nodes {
					if these, _ := on(flows, n); len(these) == 0 {
						t.Fatalf("%s: %s serves no flow", when, n.name)
					}
				}
				time.Sleep(mature) // the standbys then have copies of the translations to themselves
				s.mustWork(when, flows)
				return flows
			}
			held := open("at first")
			heir := s.others(first)[0]
			heir.mustHA("transfer", heir.name)
			s.awaitOwners(api.DefaultGroup)
			s.awaitTranslated()
			// The active director translates no source for its own server, so the flows of these two change their source.
			moved, others := on(held, first, heir)
			s.mustWork("transfer", others)
			lost, _ := netlab.Lost(moved, deadAfter)
			t.Logf("%d of %d flows to the former and the present owner are lost", len(lost), len(moved))
			closeFlows(moved)
			open("after the transfer")
			heir.consult(0).finds(0, "!server-")

			s.natServers = nil // a director's own connections are not translated
			for _, n := range s.nodes {
				for _, to := range s.targets() {
					if again, err := s.ask(n.ns, 5, nil, to); err != nil || again > 0 {
						t.Errorf("%s as a client of %s: %d of 5 requests were repeated: %v", n.name, to, again, err)
					}
				}
			}
		})
	}
}

// TestNATPortLists: only the ports of a list answer, and a client keeps its server on all of them, also after moves
// and after a change of the list.
func TestNATPortLists(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	for _, forward := range []string{"droute", "masq"} {
		t.Run(forward, func(t *testing.T) {
			fullUnless(t, forward == "droute") // TestNAT has port lists with masq
			s := newLab(t, threeNodes, sourceNAT, slowly)
			s.ports = []uint16{82, 7000, 7005, 7009}
			snat := map[int]string{0: ", snat: [10.9.0.101]", 1: ", snat: ['2001:db8::101']"}
			for _, ns := range s.natServers {
				s.programs.listen(ns, 81, 83, 6999, 7000, 7009, 7010)
				if forward == "droute" {
					s.net().Sysctl(ns, "net.ipv4.conf.all.arp_ignore=1", "net.ipv4.conf.all.arp_announce=2")
					s.net().Address(ns, "lo", "10.9.0.100/32", "2001:db8::100/128")
				}
			}
			if forward == "droute" {
				s.natServers, snat = nil, nil // they see the clients
			}
			for _, n := range s.nodes { // other software sets a mark, and requires it
				s.runIn(n.ns, "nft", `table inet other {
					chain marking { type filter hook prerouting priority mangle; meta mark set 7; }
					chain requiring { type filter hook input priority filter; tcp dport { 82, 7000-7010 } meta mark != 7 drop; }; }`)
			}
			table := func(ports string) string {
				text := "services:\n"
				for family, host := range []string{"10.9.0.100", "[2001:db8::100]"} {
					text += fmt.Sprintf("  - {service: 'tcp://%s:%s', name: list%d, scheduler: rr, persistence: {timeout: 10m}%s,\n", host, ports, family, snat[family]) +
						fmt.Sprintf("     destinations: [{address: '%s', forward: %s}, {address: '%s', forward: %[2]s}]}\n", natAddress(family, 21), forward, natAddress(family, 22))
				}
				return text
			}
			flow := func(network string, family, client int, port uint16) session {
				s.drawn++
				return &netlab.Conn{
					UDP: network == "udp", Graceful: true, From: netip.AddrPortFrom(natAddress(family, client), uint16(20_000+s.drawn)),
					To: netip.AddrPortFrom(natAddress(family, 100), port), ServerFirst: s.drawn%2 == 0,
				}
			}
			closed := func(network string, ports ...uint16) {
				t.Helper()
				for _, port := range ports {
					for family := range 2 {
						if f := flow(network, family, 61, port); s.programs.open(f, time.Second) == nil {
							t.Errorf("%s has had an answer", f)
						}
					}
				}
			}
			var held []session
			servers := map[netip.Addr]string{}
			// In another order of the clients, rr cannot repeat its first choices.
			visit := func(when string, clients ...int) {
				t.Helper()
				for _, client := range clients {
					for family := range 2 {
						for _, port := range s.ports {
							f := s.mustOpen(flow("tcp", family, client, port))
							server := f.Far().Server
							if servers[f.From.Addr()] = cmp.Or(servers[f.From.Addr()], server); servers[f.From.Addr()] != server {
								t.Errorf("%s: %s has reached %s, want %s", when, f, server, servers[f.From.Addr()])
							}
							held = append(held, f)
						}
					}
				}
				s.mustWork(when, held)
			}

			active := s.startWith(table("82,7000-7009"))
			visit("at first", 61, 62, 63, 64)
			if a, b, c := servers[natAddress(0, 62)], servers[natAddress(0, 63)], servers[natAddress(0, 64)]; a == b || b == c {
				t.Fatalf("the clients do not alternate between the servers: %v", servers)
			}
			closed("tcp", 81, 83, 6999, 7010)
			closed("udp", 82, 7005)
			for _, out := range []string{active.mustHA("get"), active.mustHA("service", "list"), active.mustHA("service", "show", "list0"), active.metrics()} {
				if !strings.Contains(out, "10.9.0.100:82,7000-7009") || strings.Contains(out, "fwmark://") {
					t.Errorf("want the list, and no mark:\n%s", out)
				}
			}

			heir := s.others(active)[0]
			heir.mustHA("transfer", heir.name)
			s.awaitOwners(api.DefaultGroup)
			visit("transfer", 62, 64, 61, 63)

			t.Log(heir.mustApply(table("83,7000-7010"), "apply", "-f", "-", "--wait", "all", "--allow-deletes", "100"))
			s.ports, held = []uint16{83, 7000, 7010}, slices.DeleteFunc(held, func(f session) bool { return f.To.Port() == 82 })
			visit("new list", 62, 64, 61, 63)
			closed("tcp", 82)

			time.Sleep(safeAge)
			powerCut(s, heir)
			s.awaitTranslated()
			visit("host loss", 62, 64, 61, 63)
		})
	}
}
