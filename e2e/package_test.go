package e2e_test

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestPackage installs, upgrades and removes the deb on three directors that run Debian with systemd, while
// a client makes new connections. Run it with: make install-test
func TestPackage(t *testing.T) {
	files := testenv.Given(t, "IPVS_HA_PACKAGES", "make install-test")
	l := newLab(t, threeNodes)
	l.mountCgroups()
	l.onEach(func(n *node) { n.boot(files) })
	l.realServer("r1", "10.9.0.21", "10.9.0.100")

	l.onEach(func(n *node) {
		n.sh("apt-get install -y /ipvs-ha_1_amd64.deb")
		n.mustSay("enabled inactive", "echo $(systemctl is-enabled ipvs-ha; systemctl is-active ipvs-ha)")
	})
	next := regexp.MustCompile(`echo \S+ \| ipvs-ha setup --join .*`).FindString(l.nodes[0].sh("ipvs-ha setup --others 10.9.0.12,10.9.0.13"))
	for _, n := range l.nodes[1:] {
		n.sh(next)
	}
	l.onEach(func(n *node) {
		n.sh("sed -i 's/^cluster:/&\\n  profile: wan/' /etc/ipvs-ha/config.yaml") // an emulated machine is too slow for short leases
		n.sh("echo 'track: [{process: systemd}]' >>/etc/ipvs-ha/config.yaml")     // the agent must see the processes of other users
		n.sh("systemctl start ipvs-ha && ipvs-ha status")                         // status succeeds at once
		t.Log(n.sh("systemd-analyze security --no-pager --threshold=30 ipvs-ha | tail -n 1"))
	})
	l.nodes[0].mustSay("640 root ipvs-ha-config", "stat -c '%a %U %G' /etc/ipvs-ha/config.yaml")
	l.nodes[0].sh("runuser -u nobody -- ipvs-ha status")
	l.awaitLeader().mustApply(l.vipTable(), "apply", "-f", "-")
	l.await("BPF fence under the unit", func() error {
		out := l.nodes[0].sh("ipvs-ha status -o wide")
		return unless(strings.Contains(out, "fence of d1, d2, d3: bpf"), "%s", out)
	})

	l.run("modprobe", "ipip")
	l.checkNeedsUnderTheUnit()

	client := l.prefix + "c1"
	l.host(client, "10.9.0.50")
	clients := l.newcomers(client, 10*time.Millisecond, netip.MustParseAddrPort("10.9.0.100:80"))
	// step calls do() and logs the longest gap between served connections. It fails the test if the VIP moves
	// other than by a planned handover. The time is not checked: it also depends on the load of the machine.
	step := func(name string, do func()) {
		t.Helper()
		l.awaitRoles()
		for _, n := range l.nodes {
			l.awaitEligible(n, "")
		}
		began := clients.awaitServed(l, time.Now())
		do()
		gap, _ := clients.gap(began, clients.awaitServed(l, time.Now()))
		t.Logf("%s: %v, longest gap %v", name, time.Since(began).Round(time.Second), gap.Round(time.Millisecond))
		events, err := l.awaitLeader().events()
		if err != nil {
			t.Error(err)
		}
		for _, e := range events.Events {
			if e.Kind == "active" && e.Time.After(began) && (!strings.HasPrefix(e.Cause, "took over from") || !e.Since.IsZero()) {
				t.Errorf("%s: %s is active: %s", name, e.Node, e.Cause)
			}
		}
	}
	step("nothing", func() { time.Sleep(5 * time.Second) })
	step("reload", func() {
		l.onEach(func(n *node) {
			before := n.sh("systemctl show -P MainPID ipvs-ha")
			n.sh("cp -p /etc/ipvs-ha/config.yaml /root/config.yaml; echo 'trak: []' >>/etc/ipvs-ha/config.yaml; ! systemctl reload ipvs-ha")
			n.sh("ipvs-ha status | grep 'the reload has failed'")
			n.sh("sed -i 's|^trak: .*|checks: {commands: {ok: [/bin/true]}}|' /etc/ipvs-ha/config.yaml; systemctl reload ipvs-ha")
			n.sh("ipvs-ha events --node " + n.name + " | grep 'changed checks.commands'")
			n.sh("cp -p /root/config.yaml /etc/ipvs-ha/config.yaml; systemctl kill -s HUP ipvs-ha && ipvs-ha status")
			n.mustSay(before, "systemctl show -P MainPID ipvs-ha")
		})
	})
	step("upgrade of all", func() {
		l.onEach(func(n *node) {
			out := n.sh("nice -n 19 apt-get install -y /ipvs-ha_2_amd64.deb") // the three hosts share two processors
			if exe := n.sh("readlink /proc/$(systemctl show -P MainPID ipvs-ha)/exe"); strings.Contains(exe, "deleted") {
				t.Errorf("%s runs the old version:\n%s", n.name, out)
			}
		})
	})

	step("a connection table that needs the BPF program", func() { // the unit restricts system calls
		const connections = 30_000
		active := l.awaitLeader()
		active.mustHA("destination", "add", "tcp://10.9.0.100:80", "10.9.0.22:80", "--weight", "0")
		active.fill(connections)
		for _, n := range l.others(active) {
			l.awaitWithin(comparing, "connections on "+n.name, func() error {
				kernel := n.watchKernel()
				defer kernel.close()
				has := kernel.filled()
				return unless(has >= connections, "%d of %d", has, connections)
			})
		}
		l.onEach(func(n *node) { n.mustSay("0", "systemctl show -P NRestarts ipvs-ha") })
	})

	removed := l.awaitLeader()
	table := removed.ipvsadm("-Sn")
	step("removal of the active director", func() {
		removed.sh("apt-get remove -y ipvs-ha")
		l.nodes = l.others(removed)
	})
	step("purge", func() {
		removed.sh("apt-get purge -y ipvs-ha && [ ! -e /etc/ipvs-ha ] && [ ! -e /var/lib/ipvs-ha ]")
	})
	if now := removed.ipvsadm("-Sn"); now != table {
		t.Errorf("%s's kernel has, after the purge:\n%sbefore:\n%s", removed.name, now, table)
	}
}

