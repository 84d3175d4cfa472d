package hooks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// commands is a fake checker. It records which commands have started, such as "active e1".
type commands struct {
	mu      sync.Mutex
	started []string
	takes   time.Duration
	err     error
	errs    map[string]error // by name, instead of err
	wills   atomic.Int32
}

func (c *commands) Hold(context.Context) {}

func (c *commands) Unrunnable(context.Context, []string) (map[string]string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if errors.Is(c.err, health.ErrNoResult) {
		return nil, c.err
	}
	return map[string]string{configs.CommandName([]string{"/bin/missing"}): "no such program"}, nil
}

func (c *commands) Tell(ctx context.Context, name string, args, env []string) error {
	var line []string
	for _, variable := range env {
		if value, ok := strings.CutPrefix(variable, "IPVS_HA_STATE="); ok {
			line = append(line, value)
		}
		if value, ok := strings.CutPrefix(variable, "IPVS_HA_CAUSE="); ok {
			line = append(line, value)
		}
	}
	for _, variable := range env {
		if key, value, _ := strings.Cut(variable, "="); key == "IPVS_HA_SERVICE" || key == "IPVS_HA_SERVER" || key == "IPVS_HA_GROUP" {
			line = append(line, value)
		}
	}
	if name != configs.CommandName([]string{"/bin/" + line[0]}) {
		line = append(line, "by "+name)
	}
	c.mu.Lock()
	c.started = append(c.started, strings.Join(append(line, args...), " "))
	takes, err := c.takes, c.err
	if own, ok := c.errs[name]; ok {
		err = own
	}
	c.mu.Unlock()
	select {
	case <-time.After(takes):
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *commands) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = err
}

// hookHost is a director whose agent can restart.
type hookHost struct {
	t        *testing.T
	commands commands
	cfg      configs.Config
	events   *events.Log
	servers  fakeServers
	hooks    *Hooks
	role     role.Current
	node     fakeNode
	lacksFor atomic.Uint64 // slot.Set; empty: all
	lacks    atomic.Value  // string
	stop     func()
}

func newHookHost(t *testing.T, dir string) *hookHost {
	h := &hookHost{t: t, cfg: configs.Dev(dir)}
	h.cfg.DataDir = dir
	h.cfg.Hooks.Active, h.cfg.Hooks.Standby = []string{"/bin/active"}, []string{"/bin/standby"}
	h.lacks.Store("")
	return h
}

// start starts the agent.
func (h *hookHost) start() {
	log := slog.New(slog.DiscardHandler)
	h.events = events.NewLog("d1", nil, log)
	settings := notify.NewValue(h.cfg)
	h.hooks = newHooks(host{settings, settings.Get(), h.events, log, &h.commands, &h.role, &others{node: &h.node}, &notify.Change{}}, &h.servers)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	standing := func(id slot.ID) (string, int) {
		if only := slot.Set(h.lacksFor.Load()); only != 0 && !only.Has(id) {
			return "", 70
		}
		return h.lacks.Load().(string), 70
	}
	go func() { done <- h.hooks.Run(ctx, ctx, standing) }()
	h.stop = func() {
		h.add(events.Stopping, "end")
		cancel()
		if err := <-done; err != nil {
			h.t.Error(err)
		}
	}
	synctest.Wait() // an event during a round causes another, which repeats a command that could not start
	h.add(events.Started, "start")
}

func (h *hookHost) add(kind, cause string) { h.events.Add(api.Event{Kind: kind, Cause: cause}) }

// kill ends the agent, and discards all that it does from now on.
func (h *hookHost) kill() {
	synctest.Wait()
	left := h.t.TempDir()
	if err := os.CopyFS(left, os.DirFS(h.cfg.DataDir)); err != nil {
		h.t.Fatal(err)
	}
	h.stop()
	h.cfg.DataDir, h.commands.started = left, nil
}

