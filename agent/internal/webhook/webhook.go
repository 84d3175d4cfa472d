// Package webhook posts this node's events to HTTP servers, in order and each at least once. URLs are secrets:
// neither logs nor errors show more than their host.
package webhook

import (
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/metrics"
)

// lastPost is how long a stopping agent waits for the last events. The next run posts the rest.
const lastPost = 5 * time.Second

// Config holds what Run needs.
type Config struct {
	Settings  configs.Config
	Events    *events.Log
	Recorder  *metrics.Recorder
	Logger    *slog.Logger
	Transport http.RoundTripper // nil: the default
}

// Run posts events to all receivers until ctx ends, which is after the last event.
func Run(ctx context.Context, c Config) error {
	receivers := c.Settings.AllReceivers()
	var wg sync.WaitGroup
	for i, at := range openCursors(c.Settings.DataDir, receivers, c.Events, c.Logger) {
		s := sender{Config: c, to: receivers[i], cursor: at}
		s.client = http.Client{Timeout: postTimeout, CheckRedirect: checkRedirect, Transport: c.Transport}
		name := s.to.URLFile
		if u, err := url.Parse(s.to.URL); err == nil && name == "" {
			name = u.Host
		}
		s.Logger = c.Logger.With("notify", name)
		wg.Go(func() { s.run(ctx) })
	}
	wg.Wait()
	return nil
}

// A sender posts the events to one receiver.
type sender struct {
	Config
	to     configs.Receiver
	cursor cursor
	client http.Client

	failures  int       // in a row
	logged    time.Time // the last failure in the log
	notBefore time.Time // from Retry-After
}

func (s *sender) run(ctx context.Context) {
	defer s.client.CloseIdleConnections()
	life, end := events.Outliving(ctx, lastPost)
	defer end()
	for ctx.Err() == nil {
		added := s.Events.Added()
		var retry <-chan time.Time
		if !s.flush(life) {
			added, retry = nil, time.After(s.delay()) // events wait for the one that failed
		}
		select {
		case <-ctx.Done():
		case <-added:
		case <-retry:
		}
	}
	s.finish(life)
}

// finish posts the last events. It gives up early on a receiver that is down.
func (s *sender) finish(ctx context.Context) {
	for s.failures = 0; s.failures < 2 && s.delay() < lastPost && ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case <-time.After(s.delay()):
			if s.flush(ctx) {
				return
			}
		}
	}
	s.Logger.Warn("the last events were not posted; the next run of the agent posts them")
}

// delay returns the time until the next attempt: 1 s after a failure, doubled each time up to 1 min, or longer if
// the server has asked for that.
func (s *sender) delay() time.Duration {
	var backoff time.Duration
	if s.failures > 0 {
		backoff = min(time.Second<<min(s.failures-1, 6), time.Minute)
	}
	return max(backoff, time.Until(s.notBefore))
}

// flush posts the waiting events. It returns false if one must be posted again.
func (s *sender) flush(ctx context.Context) bool {
	list, newest := s.Events.Since(s.cursor.position)
	if lost := newest - len(list) - s.cursor.position; lost > 0 {
		s.Logger.Warn("events were lost, because too many were waiting", "events", lost)
		s.cursor.position += lost
	}
	for _, e := range list {
		result, err := s.post(ctx, e)
		s.Recorder.Post(result)
		switch result {
		case metrics.Failed:
			if s.failures++; s.failures == 1 || time.Since(s.logged) > 10*time.Minute {
				s.logged = time.Now()
				s.Logger.Warn("cannot post an event; trying again", "error", err)
			}
			return false
		case metrics.Refused:
			s.Logger.Warn("the server refused an event; check the format in notify", "event", e.ID, "error", err)
		case metrics.Delivered: // a wrong format makes a server refuse all events, so the next run repeats those after this one
			s.cursor.save(e.ID)
		}
		s.failures = 0
		s.cursor.position++
	}
	return true
}
