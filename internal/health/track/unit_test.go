package track

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/godbus/dbus/v5"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// bus starts a message bus that takes the place of the host's, and returns a connection to it.
func bus(t *testing.T) *dbus.Conn {
	t.Helper()
	program := testenv.Program(t, "dbus-daemon")
	dir := t.TempDir()
	config := filepath.Join(dir, "bus.conf")
	if err := os.WriteFile(config, fmt.Appendf(nil, `<busconfig><type>system</type><listen>unix:path=%s/bus</listen>
<policy context="default"><allow user="*"/><allow own="*"/><allow send_destination="*"/><allow send_requested_reply="true"/><allow receive_sender="*"/><allow receive_requested_reply="true"/></policy></busconfig>`, dir), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "--config-file="+config, "--nofork", "--print-address")
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	address, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", strings.TrimSpace(address))
	conn, err := dbus.ConnectSystemBus()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// fakeSystemd has one unit, at the path /unit.
type fakeSystemd struct {
	mu                  sync.Mutex
	state, job, restart string
	cgroup              string
	// exited makes an active unit that of an init script without a process, with these times in seconds.
	exited           bool
	entered, changed uint64
	silent           bool
}

func (s *fakeSystemd) serve(t *testing.T, conn *dbus.Conn) {
	t.Helper()
	for path, iface := range map[dbus.ObjectPath]string{systemdPath: systemdManager, "/unit": dbusProperties} {
		if err := conn.Export(s, path, iface); err != nil {
			t.Fatal(err)
		}
	}
	if reply, err := conn.RequestName(systemd, 0); err != nil || reply != dbus.RequestNameReplyPrimaryOwner {
		t.Fatal(reply, err)
	}
}

// ListUnitsByNames is a method of the manager.
func (s *fakeSystemd) ListUnitsByNames([]string) ([]listedUnit, *dbus.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.silent {
		return nil, dbus.MakeFailedError(errors.New("no reply"))
	}
	return []listedUnit{{LoadState: "loaded", ActiveState: s.state, SubState: s.subState(), JobType: s.job, Path: "/unit", JobPath: "/"}}, nil
}

func (s *fakeSystemd) subState() string {
	if s.exited {
		return "exited"
	} else if s.state == "active" {
		return "running"
	}
	return s.state
}

// GetAll is a method of the unit.
func (s *fakeSystemd) GetAll(string) (map[string]dbus.Variant, *dbus.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return map[string]dbus.Variant{
		"SubState": dbus.MakeVariant(s.subState()), "Restart": dbus.MakeVariant(s.restart), "Type": dbus.MakeVariant("forking"), "CanReload": dbus.MakeVariant(true),
		"ActiveEnterTimestampMonotonic": dbus.MakeVariant(s.entered * 1e6), "StateChangeTimestampMonotonic": dbus.MakeVariant(s.changed * 1e6),
	}, nil
}

// GetUnitProcesses is a method of the manager.
func (*fakeSystemd) GetUnitProcesses(string) ([]listedProcess, *dbus.Error) { return nil, nil }

// Subscribe is a method of the manager.
func (*fakeSystemd) Subscribe() *dbus.Error { return nil }

// LoadUnit is a method of the manager.
func (*fakeSystemd) LoadUnit(name string) (dbus.ObjectPath, *dbus.Error) {
	if name != "haproxy.service" {
		return "", dbus.MakeFailedError(fmt.Errorf("no unit %s", name))
	}
	return "/unit", nil
}

// Get is a method of the unit.
func (s *fakeSystemd) Get(iface, property string) (dbus.Variant, *dbus.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if iface != systemd+".Service" || property != "ControlGroup" {
		return dbus.Variant{}, dbus.MakeFailedError(fmt.Errorf("no property %s.%s", iface, property))
	}
	return dbus.MakeVariant(s.cgroup), nil
}

// TestUnit checks that a stopped unit is noticed at once, and that the bus may restart.
func TestUnit(t *testing.T) {
	wake := notify.NewPing()
	u := newLooker(Object{Unit: "haproxy.service"}, wake)
	defer u.close()
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+filepath.Join(t.TempDir(), "none"))
	if _, err := u.look(t.Context()); err == nil {
		t.Error("a state without a bus")
	}
	conn := bus(t)
	s := &fakeSystemd{state: "active"}
	s.serve(t, conn)
	for _, step := range []struct{ state, want string }{{"active", ""}, {"reloading", ""}, {"failed", "haproxy.service has failed"}, {"active", ""}} {
		s.mu.Lock()
		changed := s.state != step.state
		s.state = step.state
		s.mu.Unlock()
		if changed {
			if err := conn.Emit("/unit", dbusProperties+"."+propertiesSignal, systemdUnit, map[string]dbus.Variant{}, []string{"ActiveState"}); err != nil {
				t.Fatal(err)
			}
			<-wake
		}
		if got, err := u.look(t.Context()); got != step.want || err != nil {
			t.Errorf("%s: %q, %v, want %q", step.state, got, err, step.want)
		}
	}
}

