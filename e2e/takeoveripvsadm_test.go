package e2e_test

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// An oldHost is a director that balances with ipvsadm alone, before its agent starts. It has the services of heldTable.
type oldHost struct {
	*node
	rules     string
	addresses [][2]string // interface and prefix
	vips      string      // the keys that the operator adds to the imported table
	flows     []netlab.Conn

	group string // of the VIPs
	early bool   // the addresses are removed before the apply
	late  bool   // the cluster already serves another VIP
}

func newOldHost(n *node) *oldHost {
	o := &oldHost{node: n, group: api.DefaultGroup, addresses: [][2]string{{"eth1", "10.1.0.1/24"}, {"eth1", "fd01::1/64"}}}
	o.vips, _, _ = strings.Cut(heldTable, "services:")
	for i, to := range heldServices {
		method, servers := []string{"-g", "-m", "-i"}[i/2], []string{"10.9.0.%d:80", "[fd09::%d]:80"}[i%2]
		if method == "-m" {
			servers = []string{"10.1.0.%d:80", "[fd01::%d]:80"}[i%2]
		}
		o.add("-t "+to.String(), "", servers, method)
		o.addresses = append(o.addresses, [2]string{"eth0", netip.PrefixFrom(to.Addr(), to.Addr().BitLen()).String()})
		o.flows = append(o.flows, netlab.Conn{To: to})
	}
	return o
}

// add adds a service with the servers 21 and 22 to the rules.
func (o *oldHost) add(service, options, servers, method string) {
	o.rules += fmt.Sprintf("-A %s -s rr %s\n", service, options)
	for _, last := range []int{21, 22} {
		o.rules += fmt.Sprintf("-a %s -r %s %s\n", service, fmt.Sprintf(servers, last), method)
	}
}

// The services of addOtherKinds.
var (
	flowService     = netip.MustParseAddrPort("10.9.0.101:53")
	markService     = netip.MustParseAddrPort("10.9.0.100:81")
	templateService = netip.MustParseAddrPort("10.9.0.100:82")
)

// addOtherKinds adds a service for UDP, one with a firewall mark, and a persistent one.
func (o *oldHost) addOtherKinds() {
	l := o.lab
	o.add("-u "+flowService.String(), "", "10.1.0.%d:53", "-m")
	o.add("-f 7", "", "10.9.0.%d:0", "-g")
	o.add("-t "+templateService.String(), "-p 600", "10.9.0.%d:82", "-g")
	o.flows = append(o.flows, netlab.Conn{To: flowService, UDP: true}, netlab.Conn{To: markService})
	for _, last := range []string{"21", "22"} {
		l.serveOn(l.prefix+"r"+last, "81")
		l.serveOn(l.prefix+"r"+last, "82")
		udp := &netlab.Server{Host: l.prefix + "n" + last}
		must(l.t, udp.Listen("udp", ":53"))
		l.t.Cleanup(udp.Close)
	}
	for _, n := range l.nodes {
		l.runIn(n.ns, "nft", "table ip marks { chain marks { type filter hook prerouting priority -150; ip daddr 10.9.0.100 tcp dport 81 meta mark set 7; }; }")
	}
}

// restore gives the kernel of n the rules.
func (o *oldHost) restore(n *node) {
	o.lab.t.Helper()
	file := n.dir + ".rules"
	must(o.lab.t, os.WriteFile(file, []byte(o.rules), 0o600))
	o.lab.runIn(n.ns, "sh", "-c", "ipvsadm -R <"+file)
}

// serve makes the host a load balancer.
func (o *oldHost) serve() {
	o.lab.t.Helper()
	o.restore(o.node)
	for _, a := range o.addresses {
		args := []string{"addr", "add", a[1], "dev", a[0]}
		if strings.Contains(a[1], ":") { // a VIP must not be the source of tunnels
			args = append(args, "nodad", "preferred_lft", "0")
		}
		o.lab.runIn(o.ns, "ip", args...)
	}
}

