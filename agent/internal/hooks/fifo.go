package hooks

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/configs"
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
	configs.FIFO
	servers                Servers
	failure, readerFailure notice

	roles
	pipe  *pipe    // nil: not open
	told  []string // the state of each instance
	watch *watch   // nil: no lines for servers and services
	full  time.Time
}

func newFIFO(on host, settings configs.FIFO, servers Servers) *fifo {
	return &fifo{host: on, FIFO: settings, servers: servers}
}

// run writes lines until recording ends. ctx ends when the agent begins to stop.
func (f *fifo) run(ctx, recording context.Context, standing Standing) {
	f.position = f.events.Former()
	reading, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	ended := make(chan struct{})
	startReader := sync.OnceFunc(func() { go func() { defer close(ended); f.runReader(ctx, reading) }() })
	for ctx.Err() == nil {
		added := f.events.Added()
		if f.open() {
			startReader()
			f.update(ctx, standing)
		}
		select {
		case <-ctx.Done():
		case <-added:
		case <-time.After(poll):
		}
	}
	<-recording.Done()
	if f.pipe != nil {
		f.finish()
	}
	startReader()
	select {
	case <-ended:
	case <-time.After(readerGrace):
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
	f.told = make([]string, len(f.Instances))
	if f.Servers != nil || f.Services != nil {
		f.watch = newWatch(f.servers, listOf(f.Servers), listOf(f.Services))
	}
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
	f.read(f.events)
	fits := true
	if len(f.Instances) > 0 && f.role.Kind != "" {
		state := "MASTER"
		if f.role.Kind != events.Active {
			state = "BACKUP"
			if lacks, _ := standing(); lacks != "" {
				state = "FAULT"
			}
		}
		fits = ctx.Err() != nil || f.tellRole(state) // the handover of a stopping agent is no state of its own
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

// tellRole returns false if the pipe is full.
func (f *fifo) tellRole(state string) bool {
	for i, one := range f.Instances {
		kind := "INSTANCE"
		if one.Group {
			kind = "GROUP"
		}
		if f.told[i] != state && !f.pipe.write(fmt.Sprintf(`%s "%s" %s %d`, kind, one.Name, state, one.Priority)) {
			return false
		}
		f.told[i] = state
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
		fits := f.tellRole("STOP")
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
func (f *fifo) runReader(ctx, reading context.Context) {
	for len(f.Reader) > 0 && ctx.Err() == nil {
		var settled sync.WaitGroup
		running, exited := context.WithCancel(reading)
		settled.Go(func() {
			if pause(running, retry) {
				f.readerFailure.set(f.log, "")
			}
		})
		err := f.checker.Tell(reading, configs.CommandName(f.Reader), []string{f.Path}, f.environment("IPVS_HA_FIFO="+f.Path))
		exited()
		settled.Wait()
		if err == nil {
			err = errors.New("it has exited; let it read until the end of the file")
		}
		if ctx.Err() == nil {
			f.readerFailure.set(f.log, fmt.Sprintf("hooks.fifos: the reader of %s: %v", f.Path, err))
		}
		pause(ctx, time.Second)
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
	}
	if c.server.IsValid() {
		return "RS " + trio(c.server.Addr(), c.server.Port()) + " " + service + " " + state
	}
	return "VS " + service + " " + state
}
