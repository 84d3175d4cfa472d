package e2e_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const doctorSecret = "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="

// A consultation is a run of doctor on a node's host.
type consultation struct {
	n           *node
	cmd         *exec.Cmd
	out, errOut bytes.Buffer
}

// consult starts doctor as that user.
func (n *node) consult(uid uint32, args ...string) *consultation {
	n.lab.t.Helper()
	if n.cmd != nil { // until the agent answers, doctor would take its ports
		n.lab.await("the agent of "+n.name, func() error { _, err := n.status(); return err })
	}
	c := &consultation{n: n}
	c.cmd = exec.Command(os.Getenv("IPVS_HA_BIN"), append([]string{"doctor", "-o", "json", "--config", n.dir + ".yaml"}, args...)...)
	c.cmd.Env = append(os.Environ(), "IPVS_HA_API=unix://"+n.socket)
	c.cmd.Stdout, c.cmd.Stderr = &c.out, &c.errOut
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
	n.lab.net().Do(n.ns, c.cmd.Start)
	n.lab.t.Cleanup(func() { _ = c.cmd.Process.Kill() })
	return c
}

// A verdict has a line for each finding: "AREA: SEVERITY: CODE: CAUSE; REMEDY".
type verdict struct {
	lines  []string
	status int
}

func (v verdict) String() string {
	return fmt.Sprintf("exit status %d\n%s", v.status, strings.Join(v.lines, "\n"))
}

func (c *consultation) end() verdict {
	t := c.n.lab.t
	t.Helper()
	_ = c.cmd.Wait()
	var d struct {
		Areas []struct {
			Name     string
			Findings []api.Fault
		}
	}
	if err := json.Unmarshal(c.out.Bytes(), &d); err != nil || len(d.Areas) == 0 {
		t.Fatalf("doctor on %s: %v\n%s%s", c.n.name, err, &c.out, &c.errOut)
	}
	v := verdict{status: c.cmd.ProcessState.ExitCode()}
	for _, a := range d.Areas {
		for _, f := range a.Findings {
			if f.Code == "memory" { // the lab has no systemd, and the host's limits and swap vary
				continue
			}
			v.lines = append(v.lines, fmt.Sprintf("%s: %s: %s: %s", a.Name, f.Severity, f.Code, f))
			if f.Remedy == "" && f.Code != "unchecked" && a.Name != "cluster" {
				t.Errorf("a finding without a remedy: %s", f)
			}
		}
	}
	t.Logf("doctor on %s: %s", c.n.name, v)
	return v
}

// has returns an error unless, for each pattern, one line has its parts between "*" in that order. With a leading "!",
// no line may have them.
func (v verdict) has(status int, patterns ...string) (err error) {
	for _, pattern := range patterns {
		parts, negated := strings.CutPrefix(pattern, "!")
		if negated == slices.ContainsFunc(v.lines, func(line string) (found bool) {
			for part := range strings.SplitSeq(parts, "*") {
				if _, line, found = strings.Cut(line, part); !found {
					break
				}
			}
			return found
		}) {
			err = errors.Join(err, fmt.Errorf("want %q", pattern))
		}
	}
	if err != nil || v.status != status {
		return errors.Join(err, fmt.Errorf("want exit status %d; got %s", status, v))
	}
	return nil
}

func (c *consultation) finds(status int, patterns ...string) {
	c.n.lab.t.Helper()
	if err := c.end().has(status, patterns...); err != nil {
		c.n.lab.t.Errorf("doctor on %s: %v", c.n.name, err)
	}
}

// awaitDiagnosis waits until doctor names the causes.
func (n *node) awaitDiagnosis(patterns ...string) {
	n.lab.t.Helper()
	n.lab.await("diagnosis on "+n.name, func() error { return n.consult(0).end().has(1, patterns...) })
}

