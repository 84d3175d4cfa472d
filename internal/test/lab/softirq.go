package lab

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// HurryPackets lets a guest's kernel deliver packets before any process runs. On another machine, it does nothing.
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
	}
}
