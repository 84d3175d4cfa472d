package e2e_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestUnitOfTheAgent runs the agent in the sandbox of its packaged unit. Only its user and its paths differ.
func TestUnitOfTheAgent(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	c := newLab(t, barePair, owning(vipsOnly), slowly)
	c.mountCgroups()
	packaged, err := configs.SystemFiles.ReadFile("ipvs-ha.service")
	must(t, err)

	// The lists of a kernel that has only the scheduler wlc.
	lib, lists := t.TempDir(), "/modules/"+strings.TrimSpace(c.run("uname", "-r"))
	must(t, os.MkdirAll(lib+lists, 0o755))
	must(t, os.WriteFile(lib+lists+"/modules.dep", []byte("kernel/net/netfilter/ipvs/ip_vs_wlc.ko:\n"), 0o644))
	marker, err := os.CreateTemp("/tmp", "ready")
	must(t, err)
	defer os.Remove(marker.Name())
	marker.Close()

	for _, n := range c.nodes {
		n.config += "track: [{file: " + marker.Name() + "}]\n"
		n.configure()
		c.run("cp", n.binary(), n.dir+".program") // the unit hides home directories
		own := strings.NewReplacer("/usr/bin/ipvs-ha", n.dir+".program", "/etc/ipvs-ha/config.yaml", n.dir+".yaml", "User=ipvs-ha", "", "Group=ipvs-ha", "",
			"ExecStartPre=", "#") // that step is outside the sandbox, and would write to this machine's /etc

		m := n.startManager()
		// The manager has mounts of its own. For root, a sandbox takes its empty files from the system's manager.
		m.write("host.service", "[Service]\nType=oneshot\nExecStart=mount -t overlay -o lowerdir="+lib+":/usr/lib lists /usr/lib\n"+
			"ExecStart=cp -a %t/systemd/inaccessible /run/systemd/\n")
		m.write("agent.service", own.Replace(string(packaged))+fmt.Sprintf("[Service]\nReadWritePaths=%s\nStandardOutput=append:%s.log\n", c.dir, n.dir))
		m.systemctl("start host")
		if m.command("start", "agent").Run() != nil {
			status, _ := m.command("status", "agent").CombinedOutput()
			log, _ := os.ReadFile(m.dir + ".log")
			c.fail("%s%s", status, log)
		}

		pid, err := m.command("show", "--property=MainPID", "--value", "agent").Output()
		must(t, err)
		if _, err := os.ReadFile("/proc/" + strings.TrimSpace(string(pid)) + "/root/lib" + lists + "/modules.dep"); err != nil {
			t.Errorf("the agent cannot read the list of modules: %v", err)
		}
	}

	d1 := c.nodes[0]
	d1.awaitAnswer(0, "", "vip", "add", "10.9.0.100")
	d1.awaitCheck()

	// A kernel with IPVS answers for itself.
	if _, err := os.Stat("/proc/net/ip_vs"); err != nil {
		d1.says(1, "kernel has no ip_vs_twos", "service", "add", "tcp://10.9.0.100:80", "--scheduler", "twos")
	}
}