// checkNeedsUnderTheUnit asks the agents, from within their sandbox, about each kind of thing that a table can need.
func (l *lab) checkNeedsUnderTheUnit() {
	l.t.Helper()
	const table = `services:
  - {service: "tcp://10.9.0.100:81", destinations: [{address: 10.9.0.21, forward: masq}]}
  - {service: "fwmark://7", destinations: [10.9.0.21]}
  - {service: "tcp://10.9.0.100:82", destinations: [{address: 10.9.0.11, forward: tunnel}, {address: 10.9.0.12, forward: tunnel}]}
  - {service: "tcp://10.9.0.100:83", scheduler: lblcr, destinations: [10.9.0.21]}
`
	lacks := []string{"net.ipv4.ip_forward", "the mark 7", "no tunnel interface"}
	plan := func() string { return l.nodes[0].sh("ipvs-ha plan -f - 2>&1 <<'END' || true\n" + table + "END") }

	before := plan()
	l.onEach(func(n *node) {
		n.sh("sysctl -w net.ipv4.ip_forward=1 && ip link set tunl0 up && sysctl -w net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.tunl0.rp_filter=0")
		l.runIn(n.ns, "nft", "table ip marks { chain early { type filter hook prerouting priority -150; tcp dport 84 meta mark set 7; }; }")
	})
	after := plan()

	for _, lack := range lacks {
		if !strings.Contains(before, lack) || strings.Contains(after, lack) {
			l.t.Errorf("%q must be in the first plan only:\n%s\n%s", lack, before, after)
		}
	}
	if strings.Contains(after, "lblcr,") || strings.Contains(after, "cannot") {
		l.t.Errorf("the sandbox hides something:\n%s", after)
	}
	l.t.Log(before, after, l.nodes[0].sh("ipvs-ha doctor || true"))
	l.nodes[0].awaitCheck()
}

