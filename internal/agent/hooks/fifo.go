package hooks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// readerGrace is how long a stopping agent lets a reader take the last lines, and then how long it lets it work.
	readerGrace = time.Second
	// maxFull is how long a FIFO may be full before status says so.
	maxFull = 10 * time.Second
)

// A fifo writes keepalived's lines to one named pipe. While the pipe is full, nothing is queued: the reader later gets
// the newest states.
type fifo struct {
	host
	configs.FIFO                  // only run uses it
	path                   string // never changes
	servers                Servers
	failure, readerFailure notice

	roles
	pipe  *pipe                       // nil: not open
	told  map[configs.Instance]string // the state of each instance
	watch *watch                      // nil: no lines for servers and services
	full  time.Time

	remove func()        // ends run without the lines for a stop
	ended  chan struct{} // run has returned
}

// runFIFOs runs a fifo for each path in the newest settings, until recording ends.
func (h *Hooks) runFIFOs(ctx, recording context.Context, standing Standing) {
	known := roles{position: h.events.Former()} // a new FIFO may come long after the last role change
	for on := h.host; ctx.Err() == nil; {
		added, changed := h.events.Added(), h.settings.Changed()
		on.adopt()
		known.advance(h.events, "")
		var next []*fifo
		for _, f := range *h.fifos.Load() {
			if slices.ContainsFunc(on.cfg.Hooks.FIFOs, func(p configs.FIFO) bool { return p.Path == f.path }) {
				next = append(next, f)
			} else {
				f.remove()
				<-f.ended
			}
		}
		for _, p := range on.cfg.Hooks.FIFOs {
			if !slices.ContainsFunc(next, func(f *fifo) bool { return f.path == p.Path }) {
				wanted, remove := context.WithCancel(ctx)
				f := &fifo{host: on, FIFO: p, path: p.Path, servers: h.servers, roles: known.clone(), remove: remove, ended: make(chan struct{})}
				go func() { defer close(f.ended); f.run(wanted, ctx, recording, standing) }()
				next = append(next, f)
			}
		}
		h.fifos.Store(&next)
		select {
		case <-ctx.Done():
		case <-added:
		case <-changed:
		}
	}
	for _, f := range *h.fifos.Load() {
		<-f.ended
	}
}

// run writes lines until wanted ends. If that is because the agent stops, ctx has ended too, and the last lines follow
// when recording ends.
func (f *fifo) run(wanted, ctx, recording context.Context, standing Standing) {
	var stopReader func(grace time.Duration)
	for wanted.Err() == nil {
		added, reader := f.events.Added(), f.Reader
		if f.reload(); stopReader != nil && !slices.Equal(reader, f.Reader) {
			stopReader(0)
			stopReader = nil
			f.readerFailure.Store(nil)
		}
		if f.open() {
			if stopReader == nil {
				stopReader = f.startReader(wanted)
			}
			f.update(wanted, standing)
		}
		select {
		case <-wanted.Done():
		case <-added:
		case <-time.After(poll):
		}
	}
	if ctx.Err() != nil {
		<-recording.Done()
		if f.pipe != nil {
			f.finish()
		}
	} else if f.pipe != nil {
		f.pipe.close()
	}
	if stopReader != nil {
		stopReader(readerGrace)
	}
}

// reload adopts the newest settings for this path. The pipe stays open, and no line is repeated.
func (f *fifo) reload() {
	if _, changed := f.adopt(); !changed {
		return
	}
	i := slices.IndexFunc(f.cfg.Hooks.FIFOs, func(p configs.FIFO) bool { return p.Path == f.path })
	if i < 0 {
		return // runFIFOs removes f
	}
	f.FIFO = f.cfg.Hooks.FIFOs[i]
	maps.DeleteFunc(f.told, func(one configs.Instance, _ string) bool { return !slices.Contains(f.Instances, one) })
	f.setRules()
}

// setRules makes the watch follow the settings of f.
func (f *fifo) setRules() {
	switch {
	case f.Servers == nil && f.Services == nil:
		f.watch = nil
	case f.watch == nil:
		f.watch = newWatch(f.servers, listOf(f.Servers), listOf(f.Services))
	default:
		f.watch.setRules(listOf(f.Servers), listOf(f.Services))
	}
}

// startReader keeps the reader running until ctx ends. stop kills it, unless it exits within grace.
func (f *fifo) startReader(ctx context.Context) (stop func(grace time.Duration)) {
	reading, kill := context.WithCancel(context.WithoutCancel(ctx))
	ctx, cancel := context.WithCancel(ctx)
	on, reader, ended := f.host, f.Reader, make(chan struct{})
	go func() { defer close(ended); f.runReader(ctx, reading, on, reader) }()
	return func(grace time.Duration) {
		cancel()
		select {
		case <-ended:
		case <-time.After(grace):
		}
		kill()
		<-ended
	}
}

