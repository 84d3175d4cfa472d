package hooks

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxBacklog is how long commands may run without a pause before status says so.
const maxBacklog = time.Minute

// A healthRunner runs the commands for servers and services, one at a time.
type healthRunner struct {
	host
	watch              *watch
	failure, unmatched notice
	busy               atomic.Pointer[time.Time] // when the current round began

	names     map[*configs.HealthHook]string // as in the configuration
	failed    map[object]error               // the objects whose last command has failed, and why
	unstarted map[object]bool                // those of them whose command is tried again
	newest    object                         // of failed
	unable    map[string]time.Time           // commands that could not start, and when
	matched   *ipvs.Table                    // for which unmatched holds
}

func newHealthRunner(on host, servers Servers) *healthRunner {
	r := &healthRunner{host: on, watch: &watch{servers: servers}}
	r.setRules()
	return r
}

// setRules makes r follow the entries of r.cfg.
func (r *healthRunner) setRules() {
	h := r.cfg.Hooks
	if len(r.names) == 0 { // nothing has followed the table
		r.watch = newWatch(r.watch.servers, nil, nil)
		r.watch.forget = func(o object) { delete(r.failed, o) }
	}
	successors := r.watch.setRules(h.Servers, h.Services)
	r.failed, r.unstarted, r.unable = inherit(r.failed, successors), inherit(r.unstarted, successors), map[string]time.Time{}
	r.newest.rule, r.matched, r.names = successors[r.newest.rule], nil, map[*configs.HealthHook]string{}
	for name, list := range map[string][]configs.HealthHook{"servers": h.Servers, "services": h.Services} {
		for i := range list {
			r.names[&list[i]] = fmt.Sprintf("hooks.%s[%d]", name, i)
		}
	}
	if r.publish(); len(r.names) == 0 {
		r.unmatched.Store(nil)
	}
}

// await adopts the newest settings, and waits until they have entries. It returns false if ctx ends first.
func (r *healthRunner) await(ctx context.Context) bool {
	for {
		changed := r.settings.Changed()
		if _, differs := r.adopt(); differs {
			r.setRules()
		}
		if len(r.names) > 0 {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
		}
	}
}

// run follows the verdicts until ctx ends. After recording, it runs the commands of down_at_stop.
func (r *healthRunner) run(ctx, recording, life context.Context) {
	for running := true; running && r.await(ctx); running = notify.Sleep(ctx, poll) {
		if !r.watch.refresh() {
			continue
		}
		r.match()
		r.busy.Store(new(time.Now()))
		r.watch.round(ctx, func(c change) delivery {
			if r.settings.Get() != r.cfg { // the command may be gone
				return blocked
			}
			return r.tell(ctx, c)
		})
		r.busy.Store(nil)
		for o := range r.unstarted {
			if s := r.watch.services[o.service]; s == nil || !s.queued { // the command is no longer due
				delete(r.failed, o)
				delete(r.unstarted, o)
			}
		}
		r.publish()
	}
	if !r.await(ctx) {
		return
	}
	<-recording.Done()
	limit, cancel := context.WithTimeout(life, r.cfg.Hooks.Timeout)
	defer cancel()
	clear(r.unable)
	missed := 0
	for _, c := range r.watch.last() {
		if limit.Err() != nil || r.tell(limit, c) != delivered {
			missed++
		}
	}
	if missed > 0 {
		r.log.Error("the agent stops although commands of down_at_stop have not run; keep the checker running, or raise hooks.timeout", "commands", missed)
	}
}

