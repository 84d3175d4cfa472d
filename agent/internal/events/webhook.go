package events

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/metrics"
)

const (
	postTimeout = 10 * time.Second
	// lastPost is how long a stopping agent waits for the last events. The next run posts the rest.
	lastPost = 2 * time.Second
)

// A Webhook posts this node's events to a URL, in order and each at least once. A file in the data
// directory names the last event that the URL has accepted.
type Webhook struct {
	url    string
	events *Log
	log    *slog.Logger // does not show the URL, which may contain a password
	path   string
	client http.Client
}

// NewWebhook returns a Webhook that posts the events of e to the URL target. dir is the data directory.
func NewWebhook(target, dir string, e *Log) *Webhook {
	host := "?"
	if u, err := url.Parse(target); err == nil {
		host = u.Host
	}
	return &Webhook{
		url: target, events: e, log: e.log.With("notify", host),
		path:   filepath.Join(dir, fmt.Sprintf("notified-%x", sha256.Sum256([]byte(target)))[:len("notified-")+8]),
		client: http.Client{Timeout: postTimeout},
	}
}

// Run posts events until ctx ends, which is after the last event.
func (w *Webhook) Run(ctx context.Context) error {
	defer w.client.CloseIdleConnections()
	life, end := outliving(ctx, lastPost)
	defer end()
	retry := time.NewTimer(0)
	defer retry.Stop()
	position := w.resume(w.events.former)
	for failures := 0; ; {
		added := w.events.added.Next()
		list, newest := w.events.since(position)
		var err error
		for i, e := range list {
			if err = w.post(life, e); err != nil {
				break
			}
			position, failures = newest-len(list)+i+1, 0
		}
		if err != nil {
			w.events.recorder.Post(metrics.Failed)
			if failures == 0 {
				w.log.Warn("cannot post an event; trying again", "error", err)
			}
			retry.Reset(backoff(failures))
			failures++
			added = nil // events wait for the one that failed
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

// resume returns the position of the last event that the URL has accepted. Without a record, it returns
// start.
func (w *Webhook) resume(start int) int {
	data, err := os.ReadFile(w.path)
	if err != nil {
		if !errors.Is(err, os.ErrNotExist) {
			w.log.Warn("cannot read which events were posted", "file", w.path, "error", err)
		}
		return start
	}
	list, newest := w.events.since(0)
	last := api.EventNumber(strings.TrimSpace(string(data)))
	for i, e := range list {
		if api.EventNumber(e.ID) > last {
			return newest - len(list) + i
		}
	}
	return newest
}

// post posts one event. An event that the server refuses is lost, because the server would refuse it again.
func (w *Webhook) post(ctx context.Context, e event) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, w.url, bytes.NewReader(e.line))
	if err != nil {
		return withoutURL(err)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("User-Agent", "ipvs-ha")
	response, err := w.client.Do(request)
	if err != nil {
		return withoutURL(err)
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(response.Body, 64<<10)) // allows the connection to be reused
	result := metrics.Delivered
	switch code := response.StatusCode; {
	case code >= 500, code == http.StatusRequestTimeout, code == http.StatusTooManyRequests:
		return fmt.Errorf("the server responded with %s", response.Status)
	case code >= 300:
		w.log.Warn("the server refused an event", "event", e.ID, "status", response.Status)
		result = metrics.Refused
	}
	w.events.recorder.Post(result)
	if err := replace(w.path, []byte(e.ID+"\n")); err != nil {
		w.log.Warn("cannot record that an event was posted; the next run of the agent may repeat it", "file", w.path, "error", err)
	}
	return nil
}

// withoutURL removes the URL from an error of net/http.
func withoutURL(err error) error {
	var failed *url.Error
	if errors.As(err, &failed) {
		return failed.Err
	}
	return err
}