// open reports whether the pipe is open. One that was replaced is told everything, like at the start.
func (f *fifo) open() bool {
	if f.pipe != nil && f.pipe.current() {
		return true
	}
	if f.pipe != nil {
		f.pipe.close()
	}
	var err error
	if f.pipe, err = openPipe(f.Path); err != nil {
		f.failure.set(f.log, fmt.Sprintf("hooks.fifos: %s: %v", f.Path, err))
		return false
	}
	f.told, f.watch = map[configs.Instance]string{}, nil
	f.setRules()
	return true
}

func listOf(rule *configs.HealthHook) []configs.HealthHook {
	if rule == nil {
		return nil
	}
	return []configs.HealthHook{*rule}
}

// update writes the lines that are due, those for the role first.
func (f *fifo) update(ctx context.Context, standing Standing) {
	f.advance(f.events, "")
	fits := true
	if f.start.Kind != "" {
		states := map[string]string{} // by group
		for _, one := range f.Instances {
			if group := followed(one); states[group] == "" {
				states[group] = f.stateIn(group, standing)
			}
		}
		// The handover of a stopping agent is no state of its own.
		fits = ctx.Err() != nil || f.tellRoles(func(group string) string { return states[group] })
	}
	if fits && f.watch != nil && f.watch.refresh() {
		f.watch.round(ctx, func(c change) delivery {
			if fits = f.pipe.write(c.line()); !fits {
				return blocked
			}
			return delivered
		})
	}
	switch {
	case fits:
		f.full = time.Time{}
		f.failure.set(f.log, "")
	case f.full.IsZero():
		f.full = time.Now()
	case time.Since(f.full) >= maxFull:
		f.failure.set(f.log, fmt.Sprintf("hooks.fifos: %s is full; start its reader, or make it quicker", f.Path))
	}
}

// stateIn returns keepalived's name for the state of this director in a group.
func (f *fifo) stateIn(group string, standing Standing) string {
	if f.owns(group) {
		return "MASTER"
	}
	if lacks, _ := f.standingIn(group, standing); lacks != "" {
		return "FAULT"
	}
	return "BACKUP"
}

// tellRoles returns false if the pipe is full.
func (f *fifo) tellRoles(stateIn func(group string) string) bool {
	for _, one := range f.Instances {
		kind, state := "INSTANCE", stateIn(followed(one))
		if one.Group {
			kind = "GROUP"
		}
		if f.told[one] != state && !f.pipe.write(fmt.Sprintf(`%s "%s" %s %d`, kind, one.Name, state, one.Priority)) {
			return false
		}
		f.told[one] = state
	}
	return true
}

// finish writes the last lines, and closes the pipe.
func (f *fifo) finish() {
	defer f.pipe.close()
	var last []change
	if f.watch != nil {
		last = f.watch.last()
	}
	for end := time.Now().Add(readerGrace); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		fits := f.tellRoles(func(string) string { return "STOP" })
		for fits && len(last) > 0 && f.pipe.write(last[0].line()) {
			last = last[1:]
		}
		if fits && len(last) == 0 && !f.pipe.unread() {
			return
		}
	}
	f.log.Warn("nothing has read the last lines of the FIFO", "path", f.Path)
}

// runReader keeps the reader running until ctx ends. It is killed when reading ends.
func (f *fifo) runReader(ctx, reading context.Context, on host, reader []string) {
	for len(reader) > 0 && ctx.Err() == nil {
		var settled sync.WaitGroup
		running, exited := context.WithCancel(reading)
		settled.Go(func() {
			if notify.Sleep(running, retry) {
				f.readerFailure.set(f.log, "")
			}
		})
		err := on.checker.Tell(reading, configs.CommandName(reader), []string{f.path}, on.environment("IPVS_HA_FIFO="+f.path))
		exited()
		settled.Wait()
		if err == nil {
			err = errors.New("it has exited; let it read until the end of the file")
		}
		if ctx.Err() == nil {
			f.readerFailure.fail(f.log, fmt.Sprintf("hooks.fifos: the reader of %s: %v", f.path, err), err)
		}
		notify.Sleep(ctx, time.Second)
	}
}

// line returns c as keepalived writes it.
func (c change) line() string {
	protocol, state := c.service.Protocol.String(), "DOWN"
	if c.up {
		state = "UP"
	}
	trio := func(a netip.Addr, port uint16) string { return fmt.Sprintf("[%s]:%s:%d", a, protocol, port) }
	service := trio(c.service.Addr, c.service.Port)
	if c.service.FWMark != 0 {
		protocol, service = "none", fmt.Sprintf("FWM %d", c.service.FWMark)
	} else if c.service.IsList() { // keepalived has none, so the protocols and ports are those of the key
		key := c.service.String()
		protocol, _, _ = strings.Cut(key, ":")
		service = fmt.Sprintf("[%s]:%s%s", c.service.Addr, protocol, key[strings.LastIndex(key, ":"):])
	}
	if c.server.IsValid() {
		return "RS " + trio(c.server.Addr(), c.server.Port()) + " " + service + " " + state
	}
	return "VS " + service + " " + state
}