// awaitHealthy waits until doctor has made every check, and has no finding but the notes about the lab's set-up.
func (l *lab) awaitHealthy(nodes ...*node) {
	l.t.Helper()
	for _, n := range nodes {
		l.await("doctor without findings on "+n.name, func() error {
			v := n.consult(0).end()
			v.lines = slices.DeleteFunc(v.lines, func(line string) bool { return strings.Contains(line, ": note: vip-unwatched: ") })
			return v.has(0, "!:")
		})
	}
}

// block adds a rule to the input filter of a node's host.
func (n *node) block(rule string) (mend func()) {
	n.lab.runIn(n.ns, "nft", "table inet wall { chain in { type filter hook input priority 0; iifname eth0 "+rule+"; }; }")
	return func() { n.lab.runIn(n.ns, "nft", "delete table inet wall") }
}

// TestDoctorBeforeTheFirstStart runs no agent.
func TestDoctorBeforeTheFirstStart(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l := newLab(t, named("d1", "d2"), withoutServices)
	d1, d2 := l.nodes[0], l.nodes[1]
	secret := l.shareSecret("secret", doctorSecret)
	reset := func() {
		for _, n := range l.nodes {
			n.makeHalf()
			n.cluster, n.config = secret, ""
			n.configure()
		}
	}
	both := func(status int, onFirst, onSecond []string) {
		t.Helper()
		first, second := d1.consult(0, "--wait", "1m"), d2.consult(0, "--wait", "1m")
		first.finds(status, onFirst...)
		second.finds(status, onSecond...)
	}

	d1.consult(0).finds(1, "configuration: attention*there is no*ipvs-ha setup", "ports: attention: unchecked")
	reset()
	d1.consult(0).finds(1, "unchecked: 10.9.0.12*refuses connections*--wait", "!port-blocked")
	d1.join = "localhost" // this host's own name
	d1.configure()
	d1.consult(0).finds(1, "ports*unchecked*names no other node", "!config-invalid", "!127.0.0.1")
	reset()
	d1.consult(65534).finds(1, "configuration*unchecked*secret*as root", "firewall*unchecked*as root", "fence*unchecked", "ports*unchecked*secret", "!rejected-peer")
	both(0, []string{"!differences", "!port-blocked", "unchecked: heartbeats"}, []string{"!differences", "!port-blocked"})

	mend := d2.block("udp dport 7400 drop; iifname eth0 tcp dport 7401 reject with tcp reset")
	both(1,
		[]string{"to d2*7400/udp are dropped", "to d2*7401/tcp are refused", "!from d2", "!firewall: "},
		[]string{"from d1*7400/udp are dropped", "!to d1", "firewall*from 10.9.0.11*7400/udp*table inet wall*nft insert rule"})
	mend()

	d2.leavePair(secret + ", allow_two_voters: true, profile: wan")
	d2.config += "sync: {interface: eth0}\ntrack: [{process: haproxy}]\n"
	d2.configure()
	both(1, []string{"pair-key*false there", "timings*d2", "sync.interface is set there", "track-differs: d1*haproxy"}, []string{"pair-key*true there"})

	reset()
	d2.cluster = l.shareSecret("other", "QUJDREVGR0hJSktMTU5PUFFSU1RVVldYWVphYmNkZWY=")
	d2.configure()
	differs := []string{"rejected-peer*different cluster secret", "!port-blocked"}
	both(1, differs, differs)
	d2.start()
	d1.awaitDiagnosis(differs...)
	d2.kill(syscall.SIGKILL)
	d2.consult(0).finds(1, "no-agent*systemctl start")

	other := l.occupy(d1.ns, ":7401")
	d1.consult(0).finds(1, "port-taken*10.9.0.11:7401")
	other.Close()

	d1.address, d1.config = "10.9.0.77", "vip: {interface: eht0}\nhooks: {active: [/no/such/hook]}\nchecks: {socket: "+l.dir+"/checker.sock}\n"
	d1.configure()
	mistakes := []string{"there is no interface eht0", "no interface of this host has the address 10.9.0.77", "/no/such/hook: a command's program is missing"}
	d1.consult(0).finds(1, append(mistakes, "no-checker")...)
	checked := l.runIn(d1.ns, os.Getenv("IPVS_HA_BIN"), "agent", "--check", "--config", d1.dir+".yaml")
	if err := (verdict{lines: strings.Split(checked, "\n")}).has(0, append(mistakes, ": ok")...); err != nil {
		t.Errorf("agent --check: %v", err)
	}
}

