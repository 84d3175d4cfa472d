package e2e_test

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
)

// containerInit starts systemd in the root file system $1, once standard input has ended.
// That systemd cannot change this machine's sysctls, devices, modules or clock. It has no user namespace, because
// neither fence works there on newer kernels.
const containerInit = `
cat
mount --make-rprivate /
cd "$1"
mount -t proc proc proc
mount --bind proc/sys/net proc/sys/net
mount --rbind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
[ ! -w proc/sys/kernel/pid_max ]
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 dev dev
for device in null zero full random urandom tty; do : >dev/$device; mount --bind /dev/$device dev/$device; done
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
pivot_root . mnt
umount -l /mnt
exec setpriv --bounding-set -sys_module,-sys_time,-sys_rawio,-sys_boot,-mknod,-mac_admin,-audit_control,-audit_read \
	/lib/systemd/systemd </dev/null >/dev/null 2>&1`

// addContainer boots the Debian root in the file root as a new host of the lab. Unlike boot, it needs no guest.
func (l *lab) addContainer(root, name, address string) *node {
	l.t.Helper()
	n := l.newNode(name, address, l.prefix+name)
	groups := n.dir + ".cgroup"
	l.run("mkdir", n.dir, groups)
	l.run("unshare", "--cgroup", "mount", "-t", "cgroup2", "cgroup2", groups) // this process's group, and what is below it
	l.t.Cleanup(func() { l.run("umount", groups) })
	l.run("mount", "-t", "tmpfs", "-o", "mode=755", "root", n.dir)
	l.t.Cleanup(func() { l.run("umount", "-l", n.dir) })
	l.run("tar", "-xf", root, "-C", n.dir, "--exclude", "./dev/*")
	l.run("sh", "-ec", `cd "$0"; echo "$1" >etc/hostname; : >etc/machine-id; ln -s /dev/null etc/systemd/system/getty.target`, n.dir, name)
	l.t.Cleanup(func() { l.run("ip", "netns", "del", n.ns) })
	l.nodes = append(l.nodes, n)
	n.startContainer(nil)
	return n
}

// rebootContainer keeps only the host's files and its MAC address. It calls meanwhile when the host is off.
func (n *node) rebootContainer(meanwhile func()) {
	mac := n.lab.net().MAC(n.ns, "eth0")
	_, _ = n.try("systemctl reboot") // the shutdown may kill the command
	_ = n.cmd.Wait()
	n.lab.net().RemoveHost(n.ns)
	meanwhile()
	n.startContainer(mac)
}

func (n *node) startContainer(mac net.HardwareAddr) {
	l := n.lab
	l.t.Helper()
	group, err := os.MkdirTemp(n.dir+".cgroup", "ipvs-ha-test-")
	must(l.t, err)
	must(l.t, os.Chmod(group, 0o755)) // the agent finds a unit's sockets by its cgroup
	l.t.Cleanup(func() {
		if l.t.Failed() && n.cmd != nil {
			journal, _ := n.try("journalctl --no-pager -n 40")
			l.t.Logf("journal of %s:\n%s", n.name, journal)
		}
		n.kill(syscall.SIGKILL)
		l.await("removal of "+group, func() error { return removeCgroup(group) })
	})
	cgroup, err := os.Open(group)
	must(l.t, err)
	defer cgroup.Close()

	cmd := exec.Command("sh", "-ec", containerInit, "sh", n.dir)
	cmd.Dir, cmd.Env = "/", []string{"container=test", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	cmd.Stderr = os.Stderr
	hold, err := cmd.StdinPipe()
	must(l.t, err)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC |
			syscall.CLONE_NEWNET | syscall.CLONE_NEWCGROUP,
		UseCgroupFD: true, CgroupFD: int(cgroup.Fd()),
	}
	must(l.t, cmd.Start())
	n.cmd, n.socket = cmd, fmt.Sprintf("/proc/%d/root/run/ipvs-ha/api.sock", cmd.Process.Pid)
	l.run("ip", "netns", "attach", n.ns, fmt.Sprint(cmd.Process.Pid))
	l.net().Link(l.bridge, n.ns, "eth0", mac, n.address+"/24")
	must(l.t, hold.Close())
	l.await("systemd on "+n.name, func() error {
		// Before that, a command would see this machine's files.
		if command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", cmd.Process.Pid)); string(command) != "systemd\n" {
			return fmt.Errorf("process 1 is %q", command)
		}
		_, err := n.try("systemctl is-active multi-user.target")
		return err
	})
}

func removeCgroup(group string) error {
	var dirs []string
	err := filepath.WalkDir(group, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	for _, dir := range slices.Backward(dirs) {
		err = os.Remove(dir)
	}
	return err
}