func (o *oldHost) removeAddresses() {
	o.lab.t.Helper()
	for _, a := range o.addresses {
		o.lab.runIn(o.ns, "ip", "addr", "del", a[1], "dev", a[0])
	}
}

// table imports the running kernel.
func (o *oldHost) table() string {
	o.lab.t.Helper()
	var out []byte
	o.lab.net().Do(o.ns, func() (err error) {
		out, err = exec.Command(os.Getenv("IPVS_HA_BIN"), "import", "ipvsadm").Output()
		return err
	})
	return o.vips + string(out)
}

// openSilent opens three of each kind of flow, which are silent after their first answer. They end if they reach another server.
func (l *lab) openSilent(ns string, kinds []netlab.Conn) (idle []session) {
	l.t.Helper()
	for i := range 3 * len(kinds) {
		kind := &kinds[i/3]
		c := &netlab.Conn{To: kind.To, UDP: kind.UDP, Pinned: true}
		must(l.t, c.Open(ns))
		l.t.Cleanup(c.Close)
		if err := c.Ping(deadAfter); err != nil {
			l.t.Fatalf("%s: %v", c, err)
		}
		idle = append(idle, c)
	}
	return idle
}

// survive ends the test unless all sessions answer.
func (l *lab) survive(what string, sessions []session) {
	l.t.Helper()
	if lost, why := netlab.Lost(sessions, 2*deadAfter); len(lost) > 0 {
		l.logs()
		l.t.Fatalf("%s: %d of %d connections are lost: %v", what, len(lost), len(sessions), why)
	}
}

// makeActive makes n the active director of a cluster that has no table yet.
func (l *lab) makeActive(n *node) {
	l.t.Helper()
	l.await(n.name+" as the active director", func() error {
		if l.awaitLeader() == n {
			return nil
		}
		out, code := n.ha("transfer", n.name)
		return unless(code == 0, "%s", out)
	})
}

// awaitGroups waits until n owns the groups, and their VIPs wait for another program or have started.
func (n *node) awaitGroups(waiting bool, groups ...string) {
	n.lab.t.Helper()
	n.lab.await(fmt.Sprintf("%v on %s (waiting: %t)", groups, n.name, waiting), func() error {
		s, err := n.status()
		for _, group := range groups {
			if owner := s.Owner(group); owner == nil || owner.Node != n.name || owner.VIPsWait != waiting {
				return fmt.Errorf("%s: %+v, %v", group, owner, err)
			}
		}
		return nil
	})
}

// awaitSuccess repeats a command until it exits with 0.
func (n *node) awaitSuccess(args ...string) {
	n.lab.t.Helper()
	n.lab.await(fmt.Sprint("success of ", args), func() error {
		out, code := n.ha(args...)
		return unless(code == 0, "%s", out)
	})
}

// takeOver follows docs/reference/ipvsadm.md with a new cluster in which active is the active director.
func (o *oldHost) takeOver(active *node) {
	l := o.lab
	l.t.Helper()
	table := o.table()
	l.startAll()
	l.makeActive(active)
	if o.late {
		active.mustHA("vip", "add", "10.9.0.110")
		table = strings.Replace(table, "vips:\n", "vips:\n  - {address: 10.9.0.110}\n", 1)
	}
	if o.early {
		o.removeAddresses()
	}
	o.mustApply(o.withStrictService(table), "apply", "--yes", "-f", "-")
	if o.late {
		time.Sleep(15 * time.Second) // the standby compares its connections many times
		o.mustHA("transfer", o.name)
	} else if !o.early {
		o.awaitGroups(true, o.group)
	}
	if !o.early {
		o.awaitSuccess("status", "sync", "--check")
		o.removeAddresses()
	}
	o.mustApply(table, "apply", "--yes", "-f", "-")
	o.awaitSuccess("status", "--check")
	o.awaitSuccess("status", "sync", "--check")
}

