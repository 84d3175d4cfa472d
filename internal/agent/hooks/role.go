package hooks

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// The hooks, named as in the configuration and in IPVS_HA_STATE.
const (
	onActive  = api.StateActive
	onStandby = api.StateStandby
	onFault   = "fault"
	onStop    = "stop"
)

const (
	// outdatedGrace is how long a stopping agent lets a running active or fault command go on.
	outdatedGrace = 5 * time.Second
	// checkerPatience is how long a stopping agent tries to reach the checker. systemd restarts one after 2 s.
	checkerPatience = 3 * time.Second
)

// A roleRunner runs the commands for the state of this director in one group.
//
// One command runs at a time, and only the newest state counts. The standby command undoes the active one. It is
// therefore due from the moment at which the active command may have started, and comes before those for a fault
// and a stop, unless hooks.standby_first is false.
type roleRunner struct {
	host
	group string
	fault notice

	standing Standing
	roles
	role    api.Event // the newest change of the role in the group
	record  record
	failed  string        // the hook that caused fault
	partial progress      // of the last call, if it has not finished
	waited  time.Duration // for the checker, since the agent began to stop

	requests chan request
	wait     *wait // nil: none
	deposit  deposit
	stuck    bool
	// start belongs to the role change with the id started.
	start   track.Start
	started string
	state   atomic.Pointer[state]
}

func newRoleRunner(on host, group string) *roleRunner {
	return &roleRunner{host: on, group: group, requests: make(chan request)}
}

// progress keeps the commands that have finished from running again when a call is repeated for another command.
type progress struct {
	call
	ended map[step]error
}

// A step is a command of a hook. A reload may put another command in its place.
type step struct {
	index int
	name  string
}

// A call is one run of a hook.
type call struct {
	hook  string
	event api.Event
	lacks string
}

// run runs the commands, except for those of the hook stop. life ends when the time for the last ones is up. run returns
// early when a reload removes the group's entry.
func (r *roleRunner) run(ctx, recording, life context.Context, standing Standing) {
	r.standing, r.record = standing, openRecord(r.cfg.DataDir, r.group, r.log)
	defer r.insure(false)
	r.follow(ctx, recording, life)
	if recording.Err() == nil {
		r.record.set(handled{})
	} else if r.reload(); !r.idle() {
		r.finish(life)
	}
}

// hooks returns those of the group.
func (r *roleRunner) hooks() configs.Hooks { return r.cfg.Hooks.For(r.group) }

// idle reports whether no role has a command.
func (r *roleRunner) idle() bool {
	h := r.hooks()
	return len(h.Active)+len(h.Standby)+len(h.Fault)+len(h.Stop) == 0
}

// reload adopts the newest settings. The state that was told stays, so new commands wait for the next change.
func (r *roleRunner) reload() {
	if r.idle() { // only in memory: a start with new commands runs standby
		r.read()
		r.record.handled = handled{Event: r.role.ID, State: onStandby}
		if r.owns(r.group) {
			r.record.State = onActive
		}
	}
	former, changed := r.adopt()
	if changed && !slices.EqualFunc(former.For(r.group).Of(r.failed), r.hooks().Of(r.failed), slices.Equal) {
		r.fault.Store(nil) // it is about commands that are gone
	}
}

// follow runs the commands that become due until recording ends.
func (r *roleRunner) follow(ctx, recording, life context.Context) {
	brief, end := events.Outliving(recording, outdatedGrace)
	defer end()
	defer context.AfterFunc(ctx, func() {
		if r.settings.Get().PlannedWait(r.group) > 0 { // recording then ends only after standby
			time.AfterFunc(outdatedGrace, end)
		}
	})()
	attempt := func(c call) (finished bool, failure error) {
		limit := brief
		if c.hook == onStandby {
			limit = life
		}
		r.stuck = false
		r.publish(c.hook == onActive, false)
		finished, failure = r.perform(limit, c)
		r.stuck = !finished && limit.Err() == nil
		r.start.Untried = !finished
		if finished { // the program gets its time to start, even if the first attempts could not run
			r.start.Ended = time.Now()
		}
		r.publish(false, false)
		return finished, failure
	}
	for failures := 0; recording.Err() == nil; {
		added, changed := r.events.Added(), r.settings.Changed()
		r.reload()
		if _, listed := r.cfg.Hooks.Groups[r.group]; !listed && r.group != slot.DefaultName {
			return
		}
		var again <-chan time.Time
		c, due := r.next(ctx.Err() != nil)
		due = due && !r.idle()
		held := r.held(recording, c, due)
		r.publish(due && c.hook == onActive, held != nil)
		r.insure(r.owns(r.group) || !r.record.undone())
		if due && held == nil {
			if finished, _ := attempt(c); finished {
				failures = 0
				continue
			}
			again = time.After(time.Second << min(failures, 2))
			failures++
		} else if r.followsFaults() && !r.idle() && !r.owns(r.group) {
			again = time.After(time.Until(time.Now().Truncate(poll).Add(poll))) // all groups share one wake-up
		}
		select {
		case <-recording.Done():
		case <-added:
		case <-changed:
		case <-again:
		case <-held:
		case q := <-r.requests:
			c, err := r.repetition(q.hook, ctx.Err() != nil)
			if err == nil {
				_, err = attempt(c)
			}
			q.result <- err
		}
	}
}

