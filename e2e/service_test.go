package e2e_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestServiceFromHome runs setup from where a plain go install puts the program. Run it with: make ansible-test
func TestServiceFromHome(t *testing.T) {
	files := testenv.Given(t, "IPVS_HA_ANSIBLE", "make ansible-test")
	l := newLab(t)
	n := l.addContainer(filepath.Join(files, "debian.tar"), "d1", "10.9.0.11")
	const program = "/root/go/bin/ipvs-ha"
	n.sh("mkdir -p " + filepath.Dir(program))
	l.run("dd", "if="+os.Getenv("IPVS_HA_BIN"), "of="+filepath.Join(n.socket, "../../..", program), "bs=1M")
	setup := func(flags, status string) {
		t.Helper()
		n.mustSay(status, "umask 077; chmod 700 "+program+"; "+program+" setup --exit-code "+flags+" >/tmp/out 2>&1; echo $?")
		t.Logf("setup %s:\n%s", flags, n.sh("cat /tmp/out"))
	}
	setup("--others none", "7")
	n.sh("grep conn_tab_bits /etc/modprobe.d/+ipvs-ha.conf")
	setup("--others none", "0")
	n.sh("systemctl enable --now ipvs-ha && ipvs-ha vip add 10.9.0.100")
	l.newProbe("10.9.0.100").awaitOwner(l, "")
	setup("--others none", "0") // the VIP is on the interface now

	n.sh("systemctl reload ipvs-ha")

	n.sh("echo >>" + program) // an upgrade
	setup("--service-only", "1")
	setup("--service-only --force", "7")
	n.sh("cmp " + program + " /usr/local/bin/ipvs-ha && systemctl restart ipvs-ha")
	setup("--others none", "0")
}
