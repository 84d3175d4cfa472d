package e2e_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	demandSignatures = "echo localpkg_gpgcheck=1 >>/etc/dnf/dnf.conf"
	// releasedSetup is from the README of 0.8.0.
	releasedSetup = "ipvs-ha setup --peer 10.9.0.12 --program haproxy --initial-vip 10.9.0.100"
)

// TestRPMReadme follows the README's recipe for haproxy with a signed rpm, behind firewalld. Run it with: make rpm-test
func TestRPMReadme(t *testing.T) {
	p := newRPMPair(t)
	install := p.fromReadme(`dnf install \S+`) + " -y"
	p.onEach(func(n *node) {
		n.sh(demandSignatures)
		n.mustRefuse("is not signed", "dnf install -y ./unsigned.rpm")
		n.mustRefuse("Public key", install)
		n.sh("rpm --import public.asc && " + install + " && rpm --verify ipvs-ha")
	})
	p.start(p.fromReadme(`ipvs-ha setup .*--program [^#]*`))
	p.failOver()
	p.replace("dnf reinstall -y ./ipvs-ha-*.rpm")
	p.reboot()

	active, standby := p.settle()
	active.sh("dnf remove -y ipvs-ha && [ -f /etc/ipvs-ha/config.yaml ] && [ ! -e /usr/share/doc/ipvs-ha ]")
	active.sh("! grep 10.9.0.100 /proc/net/fib_trie")
	p.awaitServed(standby)
}

func TestRPMUpgrade(t *testing.T) {
	p := newRPMPair(t)
	p.onEach(func(n *node) { n.sh("dnf install -y ./released.rpm") })
	p.start(releasedSetup)
	p.failOver()
	p.replace("dnf install -y ./unsigned.rpm")
	p.reboot()
	p.failOver()
}

// TestRPMUpgradeThatSkipsARelease upgrades both hosts at once. The old agents must go on serving until both are stopped.
func TestRPMUpgradeThatSkipsARelease(t *testing.T) {
	p := newRPMPair(t)
	p.onEach(func(n *node) { n.sh("dnf install -y ./too-old.rpm") })
	p.start(releasedSetup)
	active, _ := p.settle()
	table := active.sh("ipvs-ha get")

	p.onEach(func(n *node) {
		const pid = "systemctl show -P MainPID ipvs-ha"
		running := n.sh(pid)
		if out := n.sh("dnf install -y ./unsigned.rpm"); !strings.Contains(out, upgradeStep) {
			t.Errorf("the upgrade of %s does not name the step:\n%s", n.name, out)
		}
		n.mustSay(running, pid)
	})
	p.awaitServed(active)
	p.failOver()

	p.onEach(func(n *node) { n.sh("systemctl stop ipvs-ha") })
	p.onEach(func(n *node) { n.sh("systemctl start ipvs-ha") })
	p.failOver()
	p.onEach(func(n *node) { n.mustSay(table, "ipvs-ha get") })
}

func TestRPMWithAnsible(t *testing.T) {
	p := newRPMPair(t)
	a := p.addControlNode()
	p.run("cp", "-r", p.files+"/.", a.example)
	p.run("sh", "-c", `cd "$0" && mv ipvs-ha-*.rpm signed.rpm`, a.example)
	p.onEach(func(n *node) {
		n.sh("firewall-cmd --add-port 7400-7401/tcp --add-port 7400-7401/udp --add-port 80/tcp")
	})
	with := func(rpm, key string) string { // Ansible would choose apt on Debian
		return fmt.Sprintf("--extra-vars={ipvs_ha_package: %q, ipvs_ha_rpm_key: %q, ansible_facts: {pkg_mgr: dnf}}", rpm, key)
	}
	a.mustPlay("[1-9]", with("released.rpm", ""))
	p.settle()

	a.mustStop([]string{"is not signed"}, with("unsigned.rpm", "public.asc"))
	p.onEach(func(n *node) { n.sh(demandSignatures) })
	a.mustStop([]string{"is not signed"}, with("unsigned.rpm", ""))

	a.mustPlay("[1-9]", with("signed.rpm", "public.asc"))
	p.onEach(func(n *node) { n.mustSay(n.sh("rpm -qp unsigned.rpm"), "rpm -q ipvs-ha") })
	a.mustPlay("0", with("signed.rpm", "public.asc"))
	p.settle()
}

// An rpmPair is two Debian hosts with dnf, haproxy and firewalld, and a client. Their sshd listens on port 2222, which
// the administrator has opened, and on 2223, which must stay closed.
type rpmPair struct {
	*lab
	files, client string
}

