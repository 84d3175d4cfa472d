package e2e_test

import (
	"fmt"
	"os/exec"
	"syscall"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// A hostFirewall is the real firewalld or ufw on a node's host. It runs in a root from e2e/guest/firewalls.
type hostFirewall struct {
	node    *node
	root    string
	command string          // firewall-cmd or ufw
	daemon  *netlab.Process // nil: ufw
}

// startFirewall starts a firewall with its stock configuration.
func (n *node) startFirewall(archive, command string) *hostFirewall {
	l, f := n.lab, &hostFirewall{node: n, root: n.dir + ".root", command: command}
	l.run("sh", "-ec", `mkdir "$1"; mount -t tmpfs -o mode=755 root "$1"; cd "$1"; tar -xf "$2"
		mount -t proc proc proc; mknod dev/null c 1 3; mknod dev/urandom c 1 9`, "sh", f.root, archive)
	l.t.Cleanup(func() { must(l.t, syscall.Unmount(f.root, syscall.MNT_DETACH)) })
	if command == "ufw" {
		// The usual recipe for masquerading puts another table before the one that a remedy must edit.
		f.run(`sed -i '1i *nat\n-A POSTROUTING -s 192.0.2.0/24 -j MASQUERADE\nCOMMIT' /etc/ufw/before.rules; ufw --force enable`)
		return f
	}
	l.net().Start(n.ns, f.shell("exec dbus-daemon --nofork --config-file /etc/bus.conf"), n.dir+".log")
	l.await("the system bus", func() error { return f.try("test -S /run/dbus/system_bus_socket") })
	f.startDaemon()
	return f
}

func (f *hostFirewall) shell(script string) *exec.Cmd {
	cmd := exec.Command("chroot", f.root, "/bin/sh", "-ec", script)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C"}
	return cmd
}

func (f *hostFirewall) try(script string) error {
	return netlab.Enter(f.node.ns, func() error {
		out, err := f.shell(script).CombinedOutput()
		return unless(err == nil, "%s: %v\n%s", script, err, out)
	})
}

// run ends the test if any command of the script fails.
func (f *hostFirewall) run(script string) {
	f.node.lab.t.Helper()
	f.node.lab.t.Log(script)
	must(f.node.lab.t, f.try(script))
}

func (f *hostFirewall) startDaemon() {
	l := f.node.lab
	f.daemon = l.net().Start(f.node.ns, f.shell("exec firewalld --nofork --nopid --log-target console"), f.node.dir+".log")
	l.awaitWithin(5*patience, "firewalld", func() error { return f.try("sleep 1; firewall-cmd --state") })
}

// open opens a port for good, as an administrator would.
func (f *hostFirewall) open(port int) {
	if f.daemon == nil {
		f.run(fmt.Sprintf("ufw allow %d/tcp", port))
		return
	}
	f.run(fmt.Sprintf("for p in '' --permanent; do firewall-cmd $p --add-port %d/tcp; done", port))
}

func (f *hostFirewall) reload() {
	if f.daemon == nil {
		f.run("ufw reload")
		return
	}
	f.run("firewall-cmd --reload")
}

// restart starts the firewall from its files and an empty ruleset, as a boot does.
func (f *hostFirewall) restart() {
	if f.daemon == nil {
		f.node.lab.runIn(f.node.ns, "nft", "flush ruleset")
		f.run("/lib/ufw/ufw-init start")
		return
	}
	f.daemon.Kill()
	f.node.lab.runIn(f.node.ns, "nft", "flush ruleset")
	f.startDaemon()
}
