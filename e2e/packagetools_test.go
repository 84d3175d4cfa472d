package e2e_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestPackageWithRealTools shows the deb beside policy-rc.d and needrestart. Run it with: make ansible-test
func TestPackageWithRealTools(t *testing.T) {
	files := testenv.Given(t, "IPVS_HA_ANSIBLE", "make ansible-test")
	l := newLab(t)
	n := l.addContainer(filepath.Join(files, "debian.tar"), "d1", "10.9.0.11")
	l.run("dd", "if="+filepath.Join(files, "ipvs-ha_1_amd64.deb"), "of="+filepath.Join(n.socket, "../../../ipvs-ha.deb"), "bs=1M")
	const install, pid = "apt-get install -y --reinstall /ipvs-ha.deb", "systemctl show -P MainPID ipvs-ha"
	says := func(command, want string) {
		t.Helper()
		if out := n.sh(command); !strings.Contains(out, want) {
			t.Errorf("%s does not say %q:\n%s", command, want, out)
		}
	}
	const options = "/etc/modprobe.d/+ipvs-ha.conf"
	n.sh(install + " && [ -e " + options + " ] && ipvs-ha setup --others none && rm " + options)
	n.sh("systemctl start ipvs-ha && [ -e " + options + " ] && ipvs-ha vip add 10.9.0.100")
	l.newProbe("10.9.0.100").awaitOwner(l, "")
	running := n.sh(pid)

	// On an old kernel, the unit's capabilities decide.
	const onOldKernel = `unshare --mount sh -ec 'mount -t tmpfs none /sys/kernel; mkdir -p /sys/kernel/btf/vmlinux /sys/kernel/btf/ip_vs
		setarch --uname-2.6 ipvs-ha setup --module-only'`
	const dropIn = "/run/systemd/system/ipvs-ha.service.d"
	n.sh("mkdir " + dropIn + ` && printf '[Service]\nAmbientCapabilities=~CAP_BPF\n' >` + dropIn + "/less.conf && systemctl daemon-reload")
	says(onOldKernel, "deleted "+options)
	n.sh("rm -r " + dropIn + " && systemctl daemon-reload")
	says(onOldKernel, "wrote "+options)

	n.sh(`printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d`)
	says(install, "The old version of the agent still runs")
	says("needrestart -r a -l -u NeedRestart::UI::stdio", "deferred:\n systemctl restart ipvs-ha.service")
	says("apt-get remove -y ipvs-ha", "was not stopped")
	says("cat /proc/net/fib_trie", "10.9.0.100")
	n.mustSay(running, pid)

	n.sh("rm /usr/sbin/policy-rc.d && " + install + " && apt-get remove -y ipvs-ha && [ ! -e " + options + " ]")
	n.mustSay("0", pid)
	n.sh(install + " && systemctl is-active ipvs-ha")
	l.newProbe("10.9.0.100").awaitOwner(l, "")

	n.sh("systemctl stop ipvs-ha && apt-get remove -y ipvs-ha")
	says(install, "does not run")
	n.sh("apt-get purge -y ipvs-ha && [ ! -e /etc/needrestart/conf.d/ipvs-ha.conf ]")
}