// TestDoctorAndRealServers names its table, and so needs neither an agent nor ip_vs.
func TestDoctorAndRealServers(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l := newLab(t, named("d1"))
	d1 := l.nodes[0]
	d1.join, d1.expect = "10.9.0.11", 1
	d1.configure()
	l.addIPv6()
	l.realServer("ok", "10.9.0.21", "10.9.0.100")
	l.net().Address(l.prefix+"ok", "eth0", "2001:db8::21/64")
	l.net().Address(l.prefix+"ok", "lo", "2001:db8::100/128")
	l.realServer("no", "10.9.0.22")
	l.net().Address(l.prefix+"no", "eth0", "2001:db8::22/64")
	l.realServer("arp", "10.9.0.23", "10.9.0.100")
	l.net().Sysctl(l.prefix+"arp", "net.ipv4.conf.all.arp_ignore=0")
	l.realServer("own", "10.9.0.24", "10.9.0.100").kill()
	l.occupy(l.prefix+"own", "10.9.0.24:80")
	l.net().Address(d1.ns, "lo", "192.0.2.1/32") // as on the active director
	l.realServer("nat", "10.9.0.26")
	l.defaultRoutes(l.prefix+"nat", "10.9.0.11")
	l.net().Address(d1.ns, "lo", "192.0.2.2/32", "192.0.2.3/32")
	l.realServer("has", "10.9.0.29", "192.0.2.2")
	l.defaultRoutes(l.prefix+"has", "10.9.0.11")
	l.realServer("far", "10.9.0.27")
	l.defaultRoutes(l.prefix+"far", "10.9.0.22")
	l.realServer("rej", "10.9.0.30", "10.9.0.100")
	l.runIn(l.prefix+"rej", "nft", "table ip wall { chain in { type filter hook input priority 0; ip protocol tcp reject; }; }")
	l.realServer("few", "10.9.0.31", "10.9.0.100") // as if it had no ICMP errors left after the first
	l.runIn(l.prefix+"few", "nft", "table ip wall { chain in { type filter hook input priority 0; ip daddr 10.9.0.100 drop; ip protocol tcp reject; }; }")
	l.realServer("box", "10.9.0.32") // passes its clients on, as to a container
	l.net().Sysctl(l.prefix+"box", "net.ipv4.ip_forward=1")
	l.runIn(l.prefix+"box", "nft", `table ip box {
		chain pre { type nat hook prerouting priority -100; ip daddr 10.9.0.100 dnat to 10.9.0.21; }
		chain post { type nat hook postrouting priority 100; ip daddr 10.9.0.21 masquerade; }
	}`)
	l.net().Sysctl(d1.ns, "net.ipv4.ip_forward=0")
	table := l.write("table.yaml", `services:
  - {service: "tcp://10.9.0.100:80", destinations: [{address: "10.9.0.21:80"}, {address: "10.9.0.22:80"}, {address: "10.9.0.23:80"}, {address: "10.9.0.24:80"}, {address: "10.9.0.25:80"}, 10.9.0.32]}
  - {service: "udp://10.9.0.100:53", destinations: [{address: "10.9.0.21:53"}, {address: "10.9.0.22:53", name: rs2}, 10.9.0.30, 10.9.0.31]}
  - {service: "tcp://[2001:db8::100]:80", destinations: [{address: "[2001:db8::21]:80"}, {address: "[2001:db8::22]:80", name: rs2}]}
  - {service: "tcp://192.0.2.1:80", destinations: [{address: "10.9.0.26:80", forward: masq}, {address: "10.9.0.27:80", forward: masq}]}
  - {service: "fwmark://7", destinations: [{address: "10.9.0.28:0"}]}
  - {service: "tcp://192.0.2.1:81", snat: auto, destinations: ["10.9.0.26:80", "10.9.0.27:80"]}
  - {service: "tcp://192.0.2.1:82", snat: [192.0.2.1, 192.0.2.2, 192.0.2.3], destinations: ["10.9.0.26:80", "10.9.0.29:80"]}
  - {service: "tcp://10.9.0.101:80,443", destinations: [10.9.0.22]}
`)
	want := []string{
		"10.9.0.27:80*but not 192.0.2.1, from which the clients of tcp://192.0.2.1:81 come", "not at*10.9.0.101:80*by droute",
		"10.9.0.29:80*but not 192.0.2.2, from which",
		"!10.9.0.21", "!2001:db8::21", "!real servers*10.9.0.26",
		"server-setup: rs2 (10.9.0.22:80*10.9.0.22:53*[2001:db8::22]:80)*add 10.9.0.100, 10.9.0.101 to lo*add 2001:db8::100 to lo",
		"!server-setup: 10.9.0.22", "!10.9.0.30", "note: unchecked: 10.9.0.31:53: it drops TCP", "!10.9.0.32",
		"server-answers: 10.9.0.23*ARP for 10.9.0.100*arp_ignore=1", "!server-setup: 10.9.0.23",
		"10.9.0.24:80*listens only on the server's own address", "server-silent: 10.9.0.25:80",
		"10.9.0.27:80: its replies*do not come back*route packets", "sysctl: net.ipv4.ip_forward", "unchecked: 10.9.0.28:0",
	}
	if _, err := os.Stat("/proc/net/ip_vs"); err != nil {
		want = append(want, "modules: attention: no-ipvs")
	}
	d1.consult(0, "-f", table).finds(1, want...)
}

