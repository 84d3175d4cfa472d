package track

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// counts waits for d, and reports whether the active director would have given way in that time.
func counts(tracker *Tracker, d time.Duration) (moved bool) {
	for range d / time.Millisecond {
		time.Sleep(time.Millisecond)
		synctest.Wait()
		for _, f := range tracker.Faults() {
			moved = moved || f.Class(time.Now(), true) != 0
		}
	}
	return moved
}

func TestRestarts(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		check    ipvs.Check
		down, up time.Duration
		moves    bool
	}{
		"quick":           {down: 170 * ms, up: 1013 * ms},
		"just in time":    {down: 399 * ms, up: 1013 * ms},
		"quick with rise": {check: ipvs.Check{Rise: 3}, down: 399 * ms, up: 1013 * ms},
		"slow with fall":  {check: ipvs.Check{Fall: 3}, down: 1900 * ms, up: 1213 * ms},
		"slow":            {down: 460 * ms, up: 1013 * ms, moves: true},
		"crashing":        {down: 100 * ms, up: 100 * ms, moves: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := &fakeHost{}
			tracker := New(Config{Objects: []Object{{Process: "haproxy", Check: c.check}}})
			tracker.look = func(_ Object, wake notify.Ping) looker { h.wake = wake; return h }
			run(t, tracker)("at first", "")
			moved := counts(tracker, time.Second)
			for range 8 {
				h.change(func() { h.problem = "gone" })
				h.wake.Send()
				moved = counts(tracker, c.down) || moved
				h.change(func() { h.problem = "" })
				moved = counts(tracker, c.up) || moved
			}
			if moved != c.moves {
				t.Errorf("%s: the VIPs move: %v", name, moved)
			}
		})
	}
}

// hanging is a looker that ignores its deadline.
type hanging chan string

func (h hanging) look(context.Context) (string, error) { return <-h, nil }
func (hanging) close()                                 {}

func TestNoResultIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := make(hanging)
		defer close(answers)
		tracker := New(Config{Objects: []Object{{File: "/nfs/up"}}})
		tracker.look = func(Object, notify.Ping) looker { return answers }
		expect := run(t, tracker)
		expect("at first", "the state of file /nfs/up is unknown: it has no result yet")
		answers <- ""
		expect("a result", "")
		time.Sleep(2 * time.Second)
		expect("no more results", "the state of file /nfs/up is unknown: no answer within 1s")
	})
}

// Run implements health.Runner.
func (h *fakeHost) Run(context.Context, string, []string, netip.AddrPort) (share uint8, err error) {
	h.change(func() { err = h.err })
	return 100, err
}

func TestPrimaryCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &fakeHost{}
		command := func(name string) Object {
			return Object{Primary: true, Check: ipvs.Check{Exec: &ipvs.ExecCheck{Run: name}}}
		}
		tracker := New(Config{Objects: []Object{command("a"), command("b")}, Probes: health.Config{Commands: h}})
		both := func(what string, want fault.Code) {
			t.Helper()
			synctest.Wait()
			if got := tracker.Faults(); len(got) != 2 || got[0].Code != want || got[1].Code != want {
				t.Fatalf("%s: %+v, want %s twice", what, got, want)
			}
		}
		both("at first", fault.PrimaryUnknown)
		expect := run(t, tracker)
		answer := func(err error, d time.Duration) {
			h.change(func() { h.err = err })
			time.Sleep(d)
		}
		for range 8 { // frequent switchovers are as quick as the first
			answer(errors.New("replica"), 800*time.Millisecond)
			both("demoted", fault.NotPrimary)
			answer(nil, 550*time.Millisecond)
			expect("promoted", "")
		}
		answer(health.ErrNoResult, 1100*time.Millisecond)
		both("no checker", fault.PrimaryUnknown)
		answer(nil, 550*time.Millisecond)
		expect("the checker is back", "")
		answer(health.ErrNoResult, 1100*time.Millisecond)
		for range 1000 {
			if answer(errors.New("replica"), time.Millisecond); len(tracker.Faults()) < 2 {
				t.Fatal("a node that was demoted without a checker passes by its old result")
			}
		}
		both("demoted without a checker", fault.NotPrimary)
	})
}

func TestScriptWithoutPidfd(t *testing.T) {
	const name = "tracked-script-with-a-long-name.sh"
	script := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(script, []byte("#!/bin/sh -e\necho; read line\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(script)
	input, _ := cmd.StdinPipe()
	output, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer input.Close()
	if _, err := output.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	p := &process{name: name, wake: notify.NewPing(), open: func(int, int) (int, error) { return 0, unix.EPERM }}
	defer p.close()
	if problem, err := p.look(t.Context()); problem != "" || err != nil {
		t.Fatalf("the script runs: %q, %v", problem, err)
	}
	input.Close()
	<-p.wake
	if problem, err := p.look(t.Context()); problem == "" || err != nil {
		t.Errorf("the script has ended: %q, %v", problem, err)
	}
}

func TestLongNames(t *testing.T) {
	for line, another := range map[string]bool{
		"/usr/bin/kube-controller-manager\x00--v=2":         false,
		"python3\x00-u\x00./kube-controller-manager":        false,
		"kube-controller-manager: master process /etc/conf": false,
		"idle worker":                       false,
		"/usr/bin/kube-controller-manager2": true,
		"/bin/sh\x00/opt/kube-controller-restart\x00kube-controller-manager": true,
	} {
		if namesAnother(line, "kube-controller-manager") != another {
			t.Errorf("%q names another process: %v", line, !another)
		}
	}
}

// freezing runs commands that pass until the given time, and hang from then on.
type freezing struct{ from time.Time }

func (h freezing) Run(ctx context.Context, _ string, _ []string, _ netip.AddrPort) (uint8, error) {
	if time.Now().Before(h.from) {
		return 100, nil
	}
	<-ctx.Done()
	return 0, ctx.Err()
}

func TestFormerPrimaryHangs(t *testing.T) {
	for passes := 2 * time.Second; passes < 2500*time.Millisecond; passes += 100 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			tracker := New(Config{
				Objects: []Object{{Primary: true, Check: ipvs.Check{Exec: &ipvs.ExecCheck{Run: "a"}}}},
				Probes:  health.Config{Commands: freezing{time.Now().Add(passes)}},
			})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go func() { _ = tracker.Run(ctx) }()
			time.Sleep(passes + 2600*time.Millisecond) // leaves time for the move
			if faults := tracker.Faults(); len(faults) != 1 || faults[0].Code != fault.NotPrimary {
				t.Errorf("hanging from %v: %v", passes, faults)
			}
		})
	}
}
