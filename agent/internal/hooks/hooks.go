// Package hooks runs the operator's commands when this director's state changes. It follows the events in the
// background, so no failover waits for a command.
//
// One command runs at a time, and only the newest state counts. The standby command undoes the active one. It is
// therefore due from the moment at which the active command may have started, and comes before those for a fault
// and a stop.
package hooks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/health"
	"github.com/ipvs-ha/ipvs-ha/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

// The hooks, named as in the configuration and in IPVS_HA_STATE.
const (
	onActive  = api.StateActive
	onStandby = api.StateStandby
	onFault   = "fault"
	onStop    = "stop"
)

const (
	// faultPoll is the interval for reading the faults, which begin to count as time passes.
	faultPoll = 250 * time.Millisecond
	// outdatedGrace is how long a stopping agent lets a running active or fault command go on.
	outdatedGrace = 5 * time.Second
	// checkerPatience is how long a stopping agent tries to reach the checker. systemd restarts one after 2 s.
	checkerPatience = 3 * time.Second
)

// checker is the part of *command.Client that a Runner uses.
type checker interface {
	Tell(ctx context.Context, name string, args, env []string) error
	Hold(ctx context.Context)
}

// A Standing returns what this director lacks, "" for nothing, and its preference.
type Standing func() (lacks string, preference int)

// A Runner runs the hooks of one director.
type Runner struct {
	cfg     configs.Config
	events  *events.Log
	log     *slog.Logger
	checker checker
	fault   atomic.Pointer[fault.Fault]

	standing   Standing
	position   int       // in events
	role, stop api.Event // the newest role change, and the event Stopping
	record     record
	failed     string // the hook that caused fault
}

// A call is one run of a hook.
type call struct {
	hook  string
	event api.Event
	lacks string
}

// New returns the Runner that cfg describes. It asks the checker process to run the commands.
func New(cfg configs.Config, e *events.Log, log *slog.Logger) *Runner {
	return &Runner{cfg: cfg, events: e, log: log, checker: command.NewClient(cfg.Checks.Socket, health.ErrNoResult)}
}

// Fault returns the failure of a command for the current state, or nil.
func (r *Runner) Fault() *fault.Fault { return r.fault.Load() }

// StopTime returns how long Run may go on after the last event.
func (r *Runner) StopTime() time.Duration {
	if len(r.cfg.Hooks.Commands()) == 0 {
		return 0
	}
	return outdatedGrace + checkerPatience + 2*r.cfg.Hooks.Timeout
}

// Run runs the commands. ctx ends when the agent begins to stop, and recording after its last event.
func (r *Runner) Run(ctx, recording context.Context, standing Standing) error {
	if len(r.cfg.Hooks.Commands()) == 0 {
		return nil
	}
	r.standing, r.position, r.record = standing, r.events.Former(), openRecord(r.cfg.DataDir, r.log)
	life, end := events.Outliving(recording, r.StopTime())
	defer end()
	defer context.AfterFunc(ctx, func() { r.checker.Hold(life) })() // the checker may be asked to stop too
	r.follow(ctx, recording, life)
	r.finish(life)
	return nil
}

// follow runs the commands that become due until recording ends.
func (r *Runner) follow(ctx, recording, life context.Context) {
	brief, end := events.Outliving(recording, outdatedGrace)
	defer end()
	for failures := 0; recording.Err() == nil; {
		added := r.events.Added()
		var again <-chan time.Time
		if c, due := r.next(ctx.Err() != nil); due {
			limit := brief
			if c.hook == onStandby {
				limit = life
			}
			if r.run(limit, c) {
				failures = 0
				continue
			}
			again = time.After(time.Second << min(failures, 2))
			failures++
		} else if r.followsFaults() {
			again = time.After(faultPoll)
		}
		select {
		case <-recording.Done():
		case <-added:
		case <-again:
		}
	}
}

// finish runs the last commands. The host has no VIPs by now, whatever the last event says.
func (r *Runner) finish(ctx context.Context) {
	r.read()
	calls := []call{{hook: onStop, event: r.stop}}
	if r.record.State != onStandby && r.record.State != onFault {
		calls = []call{r.standby(), calls[0]}
	}
	patience := checkerPatience
	for _, c := range calls {
		for len(r.command(c.hook)) > 0 && !r.run(ctx, c) {
			if patience <= 0 || ctx.Err() != nil {
				r.log.Error("the agent stops although a hook has not run; keep the checker running until the agent has stopped", "hook", c.hook)
				break
			}
			time.Sleep(time.Second)
			patience -= time.Second
		}
	}
}

