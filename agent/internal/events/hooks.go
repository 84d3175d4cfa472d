package events

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/health"
	"github.com/ipvs-ha/ipvs-ha/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

const (
	hookStateFile = "hooks"
	// lastHook is how long a stopping agent waits for its last command. Its host has no VIPs at that point. The
	// next run of the agent repeats a command that has not finished.
	lastHook = 5 * time.Second
)

// Hooks runs the operator's commands when this director has become active or standby. It reads the
// event list in the background, so nothing waits for a command.
//
// One command runs at a time. When several role changes are pending, only the newest counts. A file in the data
// directory names the last change whose command has finished, so that the next run of the agent resumes from there.
type Hooks struct {
	cfg    configs.Config
	events *Log
	log    *slog.Logger
	tell   func(ctx context.Context, name string, args, env []string) error // command.Client.Tell
	path   string
	boot   string // differs after each boot

	told  handled
	fault atomic.Pointer[fault.Fault] // of the last command; nil = it succeeded
}

// A Standing returns whether this director lacks something that it needs, and its preference.
type Standing func() (isolated bool, preference int)

// NewHooks returns the Hooks that cfg describes. They ask the checker process to run the commands.
func NewHooks(cfg configs.Config, e *Log, log *slog.Logger) *Hooks {
	return &Hooks{cfg: cfg, events: e, log: log, tell: command.NewClient(cfg.Checks.Socket, health.ErrNoResult).Tell}
}

// Fault returns the fault of the last command, or nil if it succeeded.
func (h *Hooks) Fault() *fault.Fault { return h.fault.Load() }

// handled is the last role change whose command has finished.
type handled struct {
	Event string `json:"event"` // id
	State string `json:"state"`
	Boot  string `json:"boot"` // a command's effects on the host may not survive a reboot
}

// roleAfter returns the role that a director has after an event, or "" if the event does not change it.
func roleAfter(e api.Event) string {
	switch e.Kind {
	case Active:
		return api.StateActive
	case Started, Standby:
		return api.StateStandby
	}
	return ""
}

// Run runs the commands until ctx ends, which is after the last event.
func (h *Hooks) Run(ctx context.Context, standing Standing) error {
	if len(h.cfg.Hooks.Active)+len(h.cfg.Hooks.Standby) == 0 {
		return nil
	}
	h.load()
	life, end := outliving(ctx, lastHook)
	defer end()
	retry := time.NewTimer(0)
	defer retry.Stop()
	var newest api.Event
	var failures int
	for position := h.events.former; ; {
		added := h.events.added.Next()
		var list []event
		list, position = h.events.since(position)
		for _, e := range list {
			if roleAfter(e.Event) != "" {
				newest = e.Event
			}
		}
		if !h.isTold(newest) {
			if h.change(life, newest, standing) {
				failures = 0
				continue // the role may have changed again
			}
			retry.Reset(backoff(failures))
			failures++
		}
		if ctx.Err() != nil {
			return nil
		}
		select {
		case <-ctx.Done():
		case <-added:
		case <-retry.C:
		}
	}
}

// isTold reports whether no command is needed for e. A standby that restarts is still a standby.
func (h *Hooks) isTold(e api.Event) bool {
	role := roleAfter(e)
	return role == "" || h.told.Boot == h.boot && (h.told.Event == e.ID || role == api.StateStandby && h.told.State == role)
}

// change runs the command for an event. It returns false if the command must run again.
func (h *Hooks) change(ctx context.Context, e api.Event, standing Standing) bool {
	role := roleAfter(e)
	command := h.cfg.Hooks.Standby
	if role == api.StateActive {
		command = h.cfg.Hooks.Active
	}
	if len(command) > 0 {
		ctx, cancel := context.WithTimeout(ctx, h.cfg.Hooks.Timeout)
		defer cancel()
		began := time.Now()
		err := h.tell(ctx, configs.CommandName(command), h.arguments(role, standing), h.environment(e, role))
		h.note(role, err)
		switch {
		case errors.Is(err, health.ErrNoResult), errors.Is(err, context.Canceled):
			return false
		case err == nil:
			h.log.Info("ran the role change command", "state", role, "event", e.ID, "took", time.Since(began).Round(time.Millisecond))
		}
	}
	h.told = handled{Event: e.ID, State: role, Boot: h.boot}
	h.save()
	return true
}

// note reports the outcome of a command.
func (h *Hooks) note(role string, err error) {
	if err == nil {
		h.fault.Store(nil)
		return
	}
	message := fmt.Sprintf("hooks.%s: %v", role, err)
	f := &fault.Fault{Code: fault.Hook, Message: message, Since: time.Now()}
	if before := h.fault.Load(); before != nil && before.Message == message {
		f.Since = before.Since
	} else {
		h.log.Warn("the role change command failed", "error", message)
	}
	h.fault.Store(f)
}

// arguments returns the additional arguments of a command, as keepalived passes them.
func (h *Hooks) arguments(role string, standing Standing) []string {
	if len(h.cfg.Hooks.KeepalivedArguments) == 0 {
		return nil
	}
	isolated, preference := standing()
	state := "BACKUP"
	switch {
	case role == api.StateActive:
		state = "MASTER"
	case isolated:
		state = "FAULT"
	}
	return append(h.cfg.Hooks.KeepalivedArguments[:2:2], state, strconv.Itoa(preference))
}

func (h *Hooks) environment(e api.Event, role string) []string {
	return []string{
		"IPVS_HA_STATE=" + role,
		"IPVS_HA_EVENT=" + e.ID,
		"IPVS_HA_CAUSE=" + strings.ReplaceAll(e.Cause, "\x00", ""),
		"IPVS_HA_NODE=" + h.cfg.Node,
		"IPVS_HA_CLUSTER=" + h.cfg.Cluster.Name,
	}
}

// load reads the last change that a previous run of the agent handled. Without that record, the command runs again.
func (h *Hooks) load() {
	h.path = filepath.Join(h.cfg.DataDir, hookStateFile)
	if id, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil {
		h.boot = strings.TrimSpace(string(id))
	}
	data, err := os.ReadFile(h.path)
	if err == nil {
		err = json.Unmarshal(data, &h.told)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		h.log.Warn("cannot read which commands have run; the last one may run again", "file", h.path, "error", err)
	}
}

// save does not wait for the disk: the file is meaningless after a host crash.
func (h *Hooks) save() {
	data, err := json.Marshal(h.told)
	if err == nil {
		err = replace(h.path, data)
	}
	if err != nil {
		h.log.Warn("cannot record that a command has run; the next run of the agent may repeat it", "file", h.path, "error", err)
	}
}
