package e2e_test

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
)

// containerInit unpacks the root file system from standard input into $1, and starts systemd with the host name $2.
// That systemd cannot change this machine's sysctls, devices, modules or clock. It has no user namespace, because
// neither fence works there on newer kernels.
const containerInit = `
mount --make-rprivate /
mount -t tmpfs -o mode=755 root "$1"
cd "$1"
tar -x --exclude './dev/*'
echo "$2" >etc/hostname
: >etc/machine-id
ln -s /dev/null etc/systemd/system/getty.target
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
	group, err := os.MkdirTemp(groups, "ipvs-ha-test-")
	must(l.t, err)
	l.t.Cleanup(func() {
		if l.t.Failed() && n.cmd != nil {
			journal, _ := n.try("journalctl --no-pager -n 40")
			l.t.Logf("journal of %s:\n%s", n.name, journal)
		}
		n.kill(syscall.SIGKILL)
		l.await("removal of "+group, func() error { return removeCgroup(group) })
	})
	open := func(path string) *os.File {
		f, err := os.Open(path)
		must(l.t, err)
		l.t.Cleanup(func() { f.Close() })
		return f
	}

	cmd := exec.Command("sh", "-ec", containerInit, "sh", n.dir, name)
	cmd.Dir, cmd.Env = "/", []string{"container=test", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	cmd.Stdin, cmd.Stderr = open(root), os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC |
			syscall.CLONE_NEWNET | syscall.CLONE_NEWCGROUP,
		UseCgroupFD: true, CgroupFD: int(open(group).Fd()),
	}
	must(l.t, cmd.Start())
	n.cmd, n.socket = cmd, fmt.Sprintf("/proc/%d/root/run/ipvs-ha/api.sock", cmd.Process.Pid)
	l.run("ip", "netns", "attach", n.ns, fmt.Sprint(cmd.Process.Pid))
	l.t.Cleanup(func() { l.run("ip", "netns", "del", n.ns) })
	l.link(l.bridge, n.ns, "eth0", address+"/24")
	l.nodes = append(l.nodes, n)
	l.await("systemd on "+name, func() error {
		// Before that, a command would see this machine's files.
		if command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", cmd.Process.Pid)); string(command) != "systemd\n" {
			return fmt.Errorf("process 1 is %q", command)
		}
		_, err := n.try("systemctl is-active multi-user.target")
		return err
	})
	return n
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
