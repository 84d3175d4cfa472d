// Package systemd gives a host of the lab a real systemd. Only tests import it.
//
// It is a user's instance, which needs no root file system, and leaves this machine's settings alone.
package systemd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// Cgroups is where cgroup2 must be mounted before a manager starts.
const Cgroups = "/sys/fs/cgroup"

// Hurried goes before the command of a service. Each service is a session, and a kernel with autogroups weighs sessions
// regardless of their processes' nice values.
const Hurried = `/bin/sh -c 'echo -15 >/proc/self/autogroup; exec "$$@"' - `

// A Dir has the units and sockets of one manager.
type Dir string

// UnitFile returns the path of a unit's file.
func (d Dir) UnitFile(unit string) string { return filepath.Join(string(d), "units", unit) }

// BusVariable returns the variable with which an agent takes the manager's bus for the system's.
func (d Dir) BusVariable() string { return "DBUS_SYSTEM_BUS_ADDRESS=unix:path=" + string(d) + "/bus" }

// Systemctl returns a command line that needs no environment, so that a hook can run it too.
func (d Dir) Systemctl(args ...string) []string {
	return append([]string{"/usr/bin/env", "XDG_RUNTIME_DIR=" + string(d), "systemctl", "--user"}, args...)
}

// Command returns the command of [Dir.Systemctl].
func (d Dir) Command(args ...string) *exec.Cmd {
	line := d.Systemctl(args...)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	return cmd
}

// A Manager is a running systemd.
type Manager struct {
	network lab.Network
	cgroup  string // empty: it has been killed
}

// Start returns when a manager and its bus run on a host. It appends their output to the file log. The end of the test
// kills it.
//
// If IPVS_HA_SYSTEMD names an unpacked system, the manager sees that system's /usr on top of this machine's. It then runs
// that system's systemd, with the libraries and the helpers of the same release.
func Start(n lab.Network, host string, d Dir, log string) *Manager {
	n.T.Helper()
	m := &Manager{network: n}
	m.must(os.MkdirAll(d.UnitFile(""), 0o700))
	for unit, text := range map[string]string{
		"basic.target": "[Unit]\nWants=dbus.service\n",
		"dbus.socket":  "[Socket]\nListenStream=%t/bus\n",
		"dbus.service": "[Unit]\nDefaultDependencies=no\nRequires=dbus.socket\n[Service]\nExecStart=" + Hurried +
			testenv.Program(n.T, "dbus-daemon") + " --session --address=systemd: --nofork --systemd-activation\n",
	} {
		m.must(os.WriteFile(d.UnitFile(unit), []byte(text), 0o644))
	}
	cgroup, err := os.MkdirTemp(Cgroups, "ipvs-ha-lab-")
	m.must(err)
	m.cgroup = cgroup
	n.T.Cleanup(m.Kill)
	cmd := exec.Command("unshare", "--mount", "sh", "-ec", fmt.Sprintf(`echo $$ >%s/cgroup.procs
mount -t tmpfs run /run; mkdir -p /run/systemd/system
[ -z "$1" ] || mount -t overlay -o "lowerdir=$1/usr:/usr" usr /usr
exec /lib/systemd/systemd --user --unit=basic.target --log-target=console`, cgroup), "sh", os.Getenv("IPVS_HA_SYSTEMD"))
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + string(d), "XDG_RUNTIME_DIR=" + string(d), "SYSTEMD_UNIT_PATH=" + d.UnitFile("")}
	n.Start(host, cmd, log)
	m.await(func() error { return d.Command("is-active", "dbus").Run() })
	return m
}

// Kill ends the manager and all its services at once, as a power cut does.
func (m *Manager) Kill() {
	if m.cgroup == "" {
		return
	}
	m.must(os.WriteFile(m.cgroup+"/cgroup.kill", []byte("1"), 0))
	m.await(func() error { return removeCgroups(m.cgroup) })
	m.cgroup = ""
}

// removeCgroups fails while a process is left in or below root.
func removeCgroups(root string) error {
	var all []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			all = append(all, path)
		}
		return err
	})
	for _, path := range slices.Backward(all) {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}

func (m *Manager) await(try func() error) {
	m.network.T.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	err := try()
	for err != nil && time.Now().Before(deadline) {
		time.Sleep(20 * time.Millisecond)
		err = try()
	}
	m.must(err)
}

func (m *Manager) must(err error) {
	m.network.T.Helper()
	if err != nil {
		m.network.T.Fatalf("systemd in the cgroup %q: %v", m.cgroup, err)
	}
}