// expect compares the commands that have started since the last call.
func (h *hookHost) expect(what string, want ...string) {
	h.t.Helper()
	synctest.Wait()
	h.commands.mu.Lock()
	defer h.commands.mu.Unlock()
	if !slices.Equal(h.commands.started, want) {
		h.t.Errorf("%s: %q, want %q", what, h.commands.started, want)
	}
	h.commands.started = nil
}

func TestHooks(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		h := newHookHost(t, dir)
		h.start()
		h.expect("the first start", "standby start")
		h.add(events.Active, "1")
		h.expect("active", "active 1")
		h.kill()
		h.start()
		h.expect("a restart that the former run did not survive", "standby start")
		h.stop()
		h.start()
		h.expect("a restart of a standby")

		h.commands.takes = 10 * time.Second
		h.add(events.Active, "2")
		time.Sleep(time.Second)
		h.add(events.Standby, "3")
		h.add(events.Active, "4")
		h.add(events.Standby, "5")
		h.add(events.FenceRebuilt, "6")
		time.Sleep(8 * time.Second)
		h.expect("a command that runs", "active 2")
		time.Sleep(2 * time.Second)
		h.expect("the newest of three", "standby 5")
		time.Sleep(time.Minute)
		h.expect("nothing new")

		h.commands.takes = time.Hour
		h.add(events.Active, "7")
		time.Sleep(time.Minute)
		h.add(events.Standby, "8")
		h.expect("a command that hangs is killed", "active 7", "standby 8")
		if f := h.hooks.role.fault.Load(); f == nil || !strings.Contains(f.Message, "hooks.active: the command was killed after 30s; make it quicker, or raise hooks.timeout") {
			t.Errorf("fault %v", f)
		}
		h.kill()
		h.commands.takes = 0
		h.start()
		h.expect("a command that the end of the agent has killed", "standby start")

		// A file from a different boot.
		if err := os.WriteFile(filepath.Join(h.cfg.DataDir, recordFile), []byte(`{"event":"x","state":"standby","boot":"other"}`), 0o600); err != nil {
			t.Fatal(err)
		}
		h.stop()
		h.start()
		h.expect("after a boot", "standby start")
		h.stop()
	})
}

// TestHookWithoutChecker checks that a command which could not run runs later, unless the role changes first, and
// that a command which has failed does not run again.
func TestHookWithoutChecker(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		h := newHookHost(t, dir)
		h.cfg.Hooks.KeepalivedArguments = []string{"INSTANCE", "VI_1"}
		h.lacks.Store("no proxy")
		h.commands.fail(fmt.Errorf("%w: no checker", health.ErrNoResult))
		h.start()
		time.Sleep(4 * time.Second)
		const down = "standby start INSTANCE VI_1 FAULT 70"
		h.expect("no checker", down, down, down)
		if h.hooks.role.fault.Load() == nil {
			t.Error("no fault")
		}
		h.commands.fail(nil)
		time.Sleep(time.Minute)
		h.expect("a checker", down)
		if f := h.hooks.role.fault.Load(); f != nil {
			t.Errorf("the fault stays: %v", f)
		}
		h.commands.fail(errors.New("exit status 1"))
		h.add(events.Active, "1")
		time.Sleep(time.Hour)
		h.expect("a failure", "active 1 INSTANCE VI_1 MASTER 70")
		h.commands.fail(health.ErrNoResult)
		h.commands.takes = time.Millisecond // the stop comes during this try, so its event wakes no further one
		h.add(events.Standby, "2")
		h.expect("no checker again", "standby 2 INSTANCE VI_1 FAULT 70")
		time.AfterFunc(1500*time.Millisecond, func() { h.commands.fail(nil) })
		h.stop()
		const last = "standby 2 INSTANCE VI_1 FAULT 70"
		h.expect("a checker that returns during the stop", last, last, last)
	})
}

