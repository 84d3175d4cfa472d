// Package hooks tells the operator's commands and FIFOs when this director's state changes, and when real servers and
// services go up or down. It follows both in the background, so no failover waits for it.
//
// Each of these has a goroutine of its own, so none delays another: the commands for the role in each group (role.go
// and groups.go), those for servers and services (health.go), and each FIFO (fifo.go). Each compares what it has told
// with the newest state.
//
// The hooks also tell the tracker which groups this director owns and has started, and checks with owner_only count
// only then. On a standby, they filter the tracker's remarks about such a program (programs.go and checker.go).
//
// With wait_for_standby, and with owner_only after a planned move, a new owner asks the others whether their hook standby
// has ended (handover.go). In case it is killed, an owner leaves that hook with the checker as a will.
package hooks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// poll is the interval for reading the verdicts, and the faults, which begin to count as time passes.
	poll = 250 * time.Millisecond
	// retry is the longest pause before a command that could not start is tried again.
	retry = 4 * time.Second
)

// checker is the part of *command.Client that the hooks use.
type checker interface {
	Tell(ctx context.Context, name string, args, env []string) error
	Hold(ctx context.Context)
	Unrunnable(ctx context.Context, names []string) (map[string]string, error)
	Deposit(ctx context.Context, w command.Will)
}

// A Standing returns what this director lacks for a slot, "" for nothing, and its preference.
type Standing func(slot.ID) (lacks string, preference int)

// Hooks are all hooks of one director.
type Hooks struct {
	host
	role    *roleRunner                   // of the default group
	groups  atomic.Pointer[[]*roleRunner] // of the others; runGroups writes it
	unknown notice                        // of groups that the table lacks
	health  *healthRunner
	servers Servers
	fifos   atomic.Pointer[[]*fifo] // runFIFOs writes it
	// obstacle is nil unless the checker could not start a program that needs it. watchChecker writes it.
	obstacle atomic.Pointer[fault.Fault]
}

// host is what all hooks need. Each goroutine has its own copy.
type host struct {
	settings *notify.Value[configs.Config]
	cfg      *configs.Config // the version of settings that the goroutine follows
	events   *events.Log
	log      *slog.Logger
	checker  checker
	current  role.Reader

	others     *others
	progressed *notify.Change
}

// standingIn returns what this director lacks for a group, and its preference. It lacks nothing for a group that the
// table does not have.
func (h host) standingIn(group string, standing Standing) (lacks string, preference int) {
	id, found := h.current.Get().Slots.Named(group)
	if lacks, preference = standing(id); !found {
		lacks = ""
	}
	return lacks, preference
}

// adopt makes h follow the newest settings, and returns the hooks that it has followed so far.
func (h *host) adopt() (former configs.Hooks, changed bool) {
	old := h.cfg
	h.cfg = h.settings.Get()
	return old.Hooks, old != h.cfg
}

// New returns the Hooks that the newest settings describe. They ask the checker process to run the commands.
func New(settings *notify.Value[configs.Config], node peers.Node, e *events.Log, current role.Reader, servers Servers, log *slog.Logger) *Hooks {
	cfg := settings.Get()
	client := command.NewClient(cfg.Checks.Socket, health.ErrNoResult)
	client.Names = func() []string { return PublicNames(settings.Get(), node.State()) }
	return newHooks(host{settings, cfg, e, log, client, current, &others{node: node}, &notify.Change{}}, servers)
}

func newHooks(on host, servers Servers) *Hooks {
	h := &Hooks{host: on, role: newRoleRunner(on, slot.DefaultName), health: newHealthRunner(on, servers), servers: servers}
	h.fifos.Store(&[]*fifo{})
	h.groups.Store(&[]*roleRunner{})
	return h
}

// Notices returns functions that each return a problem of the hooks, or nil.
func (h *Hooks) Notices() []func() *fault.Fault {
	list := []func() *fault.Fault{h.role.fault.Load, h.health.failure.Load, h.health.unmatched.Load, h.health.backlog, h.unknown.Load, h.waiting}
	for i := range configs.MaxHookGroups {
		list = append(list, func() *fault.Fault {
			if runners := *h.groups.Load(); i < len(runners) {
				return runners[i].fault.Load()
			}
			return nil
		})
	}
	for i := range 2 * configs.MaxFIFOs {
		list = append(list, func() *fault.Fault {
			switch fifos := *h.fifos.Load(); {
			case i/2 >= len(fifos):
				return nil
			case i%2 == 0:
				return fifos[i/2].failure.Load()
			default:
				return fifos[i/2].readerFailure.Load()
			}
		})
	}
	return list
}

// StopTime returns how long Run may go on after the last event.
func (h *Hooks) StopTime() time.Duration {
	c := h.settings.Get().Hooks
	if len(c.Commands())+len(c.FIFOs) == 0 {
		return 0
	}
	undoing := len(c.Of(onStandby))
	for _, g := range c.Groups {
		undoing = max(undoing, len(g.Of(onStandby)))
	}
	last := max(2, undoing+len(c.Of(onStop)))
	return outdatedGrace + checkerPatience + time.Duration(last)*c.Timeout
}

// Run runs the hooks. ctx ends when the agent begins to stop, and recording after its last event.
func (h *Hooks) Run(ctx, recording context.Context, standing Standing) error {
	life, end := context.WithCancel(context.WithoutCancel(recording))
	defer end()
	defer context.AfterFunc(recording, func() { time.AfterFunc(h.StopTime(), end) })()
	defer context.AfterFunc(ctx, func() {
		if len(h.settings.Get().Hooks.Commands()) > 0 {
			h.checker.Hold(life) // the checker may be asked to stop too
		}
	})()
	var all sync.WaitGroup
	undone := make(chan struct{})
	all.Go(func() { defer close(undone); h.runGroups(ctx, recording, life, standing) })
	all.Go(func() {
		h.role.position = h.events.Former()
		h.role.run(ctx, recording, life, standing)
		<-undone
		h.role.last(life, call{hook: onStop, event: h.role.stop})
	})
	all.Go(func() { h.health.run(ctx, recording, life) })
	all.Go(func() { h.watchChecker(ctx) })
	all.Go(func() { h.runFIFOs(ctx, recording, standing) })
	all.Wait()
	return nil
}

// execute runs a command for at most hooks.timeout.
func (h host) execute(ctx context.Context, program, args []string, env ...string) error {
	limited, cancel := command.WithTimeout(ctx, h.cfg.Hooks.Timeout)
	defer cancel()
	err := h.checker.Tell(limited, configs.CommandName(program), args, h.environment(env...))
	if errors.Is(err, context.DeadlineExceeded) {
		killed := command.WithOutput("the command was killed after "+h.cfg.Hooks.Timeout.String(), err)
		return fmt.Errorf("%s; make it quicker, or raise hooks.timeout%.0w", killed, err) // wraps err without its text
	}
	return err
}

// environment adds the variables that all commands get.
func (h host) environment(env ...string) []string {
	for i := range env {
		env[i] = strings.ReplaceAll(env[i], "\x00", "")
	}
	return append(env, "IPVS_HA_NODE="+h.cfg.Node, "IPVS_HA_CLUSTER="+h.cfg.Cluster.Name)
}

// unfinished reports whether err is that of a command that was interrupted, or has not started.
func unfinished(err error) bool {
	return errors.Is(err, health.ErrNoResult) || errors.Is(err, context.Canceled)
}