// tell runs the command for c.
func (r *healthRunner) tell(ctx context.Context, c change) delivery {
	state, command, subject := "down", c.rule.Down, c.service.String()
	if c.up {
		state, command = "up", c.rule.Up
	}
	if len(command) == 0 {
		delete(r.failed, c.object)
		return delivered
	}
	name := configs.CommandName(command)
	if time.Since(r.unable[name]) < retry {
		return postponed
	}
	env := []string{"IPVS_HA_STATE=" + state, "IPVS_HA_CAUSE=" + c.cause, "IPVS_HA_SERVICE=" + subject}
	if c.server.IsValid() {
		env = append(env, "IPVS_HA_SERVER="+c.server.String(), "IPVS_HA_ADDRESS="+c.server.Addr().String(), "IPVS_HA_PORT="+strconv.Itoa(int(c.server.Port())))
		subject = c.server.String() + " of " + subject
	}
	delete(r.unstarted, c.object)
	err := r.execute(ctx, command, nil, env...)
	if err == nil {
		r.log.Debug("ran the command", "hook", r.names[c.rule]+"."+state, "for", subject)
		delete(r.failed, c.object)
		return delivered
	}
	if ctx.Err() != nil {
		if c.up { // it may have done half of its work, which down_at_stop undoes
			return delivered
		}
		return blocked
	}
	r.failed[c.object], r.newest = fmt.Errorf("%s.%s for %s: %w", r.names[c.rule], state, subject, err), c.object
	if r.failure.Load() == nil { // the others wait for the end of the round, so that a storm is not logged line by line
		r.publish()
	}
	if unfinished(err) {
		r.unable[name], r.unstarted[c.object] = time.Now(), true
		return postponed
	}
	return delivered
}

// publish shows one of the failures in status, and counts the others.
func (r *healthRunner) publish() {
	if _, still := r.failed[r.newest]; !still {
		for r.newest = range r.failed {
			break
		}
	}
	message, err := "", r.failed[r.newest]
	if err != nil {
		message = err.Error()
	}
	if len(r.failed) > 1 {
		message += fmt.Sprintf("; %d more commands have failed", len(r.failed)-1)
	}
	r.failure.fail(r.log, message, err)
}

// backlog returns a fault if the commands lag behind the verdicts.
func (r *healthRunner) backlog() *fault.Fault {
	since := r.busy.Load()
	if since == nil || time.Since(*since) < maxBacklog {
		return nil
	}
	return &fault.Fault{Code: fault.Hook, Since: *since, Message: "the commands of hooks.servers and hooks.services are more than a minute behind; they run one at a time, so make them quicker"}
}

// match reports the rules that name something that the table lacks.
func (r *healthRunner) match() {
	table := r.watch.table
	if r.matched != nil && r.matched.Same(table) {
		return
	}
	r.matched = &table
	var idle []string
	var used map[*configs.HealthHook]bool // the rules that match a server
	for _, list := range [][]configs.HealthHook{r.cfg.Hooks.Servers, r.cfg.Hooks.Services} {
		for i := range list {
			rule := &list[i]
			switch {
			case rule.Service != ipvs.ServiceKey{} && table.Service(rule.Service) == nil:
				idle = append(idle, fmt.Sprintf("%s never runs: the table has no service %s", r.names[rule], rule.Service))
			case rule.Server.IsValid():
				if used == nil {
					used = r.rulesInUse(table)
				}
				if !used[rule] {
					target := ipvs.Target{Address: rule.Server.Addr(), Port: rule.Server.Port(), Service: rule.Service}
					idle = append(idle, fmt.Sprintf("%s never runs: the table has no server %s", r.names[rule], target))
				}
			}
		}
	}
	message := ""
	if len(idle) > 0 {
		message = idle[0] + "; correct or delete the entry"
	}
	if len(idle) > 1 {
		message += fmt.Sprintf(", and %d more", len(idle)-1)
	}
	r.unmatched.set(r.log, message)
}

func (r *healthRunner) rulesInUse(table ipvs.Table) map[*configs.HealthHook]bool {
	used := map[*configs.HealthHook]bool{}
	for s := range table.Services() {
		for _, o := range r.watch.objects(s) {
			used[o.rule] = true
		}
	}
	return used
}
