package e2e_test

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A takeover replaces a running keepalived pair, whose client holds 200 connections, following the steps in
// docs/migration.md.
type takeover struct {
	*keepalived
	table string   // from keepalived.conf
	parts []string // from keepalived.conf: the configurations of two directors and a witness
	held  *held
	come  *newcomers
}

// takeover starts the pair and its client.
func (l *lab) takeover(k1, k2 *node) takeover {
	l.t.Helper()
	l.realServer("r1", "10.9.0.21", "10.9.0.100")
	l.realServer("r2", "10.9.0.22", "10.9.0.100")
	client := l.prefix + "c2"
	l.host(client, "10.9.0.51")
	k := takeover{keepalived: l.part(k1, k2).addKeepalived("1")}
	k.start()
	k.come = l.newcomers(client, 25*time.Millisecond, benchService) // the clients are much of the emulator's work
	k.held = k.hold(client, 200, benchService)
	k.held.rests.Store(true)

	k.convert()
	return k
}

// convert imports the file of the first keepalived.
func (k *takeover) convert() {
	k.t.Helper()
	imported := func(flags ...string) string {
		out, err := exec.Command(os.Getenv("IPVS_HA_BIN"), append([]string{"import", "keepalived", k.nodes[0].dir + "/keepalived.conf"}, flags...)...).Output()
		must(k.t, err)
		return string(out)
	}
	k.table, k.parts = imported(), strings.Split(imported("--config"), "---\n")
}

// The parts of import --config.
const (
	firstDirector = iota
	secondDirector
	theWitness
)

// install gives n a part of what the import has printed, with the addresses filled in, and with size in place of
// "expect: 3".
func (k takeover) install(n *node, part int, size string) {
	n.imported = strings.NewReplacer(
		"address: ADDRESS-OF-THIS-HOST", "address: "+n.address, "ADDRESS-OF-THE-WITNESS", n.address,
		"ADDRESS-OF-THIS-HOST", "10.9.0.11", "ADDRESS-OF-THE-OTHER-HOST", "10.9.0.12", "expect: 3", size,
	).Replace(k.parts[part])
}

// Commands of docs/migration.md, which the guest does not have.
const (
	importOfAPair = "ipvs-ha import keepalived --peer 10.9.0.12 /etc/keepalived/keepalived.conf > table.yaml"
	killCheckers  = "kill -STOP $pids && kill -KILL $pids"
)

func TestTakeoversUseTheCommandsOfTheGuide(t *testing.T) {
	testenv.Need(t, testenv.Netns) // a guest lacks the page
	for _, command := range []string{importOfAPair, killCheckers} {
		if !strings.Contains(fileText(t, "../docs/migration.md"), command) {
			t.Errorf("migration.md does not have: %s", command)
		}
	}
}

// paste runs the guide's import on the host of the first keepalived, and the line that it prints on that of the second.
// The two directors get the files that these write.
func (k *takeover) paste(directors ...*node) {
	k.t.Helper()
	line, file := importOfAPair, "/etc/keepalived/keepalived.conf"
	for i, n := range directors {
		// The hosts share one name and one file system.
		own, config := k.nodes[i].dir+"/keepalived.conf", n.dir+".etc/config.yaml"
		line = strings.NewReplacer("ipvs-ha import", n.binary()+" import", file, own+" --node "+n.name+" --config-file "+config).Replace(line)
		printed := k.runIn(n.ns, "sh", "-ec", "exec 2>&1; cd "+k.nodes[i].dir+"; "+line)
		line, file = regexp.MustCompile(`echo \S+ \| ipvs-ha import .* --join .*`).FindString(printed), own
		n.imported = strings.Replace(fileText(k.t, config), fmt.Sprintf("node: %q\n", n.name), "", 1) // the lab adds it again
	}
	k.table = fileText(k.t, k.nodes[0].dir+"/table.yaml")
}

// learn applies the table without VIPs, and waits until the directors know the connections.
func (k takeover) learn(directors ...*node) {
	k.t.Helper()
	k.net().Sysctl(k.nodes[0].ns, "net.ipv4.vs.sync_refresh_period=10", "net.ipv4.vs.sync_threshold=3 0")
	k.applyOn(directors[0], k.table, "--yes", "--no-vips")
	for _, n := range directors {
		k.await("backup daemon on "+n.name, func() error {
			daemons := n.ipvsadm("-l", "--daemon")
			return unless(strings.Contains(daemons, "backup"), "%s", daemons)
		})
	}
	// A connection from before now may have been sent while no daemon ran, however young it is. It is sent again
	// after 10 s, which is why the manual waits.
	listening := time.Now()
	k.await("directors that know the connections", func() error {
		for _, n := range directors {
			if unknown := k.held.unknownTo(n, listening); unknown > 0 {
				return fmt.Errorf("%s lacks %d", n.name, unknown)
			}
		}
		return nil
	})
}

