// Package reload applies a changed configuration file to a running agent, and reports how the file differs from what
// is in effect.
//
// The settings in effect are one immutable value, which only Reloader.Run replaces. All that can refuse a file comes
// before that, so a reload has either its whole effect or none.
//
// A reload is no change of state. A removed hook therefore runs no down, even with down_at_stop, and a removed FIFO
// gets no STOP.
package reload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
)

const (
	// lookEvery is the interval for noticing that the file has changed.
	lookEvery = time.Second
	// checkerTimeout limits a request to the checker.
	checkerTimeout = 5 * time.Second

	secretKey = "cluster.secret_file"
)

// Checker is the part of *command.Client that a Reloader uses.
type Checker interface {
	Extend(ctx context.Context, commands map[string][]string) error
	Replace(ctx context.Context, commands map[string][]string, keep []string) error
	Confirm(ctx context.Context, commands map[string][]string) (command.Confirmation, error)
}

// Host holds the parts of a director that must try new settings first.
type Host interface {
	// Try returns an error if next would cost a director its VIPs. The warnings name what else fails with next.
	Try(ctx context.Context, next configs.Config) (warnings []string, err error)
	// Use ends each Try. cfg is the settings in effect.
	Use(cfg configs.Config)
}

// Config holds what a Reloader needs.
type Config struct {
	File     string                        // "": the agent has none
	Settings *notify.Value[configs.Config] // Run writes it
	Signals  <-chan struct{}               // each asks for a reload; may be nil

	Checker Checker // nil on a witness
	Host    Host    // nil on a witness
	// Files reads the files that mail and notify refer to.
	Files func(configs.Config) error
	// Programs names the programs that cannot start. That is no error, because they may be installed later.
	Programs func(configs.Config) []api.Fault
	// SecretDiffers reports whether a start with these settings would load other secrets than the agent has, or why it could not.
	SecretDiffers func(configs.Config) (bool, error)
	// Edited is called when Next or the secret's file may have changed. It must not block.
	Edited func()
	// Busy is called with true before a reload, and with false before its outcome is returned.
	Busy func(bool)

	Events *events.Log
	Logger *slog.Logger
}

// A Reloader applies the configuration file while Run is running.
type Reloader struct {
	c        Config
	requests chan request
	faults   atomic.Pointer[[]fault.Fault]
	file     atomic.Pointer[configs.Config] // nil: not read yet, or it has a mistake

	seen    stamp     // of the file at the last look
	secret  stamp     // likewise, of the secret's file
	edited  time.Time // when a look last found it changed
	refusal error     // of the last reload; nil if the file has changed since
	checker checkerWatch
}

type request struct {
	by     string
	answer chan<- answer
}

type answer struct {
	api.Reloaded
	err error
}

// New returns a Reloader.
func New(c Config) *Reloader { return &Reloader{c: c, requests: make(chan request)} }

// Next returns the settings of the file, or those in effect while it has a mistake. It does not block.
func (r *Reloader) Next() configs.Config { return *cmp.Or(r.file.Load(), r.c.Settings.Get()) }

// Reload implements api.Agent. A reload that has begun goes on if ctx ends.
func (r *Reloader) Reload(ctx context.Context, by string) (api.Reloaded, error) {
	if r.c.File == "" {
		return api.Reloaded{}, api.NewProblem(api.Refused, "this agent runs without a configuration file")
	}
	answers := make(chan answer, 1)
	select {
	case r.requests <- request{by, answers}:
	case <-ctx.Done():
		return api.Reloaded{}, api.NewProblem(api.Timeout, "the agent has not begun the reload: another one is still running, or it stops")
	}
	select {
	case a := <-answers:
		return a.Reloaded, a.err
	case <-ctx.Done():
		return api.Reloaded{}, api.NewProblem(api.Timeout, "the reload goes on; its outcome will be in: ipvs-ha events")
	}
}

// Run reloads when asked, and watches the file, until ctx ends.
func (r *Reloader) Run(ctx context.Context) error {
	if r.c.File == "" {
		return nil
	}
	if cfg := *r.c.Settings.Get(); len(cfg.Commands()) > 0 { // a restart of the agent alone must be enough, too
		if err := r.tellChecker(ctx, cfg, cfg); err != nil {
			r.c.Logger.Warn("the checker may lack commands", "error", err)
		}
	}
	tick := time.NewTimer(quiet.UntilBeat(lookEvery))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			tick.Reset(quiet.UntilBeat(lookEvery))
			now := stampOf(r.c.File)
			edited := now != r.seen
			if edited {
				r.seen, r.edited, r.refusal = now, time.Now(), nil
			}
			if r.confirm(ctx, edited) || edited {
				r.report(r.read())
			}
			if now := stampOf(r.Next().Cluster.SecretFile); now != r.secret {
				r.secret = now
				r.c.Edited()
			}
		case <-r.c.Signals:
			r.reload(ctx, "SIGHUP")
		case q := <-r.requests:
			q.answer <- r.reload(ctx, q.by)
		}
	}
}