func TestStandbyAfterInterruptedActive(t *testing.T) {
	for name, tt := range map[string]struct {
		err       error
		interrupt func(*hookHost)
		want      string
	}{
		"agent killed":   {nil, func(h *hookHost) { h.kill(); h.start() }, "standby start"},
		"agent stopped":  {nil, func(h *hookHost) { h.add(events.Standby, "2"); h.stop(); h.start() }, "standby 2"},
		"checker killed": {health.ErrNoResult, func(h *hookHost) { h.add(events.Standby, "2") }, "standby 2"},
		"timeout":        {context.DeadlineExceeded, func(h *hookHost) { h.add(events.Standby, "2") }, "standby 2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHookHost(t, t.TempDir())
			h.start()
			h.expect(name, "standby start")
			h.commands.takes, h.commands.err = 20*time.Second, tt.err
			h.add(events.Active, "1")
			h.expect(name, "active 1")
			h.commands.fail(nil)
			tt.interrupt(h)
			time.Sleep(time.Minute)
			h.stop()
			h.expect(name, tt.want)
		})
	}
}

func TestStopHook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHookHost(t, t.TempDir())
		h.cfg.Hooks.Stop, h.cfg.Hooks.KeepalivedArguments = []string{"/bin/stop"}, []string{"GROUP", "G"}
		h.start()
		h.expect("start", "standby start GROUP G BACKUP 70")
		h.stop()
		h.expect("a standby", "stop end GROUP G STOP 70")
		h.start()
		h.expect("a start after the stop hook", "standby start GROUP G BACKUP 70")
		h.commands.takes = 29 * time.Second
		h.add(events.Active, "1")
		h.expect("active", "active 1 GROUP G MASTER 70")
		h.add(events.Standby, "2")
		h.stop()
		h.expect("an active director", "standby 2 GROUP G BACKUP 70", "stop end GROUP G STOP 70")
		if f := h.hooks.role.fault.Load(); f != nil {
			t.Errorf("slow commands were cut short: %v", f)
		}
	})
}

func TestHooksFollowFaults(t *testing.T) {
	const backup, faulty = " GROUP G BACKUP 70", " GROUP G FAULT 70"
	for name, tt := range map[string]struct {
		fault, arguments    []string
		begins, ends, moves []string
	}{
		"only standby": {moves: []string{"standby 2"}},
		"fault hook": {
			fault:  []string{"/bin/fault"},
			begins: []string{"fault no proxy"}, ends: []string{"standby the fault has ended"}, moves: []string{"standby 2", "fault no proxy"},
		},
		"keepalived": {
			arguments: []string{"GROUP", "G"},
			begins:    []string{"standby no proxy" + faulty}, ends: []string{"standby the fault has ended" + backup}, moves: []string{"standby 2" + faulty},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHookHost(t, t.TempDir())
			h.cfg.Hooks.Active, h.cfg.Hooks.Fault, h.cfg.Hooks.KeepalivedArguments = nil, tt.fault, tt.arguments
			lack := func(what string, want ...string) {
				t.Helper()
				h.lacks.Store(what)
				time.Sleep(time.Second)
				h.expect(name, want...)
			}
			h.start()
			synctest.Wait()
			h.commands.mu.Lock()
			h.commands.started = nil
			h.commands.mu.Unlock()
			lack("no proxy", tt.begins...)
			lack("no gateway")
			lack("", tt.ends...)
			h.add(events.Active, "1")
			lack("")
			lack("no proxy") // it still serves
			h.add(events.Standby, "2")
			lack("no proxy", tt.moves...)
			h.stop()
			h.lacks.Store("")
			h.start()
			lack("", tt.ends...)
			h.stop()
		})
	}
}

func TestFailureEndsWithItsState(t *testing.T) {
	for _, err := range []error{health.ErrNoResult, errors.New("exit status 1")} {
		synctest.Test(t, func(t *testing.T) {
			h := newHookHost(t, t.TempDir())
			h.cfg.Hooks.Standby, h.commands.err = nil, err
			h.start()
			defer h.stop()
			for _, kind := range []string{events.Standby, events.Active, events.Standby} {
				h.add(kind, "")
				synctest.Wait()
				if f := h.hooks.role.fault.Load(); (f != nil) != (kind == events.Active) {
					t.Errorf("%v, %s: fault %v", err, kind, f)
				}
			}
		})
	}
}