// read reads the new events.
func (r *Runner) read() {
	var list []api.Event
	list, r.position = r.events.Since(r.position)
	for _, e := range list {
		switch e.Kind {
		case events.Started, events.Active, events.Standby:
			r.role = e
		case events.Stopping:
			r.stop = e
		}
	}
}

// followsFaults reports whether the commands can tell a fault from standby.
func (r *Runner) followsFaults() bool {
	return len(r.cfg.Hooks.Fault)+len(r.cfg.Hooks.KeepalivedArguments) > 0
}

func (r *Runner) standby() call {
	c := call{hook: onStandby, event: r.role}
	if r.followsFaults() {
		c.lacks, _ = r.standing()
	}
	return c
}

// next returns the call that brings the commands closer to the state of this director.
func (r *Runner) next(stopping bool) (c call, due bool) {
	r.read()
	told := r.record.handled
	switch r.role.Kind {
	case "":
		return call{}, false
	case events.Active:
		return call{hook: onActive, event: r.role}, told.Event != r.role.ID && !stopping
	}
	c = r.standby()
	switch {
	case told.State != onStandby && told.State != onFault:
		return c, true
	case stopping: // nothing tracks the faults any more
		return c, false
	case c.lacks == "":
		c.event.Cause = "the fault has ended"
		return c, told.Faulty
	}
	c.event.Cause = c.lacks
	if len(r.cfg.Hooks.Fault) == 0 {
		return c, !told.Faulty
	}
	c.hook = onFault
	return c, told.State != onFault
}

func (r *Runner) command(hook string) []string {
	h := r.cfg.Hooks
	return map[string][]string{onActive: h.Active, onStandby: h.Standby, onFault: h.Fault, onStop: h.Stop}[hook]
}

// run runs a command. It returns false if the command was interrupted, or has not started.
func (r *Runner) run(ctx context.Context, c call) bool {
	var begun handled // what holds if the command is interrupted
	if c.hook == onFault {
		begun = handled{Event: c.event.ID, State: onStandby, Faulty: true}
	}
	r.record.set(begun)
	var err error
	if command := r.command(c.hook); len(command) > 0 {
		ctx, cancel := context.WithTimeout(ctx, r.cfg.Hooks.Timeout)
		defer cancel()
		began := time.Now()
		if err = r.checker.Tell(ctx, configs.CommandName(command), r.arguments(c), r.environment(c)); err == nil {
			r.log.Info("ran the role change command", "state", c.hook, "event", c.event.ID, "took", time.Since(began).Round(time.Millisecond))
		} else if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("the command was killed after %v; make it quicker, or raise hooks.timeout", r.cfg.Hooks.Timeout)
		}
	}
	r.note(c.hook, err)
	if errors.Is(err, health.ErrNoResult) || errors.Is(err, context.Canceled) {
		return false
	}
	r.record.set(handled{Event: c.event.ID, State: c.hook, Faulty: c.lacks != ""})
	return true
}

// note reports the outcome of a hook.
func (r *Runner) note(hook string, err error) {
	if err == nil {
		if hook != onFault || r.failed != onStandby { // both belong to one state
			r.fault.Store(nil)
		}
		return
	}
	f := &fault.Fault{Code: fault.Hook, Message: fmt.Sprintf("hooks.%s: %v", hook, err), Since: time.Now()}
	if before := r.fault.Load(); before != nil && before.Message == f.Message {
		return
	}
	r.log.Warn("the role change command failed", "error", f.Message)
	r.failed = hook
	r.fault.Store(f)
}

// arguments returns the additional arguments of a command, as keepalived passes them.
func (r *Runner) arguments(c call) []string {
	if len(r.cfg.Hooks.KeepalivedArguments) == 0 {
		return nil
	}
	state := "BACKUP"
	switch {
	case c.hook == onActive:
		state = "MASTER"
	case c.hook == onStop:
		state = "STOP"
	case c.lacks != "":
		state = "FAULT"
	}
	_, preference := r.standing()
	return append(r.cfg.Hooks.KeepalivedArguments[:2:2], state, strconv.Itoa(preference))
}

func (r *Runner) environment(c call) []string {
	return []string{
		"IPVS_HA_STATE=" + c.hook,
		"IPVS_HA_EVENT=" + c.event.ID,
		"IPVS_HA_CAUSE=" + strings.ReplaceAll(c.event.Cause, "\x00", ""),
		"IPVS_HA_NODE=" + r.cfg.Node,
		"IPVS_HA_CLUSTER=" + r.cfg.Cluster.Name,
	}
}