// finish undoes the active command. The host has no VIPs by now, whatever the last event says.
func (r *roleRunner) finish(ctx context.Context) {
	r.read()
	if r.hooks().SkipStandby {
		r.record.set(handled{}) // the next start is a change, even without a command for stop
	} else if !r.record.undone() {
		r.last(ctx, r.standby())
	}
}

// last runs a hook of a stopping agent.
func (r *roleRunner) last(ctx context.Context, c call) {
	for len(r.hooks().Of(c.hook)) > 0 {
		if finished, _ := r.perform(ctx, c); finished {
			return
		}
		if r.waited >= checkerPatience || ctx.Err() != nil {
			r.log.Error("the agent stops although a hook has not run; keep the checker running until the agent has stopped", "hook", c.hook)
			return
		}
		time.Sleep(time.Second)
		r.waited += time.Second
	}
}

// read reads the new events.
func (r *roleRunner) read() {
	if changed, found := r.advance(r.events, r.group); found {
		r.role = changed
	}
}

// followsFaults reports whether the commands can tell a fault from standby.
func (r *roleRunner) followsFaults() bool {
	return r.hooks().SkipStandby || len(r.hooks().Fault)+len(r.hooks().KeepalivedArguments) > 0
}

func (r *roleRunner) standby() call {
	c := call{hook: onStandby, event: r.role}
	if r.followsFaults() {
		c.lacks, _ = r.standingIn(r.group, r.standing)
	}
	return c
}

// next returns the call that brings the commands closer to the state of this director.
func (r *roleRunner) next(stopping bool) (c call, due bool) {
	r.read()
	told := r.record.handled
	switch {
	case r.role.Kind == "":
		return call{}, false
	case r.owns(r.group):
		return call{hook: onActive, event: r.role}, told.Event != r.role.ID && !stopping
	}
	c = r.standby()
	skip, undone := r.hooks().SkipStandby, told.undone()
	switch {
	case !undone && (!skip || !stopping && c.lacks == ""):
		return c, true
	case stopping: // nothing tracks the faults any more
		return c, false
	case c.lacks == "":
		c.event.Cause = "the fault has ended"
		return c, told.Faulty
	}
	c.event.Cause = c.lacks
	if len(r.hooks().Fault) == 0 && len(r.hooks().KeepalivedArguments) > 0 {
		return c, !told.Faulty
	}
	c.hook = onFault
	return c, told.State != onFault
}

// perform runs the commands of a hook. It has not finished if one was interrupted, or has not started.
func (r *roleRunner) perform(ctx context.Context, c call) (finished bool, failure error) {
	var begun handled // what holds if a command is interrupted
	if c.hook == onFault {
		begun = handled{Event: c.event.ID, State: onStandby, Faulty: true}
	}
	r.record.set(begun)
	if p := r.partial; p.hook != c.hook || p.event.ID != c.event.ID || (p.lacks == "") != (c.lacks == "") {
		r.partial = progress{c, map[step]error{}}
	}
	commands, finished := r.hooks().Of(c.hook), true
	for i, command := range commands {
		at := step{i, configs.CommandName(command)}
		err, ended := r.partial.ended[at]
		if !ended {
			began := time.Now()
			err = r.execute(ctx, command, r.arguments(c), r.variables(c)...)
			if err == nil {
				r.log.Info("ran the role change command", "state", c.hook, "event", c.event.ID, "took", time.Since(began).Round(time.Millisecond))
			}
			if unfinished(err) {
				finished = false
			} else {
				r.partial.ended[at] = err
			}
		}
		if failure == nil && err != nil {
			if failure = err; len(commands) > 1 {
				failure = fmt.Errorf("command %d, %s: %w", i+1, command[0], err)
			}
		}
	}
	r.note(c.hook, failure)
	if !finished {
		return false, failure
	}
	r.partial = progress{}
	r.record.set(handled{Event: c.event.ID, State: c.hook, Faulty: c.lacks != ""})
	return true, failure
}

func (r *roleRunner) variables(c call) []string {
	env := []string{"IPVS_HA_STATE=" + c.hook, "IPVS_HA_EVENT=" + c.event.ID, "IPVS_HA_CAUSE=" + c.event.Cause}
	if r.group != slot.DefaultName {
		env = append(env, "IPVS_HA_GROUP="+r.group)
	}
	return env
}

// note reports the outcome of a hook.
func (r *roleRunner) note(hook string, err error) {
	if err == nil {
		if hook != onFault || r.failed != onStandby { // both belong to one state
			r.fault.Store(nil)
		}
		return
	}
	r.failed = hook
	if r.group != slot.DefaultName {
		hook = "groups." + r.group + "." + hook
	}
	r.fault.fail(r.log, fmt.Sprintf("hooks.%s: %v", hook, err), err)
}

// arguments returns the additional arguments of a command, as keepalived passes them.
func (r *roleRunner) arguments(c call) []string {
	if len(r.hooks().KeepalivedArguments) == 0 {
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
	_, preference := r.standingIn(r.group, r.standing)
	return append(slices.Clone(r.hooks().KeepalivedArguments), state, strconv.Itoa(preference))
}