// unknownTo returns the number of connections that the node's kernel lacks, and that are mature or were opened before a time.
func (h *held) unknownTo(n *node, before time.Time) (count int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, known := time.Now(), n.connections()
	for _, c := range h.conns {
		stats := c.Stats()
		if _, ok := known[c.From.String()]; (!ok || stats.Answered == 0) && stats.Err == nil && (now.Sub(c.Opened) > mature || c.Opened.Before(before)) {
			count++
		}
	}
	return count
}

// switchOver moves the VIP from keepalived to the directors. It returns the longest gap between new
// connections that were served.
func (k takeover) switchOver(director *node) time.Duration {
	k.t.Helper()
	k.held.pause <- true
	struck := time.Now()
	director.mustApply(k.table, "apply", "--yes", "-f", "-")
	k.nodes[0].kill(syscall.SIGTERM)
	served := k.come.awaitServed(k.lab, time.Now())
	s := k.held.survey(struck, served)
	gap, inVain := k.come.gap(struck, served)
	k.t.Logf("takeover: %v; nobody new was served for %v, in vain %v", s, gap, inVain)
	if s.old < 200 || len(s.deaths) > 0 {
		k.t.Errorf("%d of %d old connections died:\n%s", len(s.deaths), s.old, strings.Join(s.deaths, "\n"))
	}
	return gap
}

// TestTakeoverByNewHosts compares the takeover with a failover of keepalived itself.
func TestTakeoverByNewHosts(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	l := newLab(t, named("d1", "d2", "d3", "k1", "k2"))
	c, k1, k2 := l.part(l.nodes[:3]...), l.node("k1"), l.node("k2")
	k := l.takeover(k1, k2)

	struck := time.Now()
	k.strike(sigterm, k1)
	own, _ := k.come.gap(struck, k.come.awaitServed(l, time.Now()))
	k.heal(sigterm, k1)
	k.awaitWhole()

	for _, n := range c.nodes {
		n.nice = -15
		k.install(n, firstDirector, "expect: 3"+unhurried)
	}
	c.startAll()
	k.learn(c.nodes...)
	k2.kill(syscall.SIGTERM)
	gap := k.switchOver(c.nodes[0])
	t.Logf("a failover of keepalived: nobody new was served for %v", own)
	if gap >= own {
		t.Errorf("nobody new was served for %v during the takeover, and for %v during a failover of keepalived", gap, own)
	}
	c.awaitWhole()
}

// stopKeepingServices stops keepalived on n as docs/migration.md does, so that it gives up its VIPs but deletes no service.
func (k takeover) stopKeepingServices(n *node) {
	k.t.Helper()
	pids := n.pidFiles()
	k.run("sh", "-c", fmt.Sprintf("pids=$(cat %s %s) && %s", pids[2], pids[0], killCheckers))
	n.kill(syscall.SIGKILL)
	k.await("end of keepalived on "+n.name, func() error {
		_, err := os.Stat(pids[1])
		return unless(err != nil, "its VRRP process runs")
	})
}

// onTheSameHosts follows that recipe of docs/migration.md with the started cluster c, whose first node runs on the host of
// keepalived's master. Each group must go to its node in owners.
func (k takeover) onTheSameHosts(c *lab, active *node, owners owners) {
	k.t.Helper()
	holder := c.nodes[0]
	c.makeActive(active)
	k.held.pause <- true
	struck := time.Now()
	holder.mustApply(k.table, "apply", "--yes", "-f", "-")
	for group, n := range owners {
		n.awaitGroups(true, group)
	}
	holder.awaitSuccess("status", "sync", "--check")
	k.stopKeepingServices(k.nodes[1])
	k.stopKeepingServices(k.nodes[0])
	holder.mustHA("reconcile")
	holder.awaitSuccess("status", "--check")
	holder.awaitSuccess("status", "sync", "--check")
	served := k.come.awaitServed(k.lab, time.Now())
	s := k.held.survey(struck, served)
	gap, _ := k.come.gap(struck, served)
	k.t.Logf("takeover: %v; nobody new was served for %v", s, gap)
	if s.old < 200 || len(s.deaths) > 0 {
		k.t.Errorf("%d of %d old connections died:\n%s", len(s.deaths), s.old, strings.Join(s.deaths, "\n"))
	}
}

// openSilent opens connections that stay silent, so that no sync daemon sends them again.
func (k takeover) openSilent() []session {
	return k.lab.openSilent(k.held.ns, []netlab.Conn{{To: benchService}, {To: benchService}})
}