func (r *Reloader) read() (configs.Config, error) {
	if info, err := os.Stat(r.c.File); err == nil && !info.Mode().IsRegular() { // opening a pipe would block
		return configs.Config{}, fmt.Errorf("%s is not a regular file", r.c.File)
	}
	return configs.Load(r.c.File)
}

// reload applies the file, and reports the outcome.
func (r *Reloader) reload(ctx context.Context, by string) (a answer) {
	r.c.Busy(true)
	defer r.c.Busy(false)
	r.seen = stampOf(r.c.File)
	file, unread := r.read()
	r.confirm(ctx, false) // a refused reload must find the former commands there
	if r.refusal = unread; unread == nil {
		a.Reloaded, r.refusal = r.apply(ctx, file, by)
	}
	r.confirm(ctx, true)
	r.report(file, unread)
	if r.refusal != nil {
		r.c.Logger.Error("the configuration was not reloaded", "error", withheld.Mistake(r.refusal))
		r.c.Events.Add(api.Event{Kind: events.ReloadFailed, By: by, Cause: "asked by " + by + ", and nothing was changed: " + withheld.Mistake(r.refusal)})
		a.err = api.NewProblem(api.Refused, "nothing was changed: "+r.refusal.Error())
	}
	return a
}

// apply publishes the settings of file that need no restart.
func (r *Reloader) apply(ctx context.Context, file configs.Config, by string) (api.Reloaded, error) {
	running := *r.c.Settings.Get()
	next := merge(running, file)
	result := api.Reloaded{Node: running.Node, File: r.c.File, Changed: changedKeys(running, next), Restart: changedKeys(next, file)}
	if touches(result.Changed, "mail") || touches(result.Changed, "notify") {
		if err := r.c.Files(next); err != nil {
			return result, err
		}
	}
	if r.c.Checker != nil && !maps.EqualFunc(running.Commands(), next.Commands(), slices.Equal) {
		limited, cancel := context.WithTimeout(ctx, checkerTimeout)
		defer cancel()
		if err := r.c.Checker.Extend(limited, file.Commands()); err != nil {
			return result, err
		}
	}
	if r.c.Host != nil && touches(result.Changed, "track") {
		var err error
		if result.Warnings, err = r.c.Host.Try(ctx, next); err != nil || ctx.Err() != nil {
			r.c.Host.Use(running)
			return result, errors.Join(err, ctx.Err())
		}
	}

	var outcome []string
	if len(result.Changed) > 0 {
		outcome = append(outcome, "changed "+describe(result.Changed, running, next))
	}
	switch differs, err := r.c.SecretDiffers(file); {
	case err != nil:
		outcome = append(outcome, "a restart would fail: "+err.Error())
		result.Warnings = append(result.Warnings, outcome[len(outcome)-1])
	case differs && !slices.Contains(result.Restart, secretKey):
		result.Restart = append(result.Restart, secretKey)
	}
	if len(result.Restart) > 0 {
		outcome = append(outcome, "a restart is needed for "+strings.Join(result.Restart, ", "))
	}

	cause := cmp.Or(strings.Join(outcome, "; "), "no setting has changed")
	r.c.Events.Add(api.Event{Kind: events.Reloaded, By: by, Cause: "asked by " + by + ": " + cause}) // new receivers begin with it
	if r.c.Host != nil {
		r.c.Host.Use(next)
	}
	r.c.Settings.Set(next)
	if len(running.Commands())+len(next.Commands()) > 0 {
		if err := r.tellChecker(ctx, file, next); err != nil {
			result.Warnings = append(result.Warnings, err.Error())
		}
	}
	for _, f := range r.c.Programs(next) {
		result.Warnings = append(result.Warnings, f.String())
	}
	for _, text := range result.Warnings {
		r.c.Logger.Warn("after the reload: " + text)
	}
	return result, nil
}

// tellChecker leaves the checker with the commands of file, and those that the settings in effect still need.
func (r *Reloader) tellChecker(ctx context.Context, file, inEffect configs.Config) error {
	if r.c.Checker == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkerTimeout)
	defer cancel()
	commands := file.Commands()
	keep := slices.DeleteFunc(slices.Collect(maps.Keys(inEffect.Commands())), func(name string) bool { return commands[name] != nil })
	return r.c.Checker.Replace(ctx, commands, keep)
}
