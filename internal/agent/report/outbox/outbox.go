// Package outbox brings this node's events to receivers, in order and each at least once. The events.Log is the
// only queue: a receiver has a position in it, which survives a restart.
package outbox

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	lastAttempts = 5 * time.Second // of a stopping agent; the next run sends the rest
	tolerated    = 2               // errors in a row that are no fault yet
)

// A Carrier sends events to one receiver. One goroutine calls it, and waiting is never empty.
type Carrier interface {
	// Due returns when the waiting events are to be sent. It is asked again after each new event. A stopping agent
	// does not ask.
	Due(waiting []api.Event) time.Time
	// Send sends events from the start of waiting. lost events before them are no longer known.
	Send(ctx context.Context, waiting []api.Event, lost int) Result
}

// Result is the outcome of Carrier.Send.
type Result struct {
	Done    int           // events that wait no longer; 0: the attempt has failed
	Refused bool          // the receiver has objected to them
	Err     error         // free of secrets; nil: all went well
	Lasting bool          // Err will not pass by itself, so it is a fault at once
	Pause   time.Duration // after a failure, the least time until the next attempt
}

// A Receiver gets events.
type Receiver struct {
	Name     string               // for logs and status
	Identity string               // recognises the receiver after a restart; may be secret
	Wants    func(api.Event) bool // selects its events
	Settings any                  // all that Wants and Carrier depend on; a reload keeps the Carrier if they are deeply equal
	Carrier
}

// Config holds what Run needs.
type Config struct {
	Dir, Prefix string // of the files with the receivers' positions
	Settings    *notify.Value[configs.Config]
	Events      *events.Log
	Faults      *Faults
	Logger      *slog.Logger
}

// Run sends events to the receivers of the newest settings until ctx ends, which is after the last event.
func Run(ctx context.Context, c Config, receiversOf func(configs.Config) []Receiver) {
	var running []*sender
	for begin := c.Events.Former(); ; begin = beforeReload(c.Events) {
		changed := c.Settings.Changed()
		running = c.replace(ctx, running, receiversOf(*c.Settings.Get()), begin)
		select {
		case <-changed:
		case <-ctx.Done():
			for _, s := range running {
				<-s.ended
			}
			return
		}
	}
}

// replace returns a running sender for each receiver. The senders of unchanged receivers go on undisturbed. The others
// continue as after a restart, and new receivers get the events after the position begin.
func (c Config) replace(ctx context.Context, former []*sender, receivers []Receiver, begin int) []*sender {
	senders := make([]*sender, len(receivers))
	for i, r := range receivers {
		if j := slices.IndexFunc(former, func(s *sender) bool { return reflect.DeepEqual(s.to.Settings, r.Settings) }); j >= 0 {
			senders[i] = former[j]
			former = slices.Delete(former, j, j+1)
		}
	}
	for _, s := range former {
		s.dismiss()
		<-s.ended
		c.Faults.clear(s)
	}
	for i, at := range openCursors(c.Dir, c.Prefix, receivers, c.Events, begin, c.Logger) {
		if senders[i] != nil {
			continue
		}
		s := &sender{Config: c, to: receivers[i], cursor: at, ended: make(chan struct{})}
		s.Logger = c.Logger.With("receiver", s.to.Name)
		var life context.Context
		life, s.dismiss = events.Outliving(ctx, lastAttempts)
		go func() { defer close(s.ended); defer s.dismiss(); s.run(ctx, life) }()
		senders[i] = s
	}
	return senders
}

// beforeReload returns the position before the newest event of a reload. That event shows a new receiver that it works.
func beforeReload(log *events.Log) int {
	list, positions, newest := log.After(0)
	for i, e := range slices.Backward(list) {
		if e.Kind == events.Reloaded {
			return max(positions[i]-1, log.Former())
		}
	}
	return newest
}