// withStrictService makes the first service remove each server that is not known to be healthy.
func (o *oldHost) withStrictService(table string) string {
	first := "  - service: tcp://" + heldServices[0].String() + "\n"
	if !strings.Contains(table, first) {
		o.lab.t.Fatalf("the table lacks %q:\n%s", first, table)
	}
	return strings.Replace(table, first, first+"    checks: [tcp]\n    health: {fail_open: never, when_down: remove}\n", 1)
}

// TestTakeoverFromIpvsadm takes over a host with busy and idle connections, and then moves the VIPs. In make test-all,
// TestHeldConnections begins with such a takeover.
func TestTakeoverFromIpvsadm(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	const inGroup = `vips: []
groups:
  web:
    vips: [10.9.0.100, 10.9.0.101, 10.9.0.102, "fd09::100", "fd09::101", "fd09::102",
      {address: 10.1.0.1/24, network: inside}, {address: "fd01::1/64", network: inside}]
    prefer: [d2, d1]
    failback: 1s
`
	for _, tt := range []struct {
		name      string
		formation formation
		active    int  // the old host is 0
		daemons   bool // the second host has the same rules, and receives the connections
		early     bool // see oldHost
		late      bool
		group     bool // that fails back to the second host
		then      event
	}{
		{name: "old host active", formation: aPair, then: hostLoss},
		{name: "old host active with daemons", formation: aPair, daemons: true, then: transfer},
		{name: "other host active", formation: aPair, active: 1, then: transfer},
		{name: "other host active with daemons", formation: threeNodes, active: 1, daemons: true, then: hostLoss},
		{name: "addresses removed first", formation: aPair, active: 1, early: true, then: hostLoss},
		{name: "addresses removed first with daemons", formation: threeNodes, active: 1, early: true, daemons: true, then: transfer},
		{name: "cluster in service", formation: aPair, active: 1, late: true, then: transfer},
		{name: "group", formation: aPair, active: 1, group: true},
		{name: "group with addresses removed first", formation: aPair, active: 1, group: true, early: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := newLab(t, tt.formation, heldServers, urgent, withProfile("wan"))
			old, second := newOldHost(l.nodes[0]), l.nodes[1]
			old.addOtherKinds()
			old.serve()
			if tt.daemons {
				old.restore(second)
				old.ipvsadm("--start-daemon", "master", "--mcast-interface", "eth0", "--syncid", "9")
				second.ipvsadm("--start-daemon", "backup", "--mcast-interface", "eth0", "--syncid", "9")
			}
			for _, n := range l.nodes {
				n.noSync = !tt.daemons
			}
			if tt.group {
				old.vips, old.group = inGroup, "web"
			}
			old.early, old.late = tt.early, tt.late

			woken, idle := l.openSilent(l.client, old.flows), l.openSilent(l.client, old.flows)
			busy := slices.DeleteFunc(l.openSilent(l.client, old.flows), func(c session) bool { return c.UDP })
			for _, c := range busy {
				go c.KeepBusy(func() time.Duration { return 3 * pingInterval }, 3*deadAfter)
			}
			server := func() string { // of a new connection, after which only the template is left
				first := l.openSilent(l.client, []netlab.Conn{{To: templateService}})
				for _, c := range first {
					c.Close()
				}
				return first[0].Far().Server
			}
			// Another client takes the first server, which a kernel without the template would choose again.
			l.host(l.prefix+"c3", "10.9.0.52")
			l.openSilent(l.prefix+"c3", []netlab.Conn{{To: templateService}})
			chosen := server()

			old.takeOver(l.nodes[tt.active])
			l.survive("the takeover", woken)

			if tt.group {
				second.awaitGroups(false, "web")
			} else {
				l.strike(tt.then, old.node)
				l.awaitOther(old.node)
			}
			moved := time.Now()
			l.survive("the first move", slices.Concat(idle, woken))
			l.await("answers to the busy connections", func() error {
				for _, c := range busy {
					must(t, c.Stats().Err)
					if c.Stats().Last.Before(moved) {
						return fmt.Errorf("%s has none", c)
					}
				}
				return nil
			})
			if now := server(); now != chosen {
				t.Errorf("the persistent client has moved from %s to %s", chosen, now)
			}
		})
	}
}
