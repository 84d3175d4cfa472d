package host

import (
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// oomScore leaves the OOM killer this process as its last choice: an agent that leaks can still be ended. The
	// agent starts no process that could inherit it; the checker runs all commands.
	oomScore = "-900"
	// minProcs lets the kernel, which prefers a thread that has slept, run a renewal beside a busy goroutine. Go's
	// scheduler has no priorities.
	minProcs = 2
	// timeSlice is the shortest that Linux offers. A thread with a shorter slice runs sooner after it wakes, and gets
	// no more processor time for it.
	timeSlice = 100 * time.Microsecond
	// timerSlack is how late the kernel may end a thread's sleep. While the process is awake, Go's monitor thread sleeps
	// for 20 microseconds at a time, which was half of an idle agent's wake-ups. A quiet.Alarm has no slack.
	timerSlack = time.Millisecond
)

// stayResponsive keeps a host that lacks memory or processors from delaying the lease, as far as this process may.
// doctor reports what is missing.
func stayResponsive(log *slog.Logger) {
	if runtime.GOMAXPROCS(0) < minProcs {
		runtime.GOMAXPROCS(minProcs)
	}
	if err := shortenSlices(); err != nil {
		log.Info("the agent's threads cannot ask to be scheduled promptly", "error", err)
	}
	if slack, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); time.Duration(slack) < timerSlack {
		_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0) // a build with cgo does without
	}
	if err := lockProgram(); err != nil {
		log.Info("the program is not locked in memory; see: ipvs-ha doctor", "error", err)
	}
	if err := avoidOOMKiller("/proc/self/oom_score_adj"); err != nil {
		log.Info("the agent is not protected from the OOM killer; see: ipvs-ha doctor", "error", err)
	}
}

// shortenSlices gives timeSlice to all threads, whose later ones inherit it. Before Linux 6.12 it has no effect.
func shortenSlices() error {
	for range 2 { // a thread may be created during the first pass
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name()) // they are all numbers
			attr, err := unix.SchedGetAttr(id, 0)
			if err == nil && attr.Policy == unix.SCHED_NORMAL {
				attr.Runtime = uint64(timeSlice)
				err = unix.SchedSetAttr(id, attr, 0)
			}
			if err != nil && err != unix.ESRCH {
				return os.NewSyscallError("sched_setattr", err)
			}
		}
	}
	return nil
}

// lockProgram locks the files that this process has mapped, all or none. Call it before the agent maps its data.
//
// mlockall would also pin raft's log, and let the heap fail to grow at RLIMIT_MEMLOCK. The unit keeps the heap and the
// stacks out of swap instead. BPF maps count against the limit separately, so these locks take nothing from them.
func lockProgram() error {
	mappings, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(mappings)) {
		var from, to, inode uint64
		var mode, offset, device string
		if _, err := fmt.Sscanf(line, "%x-%x %s %s %s %d", &from, &to, &mode, &offset, &device, &inode); err != nil {
			return fmt.Errorf("read /proc/self/maps: %w", err)
		}
		if inode == 0 || mode[0] != 'r' || !strings.HasSuffix(mode, "p") {
			continue
		}
		if _, _, errno := unix.Syscall(unix.SYS_MLOCK, uintptr(from), uintptr(to-from), 0); errno != 0 {
			_ = unix.Munlockall() // so that doctor cannot mistake a part for the whole
			return os.NewSyscallError("mlock", errno)
		}
	}
	return nil
}

// avoidOOMKiller lowers the score in the file at path, unless whoever started the agent has chosen one.
func avoidOOMKiller(path string) error {
	score, err := os.ReadFile(path)
	if err != nil || strings.TrimSpace(string(score)) != "0" {
		return err
	}
	return os.WriteFile(path, []byte(oomScore), 0)
}
