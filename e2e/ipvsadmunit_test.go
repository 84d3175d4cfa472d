package e2e_test

import (
	"os"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/test/lab/systemd"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestUnitOfIpvsadm runs a unit like RHEL's beside the agent's. It stops after the agent, and clears nothing once it is masked.
func TestUnitOfIpvsadm(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	l := newLab(t, barePair)
	l.mountCgroups()
	packaged, err := configs.SystemFiles.ReadFile("ipvs-ha.service")
	must(t, err)

	m, steps := l.nodes[0].startManager(), l.dir+"/steps"
	service := func(start, stop string) string {
		return "[Service]\nType=oneshot\nRemainAfterExit=yes\nStandardOutput=append:" + steps + "\nExecStart=" + start + "\nExecStop=" + stop + "\n"
	}
	head, _, _ := strings.Cut(string(packaged), "ConditionPathExists=")
	m.write("agent.service", head+"\n"+service("echo serve", "sh -c 'sleep 0.2; echo move'"))
	m.write("ipvsadm.service", service("sh -c 'sleep 0.2; echo load'", "echo clear"))

	// A target makes one transaction of both, as a boot or a shutdown does.
	m.write("up.target", "[Unit]\nWants=agent.service ipvsadm.service\n")
	m.write("down.target", "[Unit]\nConflicts=agent.service ipvsadm.service\nAfter=agent.service ipvsadm.service\n")
	m.systemctl("start up.target")
	m.systemctl("start down.target")

	m.systemctl("start ipvsadm")
	unit := systemd.Dir(m.dir).UnitFile("ipvsadm.service")
	must(t, os.Remove(unit))
	must(t, os.Symlink("/dev/null", unit))
	m.systemctl("daemon-reload")
	m.systemctl("stop ipvsadm")

	if got, want := strings.Join(strings.Fields(fileText(t, steps)), " "), "load serve move clear load"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// TestIpvsadmUnitIsNamed runs setup and doctor on a host that has enabled a unit like RHEL's, and on one that has masked it.
func TestIpvsadmUnitIsNamed(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Program(t, "systemctl") // for its directories
	l := newLab(t, barePair)
	n := l.nodes[0]

	const enable = `mount -t tmpfs units /etc/systemd/system; cd /etc/systemd/system; mkdir multi-user.target.wants
		echo 'ExecStop=/sbin/ipvsadm -C' >"$2.unit"; ln -s "$2.unit" multi-user.target.wants/ipvsadm.service
	`
	const examine = `"$1" setup --config "$2.etc/config.yaml" --node d1 --interface eth0 --others none --yes 2>&1
		"$1" doctor --config "$2.etc/config.yaml" || true`
	for mask, want := range map[string]int{"": 2, "ln -s /dev/null ipvsadm.service; ": 0} {
		out := l.runIn(n.ns, "unshare", "--mount", "sh", "-ec", enable+mask+examine, "sh", n.binary(), n.dir)
		if strings.Count(out, "ipvsadm.service is enabled") != want || strings.Count(out, "systemctl mask ipvsadm") != want {
			t.Errorf("want the unit and its remedy %d times:\n%s", want, out)
		}
	}
}
