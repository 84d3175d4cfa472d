package events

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
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/health"
)

// commands is a fake checker. It records which commands have started, such as "active e1".
type commands struct {
	mu      sync.Mutex
	started []string
	takes   time.Duration
	err     error
}

func (c *commands) tell(ctx context.Context, name string, args, env []string) error {
	var line []string
	for _, variable := range env {
		if value, ok := strings.CutPrefix(variable, "IPVS_HA_STATE="); ok {
			line = append(line, value)
		}
		if value, ok := strings.CutPrefix(variable, "IPVS_HA_CAUSE="); ok {
			line = append(line, value)
		}
	}
	if strings.Contains(name, "/bin/up") != (line[0] == api.StateActive) {
		line = append(line, "by "+name)
	}
	c.mu.Lock()
	c.started = append(c.started, strings.Join(append(line, args...), " "))
	takes, err := c.takes, c.err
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
	events   *Log
	hooks    *Hooks
	stop     func()
}

func newHookHost(t *testing.T, dir string) *hookHost {
	h := &hookHost{t: t, cfg: configs.Dev(dir)}
	h.cfg.DataDir = dir
	h.cfg.Hooks.Active, h.cfg.Hooks.Standby = []string{"/bin/up"}, []string{"/bin/down"}
	return h
}

// start starts the agent.
func (h *hookHost) start() {
	h.events = &Log{node: "d1", log: slog.New(slog.DiscardHandler)}
	h.hooks = &Hooks{
		cfg: h.cfg, events: h.events, log: h.events.log, tell: h.commands.tell,
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- h.hooks.Run(ctx, func() (bool, int) { return true, 70 }) }()
	h.stop = func() {
		cancel()
		if err := <-done; err != nil {
			h.t.Error(err)
		}
	}
	h.add(Started, "start")
}

func (h *hookHost) add(kind, cause string) { h.events.Add(api.Event{Kind: kind, Cause: cause}) }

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
		h.add(Active, "1")
		h.expect("active", "active 1")
		h.stop()
		h.start()
		h.expect("a restart that the former run did not survive", "standby start")
		h.stop()
		h.start()
		h.expect("a restart of a standby")

		h.commands.takes = 10 * time.Second
		h.add(Active, "2")
		time.Sleep(time.Second)
		h.add(Standby, "3")
		h.add(Active, "4")
		h.add(Standby, "5")
		h.add(FenceRebuilt, "6")
		time.Sleep(8 * time.Second)
		h.expect("a command that runs", "active 2")
		time.Sleep(2 * time.Second)
		h.expect("the newest of three", "standby 5")
		time.Sleep(time.Minute)
		h.expect("nothing new")

		h.commands.takes = time.Hour
		h.add(Active, "7")
		time.Sleep(time.Minute)
		h.add(Standby, "8")
		h.expect("a command that hangs is killed", "active 7", "standby 8")
		if f := h.hooks.Fault(); f == nil || !strings.Contains(f.Message, "hooks.active: context deadline exceeded") {
			t.Errorf("fault %v", f)
		}
		h.stop()
		h.commands.takes = 0
		h.start()
		h.expect("a command that the end of the agent has killed", "standby start")

		// A file from a different boot.
		if err := os.WriteFile(filepath.Join(dir, hookStateFile), []byte(`{"event":"x","state":"standby","boot":"other"}`), 0o600); err != nil {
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
		h.commands.fail(fmt.Errorf("%w: no checker", health.ErrNoResult))
		h.start()
		time.Sleep(4 * time.Second)
		const down = "standby start INSTANCE VI_1 FAULT 70"
		h.expect("no checker", down, down, down)
		if h.hooks.Fault() == nil {
			t.Error("no fault")
		}
		h.commands.fail(nil)
		time.Sleep(time.Minute)
		h.expect("a checker", down)
		if f := h.hooks.Fault(); f != nil {
			t.Errorf("the fault stays: %v", f)
		}
		h.commands.fail(errors.New("exit status 1"))
		h.add(Active, "1")
		time.Sleep(time.Hour)
		h.expect("a failure", "active 1 INSTANCE VI_1 MASTER 70")
		h.commands.fail(health.ErrNoResult)
		h.add(Standby, "2")
		h.expect("no checker again", "standby 2 INSTANCE VI_1 FAULT 70")
		h.stop()
		h.expect("the last attempt", "standby 2 INSTANCE VI_1 FAULT 70")
	})
}