// A sender sends the events to one receiver.
type sender struct {
	Config
	to     Receiver
	cursor cursor
	lost   int // events since the last ones that were sent

	dismiss func() // ends run at once
	ended   chan struct{}

	failures  int       // attempts in a row that must be repeated
	errors    int       // attempts in a row with any error
	since     time.Time // the first of those
	logged    time.Time // the last failure in the log
	notBefore time.Time // from Result.Pause
}

// run sends events until ctx ends, and then the last ones until life ends.
func (s *sender) run(ctx, life context.Context) {
	for ctx.Err() == nil {
		if life.Err() != nil { // dismissed
			return
		}
		added := s.Events.Added()
		var wake <-chan time.Time
		if waiting, positions := s.waiting(); len(waiting) > 0 {
			if early := time.Until(s.to.Due(waiting)); early > 0 && s.failures == 0 {
				wake = time.After(early)
			} else if s.send(life, waiting, positions) {
				continue
			} else {
				added, wake = nil, time.After(s.delay()) // events wait for those that failed
			}
		}
		select {
		case <-ctx.Done():
		case <-life.Done():
		case <-added:
		case <-wake:
		}
	}
	s.finish(life)
}

// finish sends the last events. It gives up early on a receiver that is down.
func (s *sender) finish(ctx context.Context) {
	for s.failures = 0; ; {
		waiting, positions := s.waiting()
		if len(waiting) == 0 {
			return
		}
		if s.failures >= 2 || s.delay() >= lastAttempts || ctx.Err() != nil {
			s.Logger.Warn("the last events were not sent; the next run of the agent sends them")
			return
		}
		if notify.Sleep(ctx, s.delay()) {
			s.send(ctx, waiting, positions)
		}
	}
}

// delay returns the time until the next attempt: 1 s after a failure, doubled each time up to 1 min, or longer if
// the Carrier has asked for that.
func (s *sender) delay() time.Duration {
	var backoff time.Duration
	if s.failures > 0 {
		backoff = min(time.Second<<min(s.failures-1, 6), time.Minute)
	}
	return max(backoff, time.Until(s.notBefore))
}

// waiting returns the events that the receiver lacks, and their positions.
func (s *sender) waiting() (waiting []api.Event, positions []int) {
	list, at, newest := s.Events.After(s.cursor.position)
	if lost := min(s.Events.Expired(), newest) - s.cursor.position; lost > 0 {
		s.Logger.Warn("events were lost, because too many were waiting", "events", lost)
		s.lost += lost
	}
	s.cursor.position = newest
	for i, e := range list {
		if s.to.Wants(e) {
			s.cursor.position = min(s.cursor.position, at[i]-1)
			waiting, positions = append(waiting, e), append(positions, at[i])
		}
	}
	return waiting, positions
}

// send makes one attempt. It returns false if that must be repeated.
func (s *sender) send(ctx context.Context, waiting []api.Event, positions []int) bool {
	r := s.to.Send(ctx, waiting, s.lost)
	if r.Done == 0 && ctx.Err() != nil { // the receiver is not to blame
		s.failures++
		return false
	}
	s.judge(r)
	if r.Done == 0 {
		s.notBefore = time.Now().Add(r.Pause)
		if s.failures++; s.failures == 1 || time.Since(s.logged) > 10*time.Minute {
			s.logged = time.Now()
			s.Logger.Warn("cannot send events; trying again", "error", r.Err)
		}
		return false
	}
	last := waiting[r.Done-1].ID
	if r.Err != nil {
		s.Logger.Warn("the server refused an event", "event", last, "error", r.Err)
	}
	if !r.Refused { // a wrong setting makes a server refuse all events, so the next run repeats those after this one
		s.cursor.save(last)
	}
	s.failures, s.lost, s.cursor.position = 0, 0, positions[r.Done-1]
	return true
}

// judge raises or clears the receiver's fault.
func (s *sender) judge(r Result) {
	if r.Err == nil {
		s.errors = 0
		s.Faults.clear(s)
		return
	}
	if s.errors++; s.errors == 1 {
		s.since = time.Now()
	}
	if s.errors > tolerated || r.Lasting {
		s.Faults.raise(s, s.to.Name, s.since, r.Err)
	}
}
