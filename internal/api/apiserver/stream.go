package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

const (
	getStream = "GET /v1/stream"
	// maxStreams is the maximum number of open streams per agent. Each polls the other nodes every second.
	maxStreams = 64
	// silenceLimit is the longest time without a message. After that, a comment signals that the stream is alive.
	silenceLimit = 15 * time.Second
	// readerTimeout is how long a client may take to read a message. A slower client's stream is closed.
	readerTimeout = 10 * time.Second
)

// streams answers GET /v1/stream.
type streams struct {
	agent api.Agent
	open  chan struct{} // one element for each open stream
}

func newStreams(agent api.Agent) *streams {
	return &streams{agent: agent, open: make(chan struct{}, maxStreams)}
}

// untilShutdown returns the context of a stream. It ends with the request, and also when the server
// begins to stop, which otherwise lets requests finish.
func untilShutdown(r *http.Request) (context.Context, context.CancelFunc, error) {
	ctx, cancel := context.WithCancel(r.Context())
	server, ok := ctx.Value(shutdownKey{}).(context.Context)
	if !ok {
		return ctx, cancel, nil
	}
	stop := context.AfterFunc(server, cancel)
	return ctx, func() { stop(); cancel() }, nil
}

// getStream sends messages until the client disconnects or the server stops. Nothing is queued for a client: the
// sources wait while it reads.
func (s *streams) getStream(w http.ResponseWriter, r *http.Request) error {
	sources, err := s.sources(r)
	if err != nil {
		return err
	}
	select {
	case s.open <- struct{}{}:
		defer func() { <-s.open }()
	default:
		return api.NewProblem(api.Refused, fmt.Sprintf("this agent already serves %d streams, its limit; close a page or a command that follows events", maxStreams))
	}
	ctx, cancel := context.WithCancel(r.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	messages := make(chan message)
	for _, one := range sources {
		running.Go(func() { one.run(ctx, messages) })
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	control := http.NewResponseController(w)
	silence := time.NewTimer(0) // the first comment sends the header
	defer silence.Stop()
	for {
		text := []byte(":\n\n")
		select {
		case <-ctx.Done():
			return nil
		case m := <-messages:
			text = m.bytes()
		case <-silence.C:
		}
		if stillIdentified(r) != nil {
			return nil
		}
		silence.Reset(silenceLimit)
		// This replaces the server's limit for a whole response.
		_ = control.SetWriteDeadline(time.Now().Add(readerTimeout))
		if _, err := w.Write(text); err != nil || control.Flush() != nil {
			return nil // the client is gone, or too slow
		}
		_ = control.SetWriteDeadline(time.Time{}) // with HTTP/2, an idle stream would end at the deadline
	}
}

// A message is one message of a stream, in the format of server-sent events.
type message struct {
	id, kind string
	data     []byte // has no line breaks
}

func newMessage(kind string, v any) message {
	data, err := json.Marshal(v)
	if err != nil {
		return newMessage("problem", api.NewProblem(api.Internal, err.Error()))
	}
	return message{kind: kind, data: data}
}

func (m message) bytes() []byte {
	var b bytes.Buffer
	if m.id != "" {
		fmt.Fprintf(&b, "id: %s\n", m.id)
	}
	fmt.Fprintf(&b, "event: %s\ndata: %s\n\n", m.kind, m.data)
	return b.Bytes()
}

// A source produces the messages of one kind.
type source struct {
	interval time.Duration
	next     func(context.Context) []message // those that are new since the last call
}

// run sends the messages of s to to until ctx ends.
func (s source) run(ctx context.Context, to chan<- message) {
	look := time.NewTicker(s.interval)
	defer look.Stop()
	for {
		limited, cancel := context.WithTimeout(ctx, api.DefaultTimeout)
		list := s.next(limited)
		cancel()
		for _, m := range list {
			select {
			case to <- m:
			case <-ctx.Done():
				return
			}
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
}

// sources returns the sources that a request asks for.
func (s *streams) sources(r *http.Request) (list []source, err error) {
	events, err := readEventQuery(r)
	if last := r.Header.Get("Last-Event-ID"); err == nil && last != "" { // a reconnecting browser
		events.Since, err = api.ParsePosition(last)
	}
	if err != nil {
		return nil, err
	}
	services, err := readServicesQuery(r)
	if err != nil {
		return nil, err
	}
	all := map[string]source{
		"event":    {time.Second, s.eventSource(events)},
		"status":   {time.Second, s.statusSource()},
		"services": {2 * time.Second, s.servicesSource(services)},
	}
	only := cmp.Or(r.URL.Query().Get("only"), "event,status,services")
	for kind := range strings.SplitSeq(only, ",") {
		one, ok := all[kind]
		if !ok {
			return nil, api.NewProblem(api.Malformed, fmt.Sprintf("only %q: want one or more of event,status,services", kind))
		}
		list = append(list, one)
		delete(all, kind) // a source has one reader
	}
	return list, nil
}
