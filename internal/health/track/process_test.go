package track

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// program returns the path of a copy of sleep with that name.
func program(t *testing.T, name string) string {
	t.Helper()
	path := testenv.Program(t, "sleep")
	from, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	to, err := os.OpenFile(filepath.Join(t.TempDir(), name), os.O_CREATE|os.O_WRONLY, 0o700)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(to, from); err != nil {
		t.Fatal(err)
	}
	if err := to.Close(); err != nil {
		t.Fatal(err)
	}
	return to.Name()
}

func launch(t *testing.T, path string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(path, "600")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	return cmd
}

// TestProcess checks that the exit of the last process with a given name is noticed at once, even before its
// parent has reaped it, and that another process with that name replaces one that has exited.
func TestProcess(t *testing.T) {
	for _, name := range []string{"tracked (1) x", "tracked-with-a-long-name"} {
		path := program(t, name)
		launch(t, program(t, "tracked-with-another-name"))
		tracker := New(Config{Objects: []Object{{Process: name, Check: ipvs.Check{Interval: ipvs.Duration(time.Hour)}}}})
		wake := notify.NewPing()
		p := newLooker(tracker.entries[0].Object, wake)
		expect := func(what, want string) {
			t.Helper()
			if got, err := p.look(t.Context()); got != want || err != nil {
				t.Errorf("%s: %q, %v, want %q", what, got, err, want)
			}
		}
		expect("none", "no process "+name+" runs")
		first, second := launch(t, path), launch(t, path)
		expect("two", "")
		if pid := p.(*process).pid; pid != first.Process.Pid {
			t.Errorf("watches %d, not the oldest, %d", pid, first.Process.Pid)
		}
		for _, cmd := range []*exec.Cmd{first, second} {
			if len(wake) != 0 {
				t.Error("woken without a reason")
			}
			if err := cmd.Process.Kill(); err != nil {
				t.Fatal(err)
			}
			<-wake
			if cmd == first {
				expect("one left", "")
			}
		}
		expect("none left", "no process "+name+" runs")
		launch(t, path)
		expect("one again", "")
		p.close()
	}
}