// TestTakeoverOnTheSameHosts has the cases that TestTakeoverByAPair lacks. The last one keeps idle connections in a move
// to new hosts.
func TestTakeoverOnTheSameHosts(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	for _, tt := range []struct {
		name                      string
		swapped, holder, newHosts bool // the second keepalived is the master; its host is active; only it gets an agent
	}{
		{name: "master active", holder: true},
		{name: "second master", swapped: true},
		{name: "second master active", swapped: true, holder: true},
		{name: "new hosts", newHosts: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := newLab(t, named("k1", "k2", "w3"))
			k := l.takeover(l.nodes[0], l.nodes[1])
			if tt.swapped {
				k.swap()
			}
			woken, idle := k.openSilent(), k.openSilent()
			master, backup := k.nodes[0], k.nodes[1]
			holder, other, third := l.newNode("d1", master.address, master.ns), l.newNode("d2", backup.address, backup.ns), l.nodes[2]
			parts := map[string]int{"k1": firstDirector, "k2": secondDirector}
			k.install(holder, parts[master.name], "expect: 3")
			k.install(other, parts[backup.name], "expect: 3")
			k.install(third, theWitness, "expect: 3")
			c := l.part(holder, other, third)
			if tt.newHosts {
				c.nodes = []*node{holder, l.addNode("d4", "10.9.0.14"), l.addNode("d5", "10.9.0.15"), l.addNode("d6", "10.9.0.16")}
				holder.imported, other = "", c.nodes[1]
				for _, n := range c.nodes {
					n.join, n.cluster, n.keys["vip.interface"] = "10.9.0.14, 10.9.0.15, 10.9.0.16", unhurried, "eth0"
				}
			}
			for _, n := range c.nodes {
				n.nice = -15
			}
			c.startAll()
			active := other
			if tt.holder {
				active = holder
			}
			k.onTheSameHosts(c, active, owners{api.DefaultGroup: holder})
			c.survive("the takeover", woken)
			holder.mustHA("drain", holder.name)
			if tt.newHosts {
				other.mustHA("members", "remove", holder.name)
			}
			c.survive("the first move", append(idle, woken...))
		})
	}
}

// TestTakeoverOfTwoMasters takes over a pair in which each keepalived has a VIP with a service, and neither syncs connections.
func TestTakeoverOfTwoMasters(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	const instance = "vrrp_instance VI_2 {\n\tstate BACKUP\n\tinterface eth0\n\tvirtual_router_id 52\n\tpriority %d\n\tvirtual_ipaddress {\n\t\t10.9.0.101/32\n\t}\n}\n"
	l := newLab(t, named("k1", "k2"), routed)
	k1, k2 := l.nodes[0], l.nodes[1]
	k := l.takeover(k1, k2)
	services := k.services + virtualServer("10.9.0.101", "rr", 6, "connect_timeout 3", "10.9.0.21", "10.9.0.22")
	for _, server := range []string{"r1", "r2"} {
		l.net().Address(l.prefix+server, "lo", "10.9.0.101/32")
	}
	for _, n := range []*node{k2, k1} {
		k.services = fmt.Sprintf(instance, 250-k.priority(n)) + services
		k.reprioritise(n, k.priority(n))
		l.await("second service on "+n.name, func() error {
			ready := strings.Count(n.ipvsadm("-Sn"), "10.9.0.101:80") == 3 && strings.Contains(l.runIn(k2.ns, "ip", "addr"), "10.9.0.101/32")
			return unless(ready, "it or its VIP is missing")
		})
	}
	k.stopSyncing()
	kinds := []netlab.Conn{{To: benchService}, {To: netip.MustParseAddrPort("10.9.0.101:80")}}
	woken, idle := l.openSilent(k.held.ns, kinds), l.openSilent(k.held.ns, kinds)

	d1, d2 := l.newNode("d1", k1.address, k1.ns), l.newNode("d2", k2.address, k2.ns)
	d1.nice, d2.nice = -15, -15
	k.paste(d1, d2)
	c := l.part(d1, d2)
	c.startAll()
	k.onTheSameHosts(c, d2, owners{"vi_1": d1, "vi_2": d2})
	c.survive("the takeover", woken)
	d1.mustHA("drain", d1.name)
	c.survive("the first move", append(idle, woken...))
}

// stopSyncing removes lvs_sync_daemon from the files of the running pair.
func (k takeover) stopSyncing() {
	k.t.Helper()
	for _, n := range k.nodes {
		k.run("sed", "-i", "/lvs_sync_daemon/d", n.dir+"/keepalived.conf")
		must(k.t, n.cmd.Process.Signal(syscall.SIGHUP))
		k.runIn(n.ns, "sh", "-c", "ipvsadm --stop-daemon master; ipvsadm --stop-daemon backup; true") // a reload leaves the one that runs
		n.awaitDaemons()
	}
}

// swap makes the second keepalived the master, and the first of k.nodes.
func (k takeover) swap() {
	k.t.Helper()
	k.held.awaitMature()
	k.reprioritise(k.nodes[0], 50)
	k.nodes[0], k.nodes[1] = k.nodes[1], k.nodes[0]
	k.awaitWhole()
}