// onEach calls do for all nodes at the same time.
func (l *lab) onEach(do func(*node)) {
	var all sync.WaitGroup
	for _, n := range l.nodes {
		all.Go(func() { do(n) })
	}
	all.Wait()
	if l.t.Failed() {
		l.t.FailNow()
	}
}

// mountCgroups prepares the guest for boot.
func (l *lab) mountCgroups() {
	l.run("mount", "-t", "cgroup2", "cgroup2", "/sys/fs/cgroup")
	l.t.Cleanup(func() { l.run("umount", "-l", "/sys/fs/cgroup") })
}

// boot starts a Debian system on the node's host. The directory files contains its root and the packages.
func (n *node) boot(files string) {
	l := n.lab
	l.t.Helper()
	group := "/sys/fs/cgroup/" + n.ns
	l.run("mkdir", "-p", n.dir, group)
	l.run("mount", "-t", "tmpfs", n.name, n.dir) // systemd needs a root that is a mount point
	l.t.Cleanup(func() {
		if l.t.Failed() && n.cmd != nil {
			journal, _ := n.try("journalctl --no-pager -n 100")
			l.t.Logf("journal of %s:\n%s", n.name, journal)
		}
		n.kill(syscall.SIGKILL)
		l.run("umount", "-l", n.dir)
	})
	l.run("tar", "-xf", filepath.Join(files, "debian.tar"), "-C", n.dir)
	l.run("cp", filepath.Join(files, "ipvs-ha_1_amd64.deb"), filepath.Join(files, "ipvs-ha_2_amd64.deb"), n.dir)
	l.run("sh", "-c", fmt.Sprintf("cd %s && echo %s >etc/hostname && : >etc/machine-id && ln -s /dev/null etc/systemd/system/getty.target", n.dir, n.name))

	cgroup, err := os.Open(group)
	must(l.t, err)
	defer cgroup.Close()
	n.cmd = exec.Command("/lib/systemd/systemd")
	n.cmd.Dir, n.cmd.Env = "/", []string{"container=test"} // systemd leaves the hardware alone
	n.cmd.SysProcAttr = &syscall.SysProcAttr{
		Chroot:      n.dir,
		Cloneflags:  syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC,
		UseCgroupFD: true, CgroupFD: int(cgroup.Fd()),
	}
	n.run()
	n.socket = fmt.Sprintf("/proc/%d/root/run/ipvs-ha/api.sock", n.cmd.Process.Pid)
	l.await("systemd on "+n.name, func() error {
		out, _ := n.try("systemctl is-system-running")
		return unless(strings.Contains(out, "running"), "%s", out)
	})
}

// try runs a shell command in the node's system.
func (n *node) try(command string) (string, error) {
	enter := exec.Command("nsenter", "-t", fmt.Sprint(n.cmd.Process.Pid), "-m", "-u", "-i", "-n", "-p", "-r", "-w", "sh", "-c", command)
	enter.Env = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive"}
	out, err := enter.CombinedOutput()
	return string(out), err
}

// sh runs a shell command in the node's system, and fails the test unless it succeeds.
func (n *node) sh(command string) string {
	n.lab.t.Helper()
	out, err := n.try(command)
	if err != nil {
		n.lab.t.Errorf("%s: %s: %v\n%s", n.name, command, err, out)
	}
	return out
}

func (n *node) mustSay(want, command string) {
	n.lab.t.Helper()
	if got := strings.TrimSpace(n.sh(command)); got != strings.TrimSpace(want) {
		n.lab.t.Errorf("%s: %s: got %q, want %q", n.name, command, got, want)
	}
}
