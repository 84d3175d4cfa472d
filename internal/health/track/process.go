package track

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// process is a looker for processes with a given name. It watches the oldest of them, which is usually the one
// that starts the others. When that one exits, it looks for another.
type process struct {
	name    string
	pattern *regexp.Regexp // nil = the name is compared as a whole
	line    bool           // pattern is for the command line
	wake    notify.Ping
	open    func(pid, flags int) (pidfd int, err error)

	pid     int
	unwatch func() // nil = no process is watched
}

// maxComm is the length to which the kernel truncates process names.
const maxComm = 15

func newProcess(o Object, wake notify.Ping) (p *process, err error) {
	p = &process{name: o.Process, line: o.Match == "command_line", wake: wake, open: unix.PidfdOpen}
	if p.line || o.Match == "pattern" {
		p.pattern, err = regexp.Compile(o.Process)
	}
	return p, err
}

func (p *process) look(context.Context) (string, error) {
	if p.unwatch != nil && p.matches(p.pid) {
		return "", nil
	}
	p.close()
	p.pid = 0
	for range 10 { // a process may exit while it is being looked up
		pid, err := p.oldest()
		if err != nil {
			return "", err
		}
		if pid == 0 {
			return "no process " + p.name + " runs", nil
		}
		err = p.follow(pid)
		if errors.Is(err, unix.ESRCH) {
			continue
		}
		if err != nil { // an old kernel, or a filter of system calls
			p.poll(pid)
		}
		return "", nil
	}
	return "", errors.New("it keeps being replaced")
}

// all returns the ids of the processes that match.
func (p *process) all() (pids []int, err error) {
	directory, err := os.Open("/proc")
	if err != nil {
		return nil, err
	}
	defer directory.Close()
	names, err := directory.Readdirnames(-1)
	for _, name := range names {
		if id, err := strconv.Atoi(name); err == nil && p.matches(id) {
			pids = append(pids, id)
		}
	}
	return pids, err
}

// oldest returns the id of the oldest process that matches, or 0 if there is none.
func (p *process) oldest() (pid int, err error) {
	pids, err := p.all()
	if err != nil {
		return 0, err
	}
	var earliest uint64
	for _, id := range pids {
		if _, started, alive := stat(id); alive && (pid == 0 || started < earliest) {
			pid, earliest = id, started
		}
	}
	return pid, nil
}

// matches reports whether a process has the name. The kernel truncates process names, so a long name is
// compared with the command line.
func (p *process) matches(pid int) bool {
	name, _, alive := stat(pid)
	switch {
	case !alive:
		return false
	case p.line: // as for pgrep -f, the name stands in for an empty line
		line, err := commandLine(pid)
		return err == nil && p.pattern.MatchString(cmp.Or(strings.ReplaceAll(strings.TrimRight(line, "\x00"), "\x00", " "), name))
	case p.pattern != nil:
		return p.pattern.MatchString(name)
	case name != p.name[:min(len(p.name), maxComm)]:
		return false
	case len(p.name) <= maxComm:
		return true
	}
	line, err := commandLine(pid)
	return err == nil && !namesAnother(line, p.name)
}

// commandLine returns the arguments of a process, each of which ends with a zero byte.
func commandLine(pid int) (string, error) {
	line, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
	return string(line), err
}

// namesAnother reports whether a command line shows that a process has another name that begins like the
// given one. A script is named after its interpreter and options. A daemon may have rewritten the line.
func namesAnother(line, name string) bool {
	for word := range strings.SplitSeq(line, "\x00") {
		_, rest, found := strings.Cut("/"+word, "/"+name)
		if found && (rest == "" || rest[0] == ' ' || rest[0] == ':') {
			return false
		}
		if strings.HasPrefix(path.Base(word), name[:maxComm]) {
			return true
		}
	}
	return false
}

// stat returns the name of a process, and its start time in clock ticks since boot. alive is false if there
// is no such process, or if it is a zombie.
func stat(pid int) (name string, started uint64, alive bool) {
	const state, threads, start = 0, 17, 19 // fields after the name, which proc(5) counts as 3, 20 and 22
	line, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
	open, end := bytes.IndexByte(line, '('), bytes.LastIndexByte(line, ')')
	if err != nil || open < 0 || end < open {
		return "", 0, false
	}
	fields := bytes.Fields(line[end+1:])
	if len(fields) <= start {
		return "", 0, false
	}
	started, err = strconv.ParseUint(string(fields[start]), 10, 64)
	// A process whose main thread has ended looks like a zombie, but has other threads.
	count, _ := strconv.Atoi(string(fields[threads]))
	return string(line[open+1 : end]), started, err == nil && (count > 1 || !bytes.ContainsAny(fields[state], "ZXx"))
}

// follow arranges to wake the tracker when a process exits. The error matches unix.ESRCH if the process has
// exited or has a different name.
func (p *process) follow(pid int) error {
	fd, err := p.open(pid, 0)
	if err != nil {
		return err
	}
	if err := unix.SetNonblock(fd, true); err != nil { // os.File waits for such descriptors without a thread
		_ = unix.Close(fd)
		return err
	}
	watch := os.NewFile(uintptr(fd), "process "+strconv.Itoa(pid))
	if !p.matches(pid) { // the id was reused before it was opened
		_ = watch.Close()
		return unix.ESRCH
	}
	raw, err := watch.SyscallConn()
	if err != nil {
		_ = watch.Close()
		return err
	}
	p.pid, p.unwatch = pid, func() { _ = watch.Close() }
	go func() { // ends with the process, or with close
		if raw.Read(hasEnded) == nil {
			p.wake.Send()
		}
	}()
	return nil
}

// poll does what follow does, without a pidfd.
func (p *process) poll(pid int) {
	ctx, cancel := context.WithCancel(context.Background())
	p.pid, p.unwatch = pid, cancel
	go func() {
		for notify.Sleep(ctx, minPause) {
			if !p.matches(pid) {
				p.wake.Send()
				return
			}
		}
	}()
}

// hasEnded reports whether the process of a pidfd has exited.
func hasEnded(pidfd uintptr) bool {
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 0)
		if !errors.Is(err, unix.EINTR) {
			return err == nil && n > 0
		}
	}
}

func (p *process) close() {
	if p.unwatch != nil {
		p.unwatch()
		p.unwatch = nil
	}
}