// TestUnitStaysDown plays the states of a service. A step is STATE or STATE/JOB, with "!" if it is final with at_once,
// and "*" if it is final with on_crash: move.
func TestUnitStaysDown(t *testing.T) {
	s := &fakeSystemd{}
	s.serve(t, bus(t))
	for _, c := range []struct{ name, restart, steps string }{
		{"stop", "always", "deactivating/stop! inactive!* activating/start active"},
		{"shutdown, after other units", "always", "active/stop! deactivating/stop! inactive!*"},
		{"kill -9", "no", "deactivating!* failed!*"},
		{"kill -9 with a restart", "always", "deactivating* activating* activating/restart inactive/start activating/start active"},
		{"too many restarts", "always", "deactivating* activating* failed!* failed/start"},
		{"clean exit", "on-failure", "deactivating* inactive!*"},
		{"restart, try-restart or upgrade", "no", "active/restart deactivating/restart inactive/start activating/start active"},
		{"reload", "no", "active/reload reloading/reload active"},
	} {
		for _, o := range []Object{{}, {AtOnce: true}, {MoveOnCrash: true}, {AtOnce: true, MoveOnCrash: true}} {
			o.Unit = "haproxy.service"
			u := newLooker(o, notify.NewPing())
			for step := range strings.FieldsSeq(c.steps) {
				state, job, _ := strings.Cut(strings.TrimRight(step, "!*"), "/")
				s.mu.Lock()
				s.state, s.job, s.restart = state, job, c.restart
				s.mu.Unlock()
				final := o.AtOnce && strings.Contains(step, "!") || o.MoveOnCrash && strings.Contains(step, "*")
				fails := final || state != "active" && state != "reloading"
				problem, err := u.look(t.Context())
				if got := sightOf(u, problem).final; err != nil || got != final || (problem != "") != fails {
					t.Errorf("%s, at_once %t, on_crash %t, %s: %q, final %t, %v", c.name, o.AtOnce, o.MoveOnCrash, step, problem, got, err)
				}
			}
			u.close()
		}
	}
}

func TestInitScriptWithAReload(t *testing.T) {
	s := &fakeSystemd{state: "active"}
	s.serve(t, bus(t))
	u := newLooker(Object{Unit: "haproxy.service"}, notify.NewPing()).(*unit)
	defer u.close()
	for _, step := range []struct {
		what             string
		exited           bool
		entered, changed uint64
		fails            bool
	}{
		{"a helper runs", false, 100, 100, false},
		{"it has ended", true, 100, 103, false},
		{"a later reload", true, 100, 200, false},
		{"a daemon runs", false, 300, 300, false},
		{"it has died", true, 300, 400, true},
		{"a reload after that", true, 300, 500, true},
		{"a restart without a daemon", true, 600, 600, false},
	} {
		s.mu.Lock()
		s.exited, s.entered, s.changed = step.exited, step.entered, step.changed
		s.mu.Unlock()
		u.DeliverSignal("", "", nil)
		if problem, err := u.look(t.Context()); (problem != "") != step.fails || err != nil {
			t.Errorf("%s: %q, %v", step.what, problem, err)
		}
	}
}

func TestUnitWhileSystemdIsSilent(t *testing.T) {
	mounts := cgroupMounts
	t.Cleanup(func() { cgroupMounts = mounts })
	cgroupMounts = []string{t.TempDir()}
	populate := func(events string) {
		if err := os.WriteFile(cgroupMounts[0]+"/cgroup.events", []byte(events), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := &fakeSystemd{state: "active", cgroup: "/"}
	s.serve(t, bus(t))
	u := newLooker(Object{Unit: "haproxy.service"}, notify.NewPing()).(*unit)
	defer u.close()
	expect := func(what string, silent bool, want string) {
		t.Helper()
		s.mu.Lock()
		s.silent = silent
		s.mu.Unlock()
		if got, err := u.look(t.Context()); got != want || err != nil || (u.last.doubt != doubt{}) != silent {
			t.Errorf("%s: %q, %v, %+v, want %q", what, got, err, u.last.doubt, want)
		}
	}
	populate("populated 1\n")
	expect("at first", false, "")
	expect("a slow daemon-reload", true, "")
	populate("populated 0\n")
	expect("a crash meanwhile", true, "unit haproxy.service has no process left")
	expect("a cgroup that this process does not see", false, "")
	expect("another daemon-reload", true, "")
	u.answered = u.answered.Add(-maxSilence)
	if _, err := u.look(t.Context()); err == nil {
		t.Error("the last result stands for ever")
	}
}

type foreseeingHost struct {
	fakeHost
	final bool
}

func (h *foreseeingHost) lastSight() (s sight) {
	h.change(func() { s.final = h.final })
	return s
}

func TestFinalFailureCountsAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		fall   ipvs.Check
		before string
	}{
		"a stop":                    {},
		"a stop, despite fall":      {fall: ipvs.Check{Fall: 3}},
		"a stop replaces a restart": {before: "deactivating"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := &foreseeingHost{}
			tracker := New(Config{Objects: []Object{{Unit: "haproxy.service", AtOnce: true, Check: c.fall}}})
			tracker.look = func(_ Object, wake notify.Ping) looker { h.wake = wake; return h }
			run(t, tracker)("at first", "")
			moves := func(problem string, final bool, within time.Duration) bool {
				h.change(func() { h.problem, h.final = problem, final })
				h.wake.Send()
				return counts(tracker, within)
			}
			if moves(c.before, false, 10*time.Millisecond) {
				t.Errorf("%s: the VIPs move too early", name)
			}
			changed := tracker.Changed()
			if !moves("deactivating", true, 10*time.Millisecond) {
				t.Errorf("%s: the VIPs stay", name)
			}
			select {
			case <-changed:
			default:
				t.Errorf("%s: nobody is told", name)
			}
			moves("", false, 2*time.Second)
			if moves("deactivating", false, 399*time.Millisecond) {
				t.Errorf("%s: a later restart moves the VIPs", name)
			}
		})
	}
}
