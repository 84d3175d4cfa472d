package e2e_test

// These tests move a pair from Debian's keepalived.service to the packaged units, with default settings. They type only
// what docs/migration.md and the import say. Run them with: make install-test RUN=TestMigration

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const keepalivedConf = "/etc/keepalived/keepalived.conf"

// A migration is an importedSite whose directors run Debian. lb1 is keepalived's master.
type migration struct {
	*importedSite
	files    string
	lb1, lb2 *node
	printed  map[*node]string  // by the import
	dropIns  map[string]string // by unit
}

func newMigration(t *testing.T) *migration {
	files := testenv.Given(t, "IPVS_HA_PACKAGES", "make install-test")
	testenv.Need(t, testenv.Guest) // the hosts set sysctls and load modules for the whole kernel
	l := newLab(t, named("lb1", "lb2"), routed)
	l.mountCgroups()
	site := &importedSite{
		lab: l, clients: []string{l.near, l.far}, target: netip.MustParseAddrPort("10.9.0.100:80"),
		group: api.DefaultGroup, served: map[string]*atomic.Int64{},
	}
	return &migration{site, files, l.nodes[0], l.nodes[1], map[*node]string{}, map[string]string{}}
}

// inBash makes a script run in the host's bash. The shell of node.sh is the guest's busybox, which prefers its own programs.
func inBash(script string) string {
	return "/bin/bash -ec '" + strings.ReplaceAll(script, "'", `'\''`) + "'"
}

// onBoth runs a script on both hosts, and ends the test if one of its commands fails.
func (m *migration) onBoth(script string) {
	m.t.Helper()
	m.onEach(func(n *node) { n.sh(inBash(script)) })
}

// put writes a file on a host.
func (m *migration) put(n *node, path, text string, mode os.FileMode) {
	m.t.Helper()
	must(m.t, os.WriteFile(n.dir+path, []byte(text), mode))
}

func (m *migration) putScript(name string, lines ...string) {
	m.t.Helper()
	for _, n := range m.nodes {
		m.put(n, "/usr/local/bin/"+name, "#!/bin/sh\n"+strings.Join(lines, "\n")+"\n", 0o755)
	}
}

// startKeepalived gives lb1 the file, and lb2 its mirror image. It returns when clients are served.
func (m *migration) startKeepalived(file string) {
	m.t.Helper()
	file = strings.ReplaceAll(file, ";", "\n")
	mirror := strings.NewReplacer("ip 10.9.0.11", "ip 10.9.0.12", "10.9.0.12", "10.9.0.11", "priority 150", "priority 100")
	m.put(m.lb1, keepalivedConf, file, 0o644)
	m.put(m.lb2, keepalivedConf, mirror.Replace(file), 0o644)

	m.onBoth("systemctl start keepalived")
	m.awaitClients("under keepalived", m.answering(m.lb1, nil)...)
}

// block returns the first block of commands in the manual that has these words.
func (m *migration) block(having string) string {
	m.t.Helper()
	for _, block := range m.blocks("../docs/migration.md", "sh") {
		if strings.Contains(block, having) {
			return strings.TrimSpace(block)
		}
	}
	m.t.Fatalf("migration.md has no commands with %q", having)
	return ""
}

// enter runs a command, and ends the test unless it succeeds.
func (m *migration) enter(n *node, command string) string {
	m.t.Helper()
	out := n.sh(inBash(command))
	m.t.Logf("%s# %s\n%s", n.name, command, out)
	if m.t.Failed() {
		m.t.FailNow()
	}
	return out
}

// enterLines runs the lines of a block, as their comments say.
func (m *migration) enterLines(n *node, block string) {
	m.t.Helper()
	for line := range strings.Lines(block) {
		command, comment, _ := strings.Cut(strings.TrimSpace(line), " # ")
		switch {
		case strings.Contains(comment, "only if the import has printed") && !strings.Contains(m.printed[n], strings.TrimSpace(command)):
		case strings.Contains(comment, "only with IPVS") && m.vipOnly:
		case strings.Contains(comment, "repeat until"):
			n.awaitCommand(command)
		default:
			m.enter(n, command)
		}
	}
}

// importFiles follows "Import the files", with a prefix before each import.
func (m *migration) importFiles(prefix string) {
	m.t.Helper()
	m.printed[m.lb1] = m.enter(m.lb1, prefix+m.block("--peer"))
	line := regexp.MustCompile(`echo \S+ \| ipvs-ha import .* --join .*`).FindString(m.printed[m.lb1])
	m.printed[m.lb2] = m.enter(m.lb2, strings.Replace(line, "| ", "| "+prefix, 1))
}

// install installs the package, and reads the notes in the form that has no line breaks.
func (m *migration) install() {
	m.t.Helper()
	m.onBoth("dpkg -i /ipvs-ha_1_amd64.deb")
	notes := m.lb1.sh("ipvs-ha import keepalived -o json " + keepalivedConf + " 2>&1 >/dev/null")
	must(m.t, json.Unmarshal([]byte(notes), &m.notes))
}