// TestDoctorAndUnprivilegedAgent runs an agent and a checker as nobody, and takes a bug report from them.
func TestDoctorAndUnprivilegedAgent(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l := newLab(t, named("d1"), withoutServices)
	d1, hook := l.nodes[0], l.write("hook", "#!/bin/sh\n")
	l.run("chmod", "700", hook)
	d1.join, d1.expect, d1.uid = "10.9.0.11", 1, 65534
	d1.config = fmt.Sprintf("checks: {socket: %s/checker.sock}\nhooks: {active: [%s, PwArgument]}\nnotify: [\"http://127.0.0.1:9/PwWebhook\"]\n", l.dir, hook)
	d1.start()
	checker := l.newNode("checker", d1.address, d1.ns)
	checker.cmd = exec.Command(os.Getenv("IPVS_HA_BIN"), "checker", "--config", d1.dir+".yaml")
	checker.cmd.SysProcAttr = d1.cmd.SysProcAttr
	checker.run()
	d1.awaitDiagnosis("capability*CAP_NET_ADMIN", "capability*CAP_NET_RAW", "only its owner may run*chmod", "!no-checker", "!unchecked")

	d1.consult(0, "--bundle", l.dir+"/report.tar.gz").finds(1)
	report := l.run("tar", "-xOzf", l.dir+"/report.tar.gz")
	if strings.Contains(report, "PwArgument") || strings.Contains(report, "PwWebhook") || !strings.Contains(report, hook) || !strings.Contains(report, "10.9.0.11/24") {
		t.Errorf("the report has a secret, or lacks the hook or the address:\n%s", report)
	}
}

