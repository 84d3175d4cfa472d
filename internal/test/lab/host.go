// Package lab builds networks for tests, and watches them as a client would. Only tests import it.
//
// A host is a network namespace, and its name is the one that "ip -n" takes. A [Network] connects hosts, a [Probe]
// sees two owners of a VIP, and a [Conn] is a connection that a client holds to a [Server].
//
// The package uses netlink and /proc/sys wherever it can, because an emulator is slow to start a program.
package lab

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	hostsDir     = "/run/netns/"
	ownNamespace = "/proc/thread-self/ns/net"
)

// prepareHostsDir makes the directory a shared mount, as "ip netns" does. That would otherwise cover our mounts with its own.
var prepareHostsDir = sync.OnceValue(func() error {
	share := func() error { return unix.Mount("", hostsDir, "none", unix.MS_SHARED|unix.MS_REC, "") }
	if err := os.MkdirAll(hostsDir, 0o755); err != nil || share() == nil {
		return err
	}
	return errors.Join(unix.Mount(hostsDir, hostsDir, "none", unix.MS_BIND|unix.MS_REC, ""), share())
})

func createHost(host string) error {
	if err := errors.Join(prepareHostsDir(), unix.Mknod(hostsDir+host, unix.S_IFREG, 0)); err != nil {
		return err
	}
	return visit(func() error { return unix.Unshare(unix.CLONE_NEWNET) }, func() error {
		return unix.Mount(ownNamespace, hostsDir+host, "none", unix.MS_BIND, "")
	})
}

// forgetHost frees the name, if it is in use. The namespace ends with its last process and socket.
func forgetHost(host string) {
	_ = unix.Unmount(hostsDir+host, unix.MNT_DETACH)
	_ = os.Remove(hostsDir + host)
}

// Exists reports whether there is a host of that name.
func Exists(host string) bool { return unix.Access(hostsDir+host, unix.F_OK) == nil }

// Enter runs do on a host. The sockets and processes that do creates stay there, but not its goroutines.
func Enter(host string, do func() error) error {
	there, err := unix.Open(hostsDir+host, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("enter the host %q: %w", host, err)
	}
	defer unix.Close(there)
	return visit(func() error { return unix.Setns(there, unix.CLONE_NEWNET) }, do)
}

// visit brings the thread back from the namespace to which leave takes it, also if do ends the test.
func visit(leave, do func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, err := unix.Open(ownNamespace, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(home)
	if err := leave(); err != nil {
		return err
	}
	defer func() {
		if err := unix.Setns(home, unix.CLONE_NEWNET); err != nil {
			panic(fmt.Sprint("a thread cannot return to its network namespace: ", err))
		}
	}()
	return do()
}

// Do is [Enter], but ends the test if do fails.
func (n Network) Do(host string, do func() error) {
	n.T.Helper()
	n.must(Enter(host, do), "on", host)
}

// Open returns what open returns on a host, such as a socket. The end of the test closes it.
func Open[C io.Closer](n Network, host string, open func() (C, error)) (c C) {
	n.T.Helper()
	n.Do(host, func() (err error) { c, err = open(); return err })
	n.T.Cleanup(func() { _ = c.Close() })
	return c
}

// Dial connects from a host, for other protocols than that of a [Conn].
func Dial(host string, d net.Dialer, address string) (conn net.Conn, err error) {
	err = Enter(host, func() (err error) { conn, err = d.Dial("tcp", address); return err })
	return conn, err
}

// A Process is a program on a host.
type Process struct {
	*exec.Cmd
	Done chan struct{} // closed when it has ended, and ProcessState has the result
}

// Start starts a program on a host, and appends its output to the file log. The end of the test kills it.
func (n Network) Start(host string, cmd *exec.Cmd, log string) *Process {
	n.T.Helper()
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	n.must(err, "open the log of", host)
	defer file.Close()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = file, file, &unix.SysProcAttr{Setpgid: true}
	n.must(Enter(host, cmd.Start), "start", cmd, "on", host)
	p := &Process{cmd, make(chan struct{})}
	go func() {
		_ = p.Wait()
		close(p.Done)
	}()
	n.T.Cleanup(p.Kill)
	return p
}

// Ended reports whether the process has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.Done:
		return true
	default:
		return false
	}
}

// Kill ends the process and its children, and waits for the process.
func (p *Process) Kill() {
	if !p.Ended() {
		_ = unix.Kill(-p.Process.Pid, unix.SIGKILL)
	}
	<-p.Done
}

// Run runs a program on a host, and returns its output. Unlike with "ip netns exec", /sys stays that of the test.
func (n Network) Run(host, program string, args ...string) string {
	n.T.Helper()
	var out []byte
	cmd := exec.Command(program, args...)
	if err := Enter(host, func() (err error) { out, err = cmd.CombinedOutput(); return err }); err != nil {
		n.T.Fatalf("%s on %s: %v\n%s", cmd, host, err, out)
	}
	return string(out)
}