// edit adds lines under [Service] with systemctl edit, on both hosts.
func (m *migration) edit(unit string, lines ...string) {
	m.t.Helper()
	m.dropIns[unit] += strings.Join(lines, "\n") + "\n"
	for _, n := range m.nodes {
		m.put(n, "/root/typed", "[Service]\n"+m.dropIns[unit], 0o644)
	}
	m.onBoth("SYSTEMD_EDITOR='cp /root/typed' script -qec 'systemctl edit " + unit + "' /dev/null")
}

// startBesideKeepalived is steps 1 and 2 of "Take over on the same hosts".
func (m *migration) startBesideKeepalived() {
	m.t.Helper()
	start := m.block("enable --now ipvs-ha-checker")
	m.onEach(func(n *node) { m.enterLines(n, start) })
	for _, n := range m.nodes {
		m.awaitEligible(n, "")
	}

	m.enterLines(m.lb1, m.block("until OWNER"))
	m.lb1.awaitGroups(true, m.group)
	m.awaitClients("beside keepalived", m.answering(m.lb1, nil)...)
}

// stopKeepalived is steps 4 and 5, with that command for step 4.
func (m *migration) stopKeepalived(stop string) {
	m.t.Helper()
	m.enter(m.lb2, stop)
	m.enter(m.lb1, stop)
	if !m.vipOnly {
		m.enter(m.lb1, "ipvs-ha reconcile")
	}
	m.awaitClients("after the takeover", m.answering(m.lb1, nil)...)
}

// finishTakeover is steps 6 and 7.
func (m *migration) finishTakeover() {
	m.t.Helper()
	if strings.Contains(m.printed[m.lb1], "The hooks are switched off") {
		switchOn, run, _ := strings.Cut(m.block("#later"), "\n")
		m.enter(m.lb1, switchOn)
		m.enter(m.lb2, switchOn)
		m.enter(m.lb1, run)
	}

	for _, n := range m.nodes {
		m.enter(n, regexp.MustCompile(`ipvs-ha prefer .*`).FindString(m.printed[n]))
	}
	m.awaitHealthy()
	m.onEach(func(n *node) {
		n.mustSay("disabled inactive", "echo $(systemctl is-enabled keepalived; systemctl is-active keepalived; pgrep keepalived)")
		n.mustSay("enabled 0", "echo $(systemctl is-enabled ipvs-ha; systemctl show -P NRestarts ipvs-ha)")
	})
}

// replaceBalancer takes over with IPVS, and requires that connections survive that and two moves.
func (m *migration) replaceBalancer(stop string) {
	m.t.Helper()
	held := []session{m.open(m.near, m.target.String()), m.open(m.far, m.target.String())}
	m.startBesideKeepalived()
	m.stopKeepalived(stop)
	m.finishTakeover()
	m.lb1.awaitCommand("ipvs-ha status sync --check")

	m.tryMoves()
	m.checkAlive("the takeover and two moves", held)
}

var balancerFile = pairInstance("10.9.0.100", "priority 150") + checkedService("10.9.0.100 80", "DR", "", "10.9.0.21 80", "10.9.0.22 80")

func TestMigrationOfABalancer(t *testing.T) {
	m := newMigration(t)
	m.onEach(func(n *node) { n.boot(m.files) })
	m.addServers("10.9.0.1", "10.9.0.100")
	m.startKeepalived(balancerFile)

	m.install()
	m.importFiles("")
	m.enter(m.lb1, m.block("diff <("))

	m.replaceBalancer(m.block("checkers.pid"))
}

// bootOutside starts the node's system in a namespace without links. Its host in the lab becomes the namespace blue.
func (m *migration) bootOutside(n *node) {
	blue := n.ns
	n.ns += "o"
	m.namespace(n.ns)
	n.boot(m.files)
	n.ns = blue
	m.runIn(blue, "nsenter", "-t", fmt.Sprint(n.cmd.Process.Pid), "-m", "-p", "-r", "-w", "/bin/sh", "-c", "/bin/ip netns attach blue $$")
}

func TestMigrationInANamespace(t *testing.T) {
	m := newMigration(t)
	m.onEach(m.bootOutside)
	m.addServers("10.9.0.1", "10.9.0.100")
	m.putScript("check", "ip address show eth0")
	m.startKeepalived("net_namespace blue;vrrp_script s {;script /usr/local/bin/check;};" +
		strings.Replace(balancerFile, "priority 150", "priority 150;track_script {;s;}", 1))

	m.install()
	named := strings.NewReplacer("NAME", "blue").Replace
	m.importFiles(named(m.quote(`Put (ip netns exec NAME )before each import`)))
	for _, unit := range []string{m.quote(`systemctl edit for (\S+) and`), m.quote(`systemctl edit for \S+ and for (\S+),`)} {
		m.edit(unit, named(m.quote(`add (NetworkNamespacePath=\S+) under`)))
	}

	pids := named(m.quote(`pid files.* are in (\S+)$`))
	m.replaceBalancer(strings.ReplaceAll(m.block("checkers.pid"), "/run/", pids+"/"))
}