func TestDoctorInACluster(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	c := newLab(t, threeNodes, onlyVIPs("10.9.0.100"), withProfile("wan"), withSecret)
	c.start()
	c.awaitHealthy(c.nodes...)

	leader := c.awaitLeader()
	standby := c.others(leader)[0]
	standby.consult(65534).finds(1, "firewall*unchecked*as root", "ports*unchecked*secret", "!port-blocked", "!port-taken")
	mend := standby.block("udp dport { 7400, 7401 } drop")
	leader.awaitDiagnosis("to "+standby.name+"*7400/udp, 7401/udp are dropped", "!from "+standby.name)
	leader.awaitStatus("to the cluster's ports 7400/udp, 7401/udp")
	mend()
	mend = standby.block("tcp dport 7400 tcp flags syn drop")
	standby.awaitDiagnosis("from "+leader.name+"*7400/tcp are dropped", "!to "+leader.name, "firewall*the cluster's port 7400/tcp")
	mend()
}

func TestDoctorInAPair(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	p := newLab(t, aPair, echoedVIPs, slowly)
	p.start()
	p.awaitHealthy(p.nodes...)
	p.drop(p.bothWays(byLink)...)
	p.nodes[0].awaitDiagnosis("beacon-path*eth0")
}

// TestDoctorWithAnycast has services and real servers behind tunnels if the kernel has ip_vs.
func TestDoctorWithAnycast(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	servers, table := 0, edge("")+"  []\n"
	if !native {
		servers, table = 2, echoes("", byLoad, 1, 1)
	}
	a := newLab(t, withDirectors(2), anycast(servers), slowly) // and a witness
	a.startWith(table)
	a.awaitHealthy(a.nodes...)
	if !native {
		a.ip(a.backends[1].ns, "link set tunl0 down")
		a.directors[0].awaitDiagnosis("server-setup: 10.8.0.22:80*tunnel interface", "!10.8.0.21", "!2001:db8:88::22")
	}
}

// TestDoctorWithClients has a server that admits only the client, and one that loses its VIP. The second has an old
// connection, and so wlc gives it no other: all new clients of the service get through.
func TestDoctorWithClients(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	c := newLab(t, aPair, owning(`services:
  - {service: "tcp://10.9.0.100:80", scheduler: wlc, destinations: [{address: "10.9.0.21:80", weight: 1000}, {address: "10.9.0.22:80"}]}
`), withProfile("wan"))
	guarded := c.realServer("r1", "10.9.0.21", "10.9.0.100")
	broken := c.realServer("r2", "10.9.0.22", "10.9.0.100")
	c.runIn(guarded.ns, "nft", "table ip wall { chain in { type filter hook input priority 0; ip daddr 10.9.0.100 ip saddr != 10.9.0.51 drop; }; }")
	client := c.prefix + "c2"
	c.host(client, "10.9.0.51")
	c.start()
	c.awaitWhole()

	c.open(client, "10.9.0.100:80")
	c.open(client, "10.9.0.100:80")
	come := c.newcomers(client, 200*time.Millisecond, netip.MustParseAddrPort("10.9.0.100:80"))
	come.stay.Lock() // they would leave with a reset, which proves nothing
	defer come.stay.Unlock()
	come.awaitServed(c, time.Now().Add(3*time.Second))

	c.runIn(broken.ns, "ip", "address", "del", "10.9.0.100/32", "dev", "lo")

	for _, n := range c.nodes {
		n.consult(0).finds(1, "note: server-setup: 10.9.0.21:80*a client has just connected", "attention: server-setup: 10.9.0.22:80*add 10.9.0.100 to lo")
	}

	// Clients prove nothing about a planned table, nor if any ACK makes a connection.
	owner := c.owner()
	owner.consult(0, "-f", c.write("planned.yaml", owner.mustHA("get"))).finds(1, "attention: server-setup: 10.9.0.21:80")
	c.net().Sysctl(owner.ns, "net.ipv4.vs.sloppy_tcp=1")
	owner.consult(0).finds(1, "attention: server-setup: 10.9.0.21:80")
}

