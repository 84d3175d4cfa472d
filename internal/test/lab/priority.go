package lab

import (
	"errors"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// eachThread calls change for the threads of this process. A thread may end meanwhile.
func eachThread(change func(id int) error) error {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return err
	}

	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		if err := change(id); err != nil && !errors.Is(err, unix.ESRCH) {
			return err
		}
	}
	return nil
}

// Hurry gives this process a nice value for as long as it lasts. The processes that it starts inherit it.
func Hurry(t testing.TB, nice int) {
	t.Helper()
	for range 2 { // a thread may have started meanwhile
		if err := eachThread(func(id int) error { return unix.Setpriority(unix.PRIO_PROCESS, id, nice) }); err != nil {
			t.Fatal(err)
		}
	}
}

// starting keeps RealTime away from a thread that has the priority for a new process.
var starting sync.RWMutex

// StartNice starts a command with a nice value. The calling goroutine must be locked to its thread, from which the
// process inherits that value.
func StartNice(cmd *exec.Cmd, nice int) error {
	starting.RLock()
	defer starting.RUnlock()

	before, err := unix.SchedGetAttr(0, 0)
	if err != nil {
		return err
	}
	if err := unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_NORMAL, Nice: int32(nice)}, 0); err != nil {
		return err
	}

	err = cmd.Start()
	restored := unix.SchedAttr{Policy: before.Policy, Flags: before.Flags, Nice: before.Nice, Priority: before.Priority}
	return errors.Join(err, unix.SchedSetAttr(0, &restored, 0))
}

// RealTime gives this process, and so a benchmark's clients and servers, a real-time priority until the benchmark ends.
// Their own wait for a processor then does not look like a gap. The processes that it starts have the normal priority.
func RealTime(t testing.TB) {
	t.Helper()
	HurryPackets(t)
	schedule := func(attr unix.SchedAttr) {
		starting.Lock()
		defer starting.Unlock()
		if err := eachThread(func(id int) error { return unix.SchedSetAttr(id, &attr, 0) }); err != nil {
			t.Errorf("change the priority of the benchmark: %v", err)
		}
	}

	// The flag that spares new processes also spares new threads, so this goes on looking for them.
	var raising sync.WaitGroup
	raising.Go(func() {
		for ; t.Context().Err() == nil && !t.Failed(); time.Sleep(50 * time.Millisecond) {
			schedule(unix.SchedAttr{Policy: unix.SCHED_RR, Priority: 1, Flags: unix.SCHED_FLAG_RESET_ON_FORK})
		}
	})
	t.Cleanup(func() {
		raising.Wait()
		schedule(unix.SchedAttr{Policy: unix.SCHED_NORMAL})
	})
}

// HurryPackets lets a guest's kernel deliver packets before any process runs, until the test ends. On another machine, it
// does nothing.
//
// While ksoftirqd waits for the processor, Linux 6.1 leaves all packets to it. After [Hurry], one busy agent would
// therefore stop the network of all hosts for over 100 ms, which looks like an outage.
func HurryPackets(t testing.TB) {
	t.Helper()
	if !testenv.Offered(testenv.Guest) {
		return
	}
	processes, err := os.ReadDir("/proc")
	if err != nil {
		t.Fatal(err)
	}
	for _, process := range processes {
		name, _ := os.ReadFile("/proc/" + process.Name() + "/comm") // not every entry is a process
		if !strings.HasPrefix(string(name), "ksoftirqd/") {
			continue
		}
		id, _ := strconv.Atoi(process.Name())
		if err := unix.SchedSetAttr(id, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 1}, 0); err != nil {
			t.Fatalf("raise the priority of ksoftirqd: %v", err)
		}
		t.Cleanup(func() { _ = unix.SchedSetAttr(id, &unix.SchedAttr{Policy: unix.SCHED_NORMAL}, 0) }) // the same call has just worked
	}
}
