package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ListenerOf returns the process that listens on a unix socket. Its Pid is 0 if it is in another PID namespace.
func ListenerOf(ctx context.Context, path string) (*unix.Ucred, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return nil, err
	}
	var process *unix.Ucred
	failed := raw.Control(func(fd uintptr) { process, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	return process, errors.Join(failed, err)
}

// Environment returns the variables with which a process has started, as far as the caller may see them.
func Environment(pid int32) []string {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	return strings.Split(string(data), "\x00")
}

// AsUserOf calls do with the user and the groups of a process, if the caller is root. Otherwise do has the caller's. It
// must start no goroutine, which would have the caller's rights too.
func AsUserOf(process *unix.Ucred, do func() error) error {
	if os.Geteuid() != 0 || process.Uid == 0 {
		return do()
	}

	groups, done := groupsOf(process), make(chan error, 1)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine

		// Unlike their namesakes in package syscall, these calls change only this thread.
		err := unix.Setgroups(groups)
		for _, set := range [][2]uintptr{{unix.SYS_SETRESGID, uintptr(process.Gid)}, {unix.SYS_SETRESUID, uintptr(process.Uid)}} {
			if _, _, errno := unix.RawSyscall(set[0], set[1], set[1], set[1]); errno != 0 {
				err = errno
			}
		}
		if err != nil {
			done <- fmt.Errorf("act as user %d: %w", process.Uid, err)
			return
		}
		done <- do()
	}()
	return <-done
}

// groupsOf returns the groups that a process has, and those that its user would get at a login.
func groupsOf(process *unix.Ucred) (groups []int) {
	var ids []string
	if u, err := user.LookupId(fmt.Sprint(process.Uid)); err == nil {
		ids, _ = u.GroupIds() // none, if the database cannot be read
	}

	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", process.Pid)) // likewise
	for line := range strings.Lines(string(status)) {
		if list, found := strings.CutPrefix(line, "Groups:"); found {
			ids = append(ids, strings.Fields(list)...)
		}
	}

	for _, id := range ids {
		if group, err := strconv.Atoi(id); err == nil {
			groups = append(groups, group)
		}
	}
	return groups
}
