package host

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// isLocked reports whether the mapping with that address is locked.
func isLocked(t *testing.T, address uintptr) bool {
	t.Helper()
	mappings, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for line := range strings.Lines(string(mappings)) {
		var from, to uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err == nil {
			found = from <= address && address < to
		} else if found && strings.HasPrefix(line, "VmFlags:") {
			return strings.Contains(line, " lo ")
		}
	}
	t.Fatalf("nothing is mapped at %#x", address)
	return false
}

func TestAgentStaysResponsive(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer unix.Munlockall()
	var log strings.Builder
	stayResponsive(slog.New(slog.NewTextHandler(&log, nil)))
	if procs := runtime.GOMAXPROCS(0); procs < 2 {
		t.Errorf("GOMAXPROCS is %d, want at least 2", procs)
	}
	refused := strings.Contains(log.String(), "not locked in memory")
	if locked := isLocked(t, reflect.ValueOf(lockProgram).Pointer()); locked == refused {
		t.Errorf("the code is locked: %v; the log: %s", locked, &log)
	}
	later, err := unix.Mmap(-1, 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(later)
	if isLocked(t, reflect.ValueOf(later).Pointer()) {
		t.Error("later memory is locked, so it counts against RLIMIT_MEMLOCK")
	}
}

func TestAgentAsksForShortSlices(t *testing.T) {
	before, err := unix.SchedGetAttr(0, 0)
	if err == nil {
		err = shortenSlices()
	}
	if err != nil {
		t.Fatal(err)
	}
	want := uint64(timeSlice)
	if before.Runtime == 0 { // the kernel has no slices to choose
		want = 0
	}
	if after, err := unix.SchedGetAttr(0, 0); err != nil || after.Runtime != want || after.Nice != before.Nice {
		t.Errorf("from %+v to %+v; error: %v", before, after, err)
	}
}

func TestAgentKeepsAChosenOOMScore(t *testing.T) {
	path := filepath.Join(t.TempDir(), "oom_score_adj")
	for before, want := range map[string]string{"0\n": "-900", "-1000\n": "-1000\n", "500\n": "500\n"} {
		if err := os.WriteFile(path, []byte(before), 0o600); err != nil {
			t.Fatal(err)
		}
		err := avoidOOMKiller(path)
		if got, _ := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("from %q: %q, %v; want %q", before, got, err, want)
		}
	}
}