// TestMigrationOfScripts has directors that answer clients themselves. The far client needs the route of the startup
// script, and the check reads one file of its user and one of its group.
func TestMigrationOfScripts(t *testing.T) {
	m := newMigration(t)
	m.vipOnly = true
	m.onEach(func(n *node) {
		n.boot(m.files)
		m.run("cp", "-a", "/lib/modules", n.dir+"/usr/lib/")
	})
	m.serveOnDirectors(80)
	m.onBoth(`ip route del default; groupadd monitor; useradd -m nagios
		install -o nagios -m 600 /etc/hostname /home/nagios/.my.cnf; install -g monitor -m 640 /etc/hostname /etc/monitor.key`)
	m.putScript("check", "cat /home/nagios/.my.cnf /etc/monitor.key")
	m.putScript("up", "modprobe dummy", "sysctl -w net.ipv4.ip_nonlocal_bind=1", "ip route add 10.8.0.0/24 via 10.9.0.1")
	m.putScript("down", "modprobe -r dummy", "sysctl -w net.ipv4.ip_nonlocal_bind=0", "ip route del 10.8.0.0/24")
	m.startKeepalived("global_defs {;startup_script /usr/local/bin/up;shutdown_script /usr/local/bin/down;vrrp_notify_fifo /run/states;};" +
		"vrrp_script s {;script /usr/local/bin/check;user nagios monitor;};track_file f {;file /run/ready;init_file 1 overwrite;weight 10;};" +
		pairInstance("10.9.0.100", "priority 150;track_script {;s;};track_file {;f;}"))

	m.install()
	m.importFiles("")

	m.addScript("ExecStartPre", "/usr/local/bin/up")
	m.addScript("ExecStopPost", "/usr/local/bin/down")
	m.onBoth("sed -i 's/^shutdown_script/#&/' " + keepalivedConf + "; " + m.quote(`comment this line out, and run (systemctl reload keepalived)`))

	user, checker := m.note(`keepalived runs scripts as nagios.* systemctl edit (\S+)`)
	m.edit(checker, regexp.MustCompile(`\w+=[\w-]+`).FindAllString(user.Note, -1)...)

	m.onBoth(m.quote(`run (chmod .*) before you start the agent`))
	m.onBoth("echo '" + m.quote(`in /etc/tmpfiles.d: (.*)`) + "' >/etc/tmpfiles.d/ready.conf")

	m.startBesideKeepalived()
	m.stopKeepalived(m.block("disable --now keepalived"))
	m.onBoth(m.quote(`When keepalived has stopped, run: (.*)`))
	m.finishTakeover()

	m.enter(m.lb1, readStates)
	m.restartScripts(m.lb2)
	m.reboot(m.lb2)
	m.enter(m.lb2, readStates)
	m.tryMoves()
	m.lb1.awaitCommand(`grep 'INSTANCE "VI_1" BACKUP' /root/states`)
	m.lb2.awaitCommand(`grep 'INSTANCE "VI_1" MASTER' /root/states`)
}

// addScript follows the note that asks for a line with that key.
func (m *migration) addScript(key, script string) {
	m.t.Helper()
	line := strings.Replace(m.quote(`add (`+key+`=\S+) under`), "SCRIPT", script, 1)
	m.edit(m.quote(`systemctl edit (\S+), and add `+key), line)
}

// readStates starts a reader of the FIFO.
const readStates = "test -p /run/states && systemd-run sh -c 'cat /run/states >>/root/states'"

// restartScripts stops and starts the agent of a standby. Each script must then have done all its work.
func (m *migration) restartScripts(n *node) {
	m.t.Helper()
	effects := inBash("echo $(grep -c ^dummy /proc/modules; sysctl -n net.ipv4.ip_nonlocal_bind; ip route show 10.8.0.0/24 | wc -l)")
	m.enter(n, "systemctl stop ipvs-ha")
	n.mustSay("0 0 0", effects)
	m.enter(n, "systemctl start ipvs-ha")
	n.mustSay("1 1 1", effects)
}

// reboot reboots a host, which thereby loses /run. It returns when the agent has started by itself.
func (m *migration) reboot(n *node) {
	m.t.Helper()
	n.shutDown()
	m.runIn(n.ns, "ip", "route", "del", "default")
	m.serveAt(80, n.ns)
	n.bootAgain(&sync.Mutex{})

	n.awaitCommand("systemctl is-active ipvs-ha")
	n.mustSay("1", "cat /run/ready")
}