func TestDoctorWithServices(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	c := newLab(t, threeNodes, owning(`services:
  - {service: "tcp://10.9.0.100:80", checks: [tcp], destinations: [{address: "10.9.0.21:80"}, {address: "10.9.0.22:80"}]}
`), dualStack, withProfile("wan"))
	r1 := c.realServer("r1", "10.9.0.21", "10.9.0.100", "10.9.0.101")
	r2 := c.realServer("r2", "10.9.0.22", "10.9.0.100")
	c.start()
	active := c.awaitLeader()
	standby := c.others(active)[0]
	c.awaitHealthy(active, standby)

	// The standby has old services, of which one is on the VIP.
	standby.ipvsadm("-A", "-t", "10.9.0.100:81", "-s", "rr")
	standby.ipvsadm("-A", "-t", "10.9.0.200:81", "-s", "rr")
	standby.mustHA("reconcile")
	active.awaitAnswer(1, "ipvsadm -D -t 10.9.0.100:81 && ipvs-ha reconcile", "status", "--check")
	for _, n := range inFull(0, active) {
		c.runIn(n.ns, n.binary(), "turn", "--wait", "1m", "--config", n.dir+".yaml", "--", "true")
		n.mustHA("transfer", n.name)
	}
	standby.ipvsadm("-D", "-t", "10.9.0.100:81")
	standby.mustHA("reconcile")
	active.awaitCheck()

	c.net().Sysctl(r2.ns, "net.ipv4.conf.all.arp_ignore=0")
	standby.awaitDiagnosis("server-answers: 10.9.0.22", "!10.9.0.21")
	c.runIn(r2.ns, "ip", "address", "del", "10.9.0.100/32", "dev", "lo")
	active.block("tcp dport 80 drop")
	active.awaitDiagnosis("server-setup: 10.9.0.22:80*add 10.9.0.100 to lo", "!10.9.0.21", "firewall*drops new connections to tcp://10.9.0.100:80")

	checkNewServersAreTried(standby, r1.ns, r2.ns)
}

// checkNewServersAreTried adds services with new VIPs on two machines that pass their checks. Only good has these VIPs.
func checkNewServersAreTried(n *node, good, bad string) {
	l := n.lab
	l.t.Helper()
	l.net().Address(good, "eth0", "2001:db8::21/64")
	l.net().Address(good, "lo", "2001:db8::101/128")
	l.net().Address(bad, "eth0", "2001:db8::22/64")
	l.ip(good, "link set tunl0 up")
	l.net().Address(good, "tunl0", "10.9.0.101/32")
	l.net().Sysctl(good, "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.tunl0.rp_filter=0")

	warns := func(out string, count int, patterns ...string) {
		l.t.Helper()
		err := verdict{lines: strings.Split(out, "\n")}.has(0, append(patterns, "!warning: server*10.9.0.21", "!warning: server*db8::21")...)
		if got := strings.Count(out, "warning: server "); err != nil || got != count {
			l.t.Errorf("%d warnings of servers, want %d: %v\n%s", got, count, err, out)
		}
		l.t.Log(out)
	}
	table := `services:
  - {service: "tcp://10.9.0.100:80", checks: [tcp], destinations: [10.9.0.21, 10.9.0.22]}
  - {service: "tcp://10.9.0.101:80", checks: [tcp], destinations: [10.9.0.21, {address: 10.9.0.22, name: rs2}, 10.9.0.12, 10.9.0.25]}
  - {service: "udp://10.9.0.101:53", destinations: [10.9.0.21, 10.9.0.22]}
  - {service: "tcp://[2001:db8::101]:80", checks: [tcp], destinations: ["2001:db8::21", {address: "2001:db8::22", name: rs2}]}
`
	warns(n.mustApply(table, "apply", "-f", "-"), 1, "warning: server rs2 (*but not at*[2001:db8::101]:80*10.9.0.101:53 by droute*add 10.9.0.101 to lo*add 2001:db8::101 to lo")
	warns(n.mustHA("service", "set", "udp://10.9.0.101:53", "--forward", "tunnel"), 1, "warning: server 10.9.0.22:53*lacks the tunnel")
	warns(n.mustHA("server", "add", "udp://10.9.0.101:53", "10.9.0.26"), 1, "warning: server 10.9.0.26:53: no host on eth0")
}
