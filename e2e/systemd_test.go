package e2e_test

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
)

// A manager is a real systemd for one host of the lab. It is a user's instance, which needs no root file system, and
// leaves this machine's settings alone.
type manager struct {
	host *node
	dir  string // its units and sockets
}

// hurried goes before the command of a service. Each service is a session, and a kernel with autogroups weighs sessions
// regardless of their processes' nice values.
const hurried = `/bin/sh -c 'echo -15 >/proc/self/autogroup; exec "$$@"' - `

// startManager starts a systemd whose bus the agent takes for the system's. The lab must have called mountCgroups.
func (n *node) startManager() manager {
	l, m := n.lab, manager{n, n.dir + ".run"}
	must(l.t, os.MkdirAll(m.dir+"/units", 0o700))
	m.write("basic.target", "[Unit]\nWants=dbus.service\n")
	m.write("dbus.socket", "[Socket]\nListenStream=%t/bus\n")
	m.write("dbus.service", "[Unit]\nDefaultDependencies=no\nRequires=dbus.socket\n[Service]\nExecStart="+hurried+
		testenv.Program(l.t, "dbus-daemon")+" --session --address=systemd: --nofork --systemd-activation\n")
	group, err := os.MkdirTemp("/sys/fs/cgroup", "ipvs-ha-lab-")
	must(l.t, err)
	l.t.Cleanup(func() { l.removeCgroup(group) })
	cmd := exec.Command("unshare", "--mount", "sh", "-ec", fmt.Sprintf(`echo $$ >%s/cgroup.procs
mount -t tmpfs run /run; mkdir -p /run/systemd/system
exec /lib/systemd/systemd --user --unit=basic.target --log-target=console`, group))
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + m.dir, "XDG_RUNTIME_DIR=" + m.dir, "SYSTEMD_UNIT_PATH=" + m.dir + "/units"}
	l.net().Start(n.ns, cmd, m.dir+".log")
	l.await("systemd on "+n.name, func() error { return m.command("is-active", "dbus").Run() })
	n.env = append(n.env, "DBUS_SYSTEM_BUS_ADDRESS=unix:path="+m.dir+"/bus")
	return m
}

// removeCgroup kills the processes in and below group, and removes it.
func (l *lab) removeCgroup(group string) {
	must(l.t, os.WriteFile(group+"/cgroup.kill", []byte("1"), 0))
	var all []string
	must(l.t, filepath.WalkDir(group, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			all = append(all, path)
		}
		return err
	}))
	for _, path := range slices.Backward(all) {
		l.await("an empty cgroup", func() error { return os.Remove(path) })
	}
}

func (m manager) write(unit, text string) {
	must(m.host.lab.t, os.WriteFile(m.dir+"/units/"+unit, []byte(text), 0o644))
}

func (m manager) command(args ...string) *exec.Cmd {
	cmd := exec.Command("systemctl", append([]string{"--user"}, args...)...)
	cmd.Env = []string{"XDG_RUNTIME_DIR=" + m.dir}
	return cmd
}

func (m manager) systemctl(args string) {
	m.host.lab.t.Helper()
	if out, err := m.command(strings.Fields(args)...).CombinedOutput(); err != nil {
		m.host.lab.t.Fatalf("systemctl %s on %s: %v\n%s", args, m.host.name, err, out)
	}
}