func newRPMPair(t *testing.T) rpmPair {
	dir := testenv.Given(t, "IPVS_HA_RPMS", "make rpm-test")
	l := newLab(t)
	p := rpmPair{l, dir + "/files", l.prefix + "c"}
	l.host(p.client, "10.9.0.51")
	l.addContainer(dir+"/debian.tar", "lb1", "10.9.0.11")
	l.addContainer(dir+"/debian.tar", "lb2", "10.9.0.12")
	l.onEach(func(n *node) {
		l.run("cp", "-r", p.files+"/.", n.dir)
		// As on RHEL, rpm has one database for the host, and a new unit is not enabled.
		n.sh("mkdir -p /etc/rpm /etc/systemd/system-preset && echo '%_dbpath /var/lib/rpm' >/etc/rpm/macros")
		n.sh("echo 'disable *' >/etc/systemd/system-preset/99-default.preset && dnf install -y --releasever 9 ./host.rpm")
		n.sh(`printf 'Port %s\n' 22 2222 2223 >>/etc/ssh/sshd_config && systemctl restart ssh`)
		n.awaitCommand("firewall-cmd --state")
		n.sh("firewall-cmd --permanent --add-port 2222/tcp && firewall-cmd --reload")
		n.startHaproxy()
	})
	return p
}

func (p rpmPair) fromReadme(pattern string) string {
	text, err := os.ReadFile("../README.md")
	must(p.t, err)
	command := regexp.MustCompile(pattern).Find(text)
	must(p.t, unless(command != nil, "the README lacks %s", pattern))
	return string(command)
}

// start forms the pair. It opens ports only with the remedies that doctor prints.
func (p rpmPair) start(setup string) {
	p.nodes[1].sh(regexp.MustCompile(`(echo \S+ \| )?ipvs-ha setup .*--secret(-file)? \S+`).FindString(p.nodes[0].sh(setup)))
	p.onEach(func(n *node) { n.sh("systemctl enable --now ipvs-ha") })
	remedies := regexp.MustCompile(`(on each director, )?run: (.*firewall-cmd.*)`)
	p.awaitWithin(3*patience, "remedies that open the ports", func() error {
		var closed error
		for _, n := range p.nodes {
			out, _ := n.try("ipvs-ha doctor") // it fails if it finds something
			found := remedies.FindAllStringSubmatch(out, -1)
			for _, remedy := range found {
				hosts, command := p.part(n), remedy[2]
				if remedy[1] != "" {
					hosts = p.lab
				}
				hosts.onEach(func(n *node) { p.t.Logf("%s# %s\n%s", n.name, command, n.sh(command)) })
			}
			closed = errors.Join(closed, unless(found == nil && p.connect(n, "80") == nil, "%s: %s", n.name, out))
		}
		return closed
	})
	p.checkOtherPorts()
}

func (p rpmPair) connect(n *node, port string) error {
	conn, err := netlab.Dial(p.client, net.Dialer{Timeout: attemptTime}, n.address+":"+port)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (p rpmPair) checkOtherPorts() {
	p.onEach(func(n *node) {
		n.awaitCommand("firewall-cmd --state")
		p.await("the administrator's port on "+n.name, func() error { return p.connect(n, "2222") })
		if p.connect(n, "2223") == nil {
			p.t.Errorf("the firewall of %s has opened port 2223", n.name)
		}
	})
}

func (p rpmPair) awaitServed(by *node) { by.awaitHaproxy(p.client, "10.9.0.100:80") }

// settle waits until the pair is healthy and serves the client.
func (p rpmPair) settle() (active, standby *node) {
	p.onEach(func(n *node) {
		n.awaitCommand("ipvs-ha status --check")
		p.awaitEligible(n, "")
	})
	active = p.awaitLeader()
	p.awaitServed(active)
	return active, p.others(active)[0]
}

func (p rpmPair) failOver() {
	active, standby := p.settle()
	active.sh("systemctl stop haproxy")
	p.awaitServed(standby)
	active.sh("systemctl start haproxy")
}

// replace runs dnf on both hosts at once. The package's scripts must restart the agents.
func (p rpmPair) replace(dnf string) {
	p.settle()
	p.onEach(func(n *node) {
		p.t.Logf("%s# %s\n%s", n.name, dnf, n.sh(dnf+" --quiet"))
		n.mustSay(n.sh("rpm -qp unsigned.rpm"), "rpm -q ipvs-ha")
		n.mustSay("/usr/bin/ipvs-ha", "readlink /proc/$(systemctl show -P MainPID ipvs-ha)/exe")
	})
}

// reboot reboots each host while it is active.
func (p rpmPair) reboot() {
	for range p.nodes {
		active, standby := p.settle()
		active.rebootContainer(func() { p.awaitServed(standby) })
	}
	p.checkOtherPorts()
	p.onEach(func(n *node) { n.sh("ipvs-ha doctor | grep '^firewall *ok'") })
}

func (n *node) mustRefuse(reason, command string) {
	n.lab.t.Helper()
	if out, err := n.try(command); err == nil || !strings.Contains(out, reason) {
		n.lab.t.Errorf("%s: %s: want a failure with %q: %v\n%s", n.name, command, reason, err, out)
	}
}
