package apiclient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	clientMargin = 2 * time.Second        // added to the agent's timeout, for the response to arrive
	attempts     = 3                      // when the connection breaks
	retryPause   = 100 * time.Millisecond // between attempts
	maxAnswer    = 128 << 20              // response size, in bytes
)

// Client calls the API of one agent. It is safe for concurrent use.
type Client struct {
	address string // for error messages
	token   string // in the form of access.Credential; may be empty
	invalid error  // the result of all calls, if the address is invalid
	http    http.Client
}

// newClient returns a client for the agent at the other end of the connections that dial makes. An error from dial
// means that the agent has not received the request. If keep is set, the client uses a connection for several
// calls, until Close.
func newClient(address string, keep bool, dial func(context.Context) (net.Conn, error)) *Client {
	return &Client{address: address, http: http.Client{Transport: &http.Transport{
		DisableKeepAlives: !keep,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := dial(ctx)
			if err != nil {
				return nil, &notReached{err}
			}
			return conn, nil
		},
	}}}
}

// Close closes idle connections. The client stays usable.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// notReached is a failure to connect. The agent has not received the request.
type notReached struct{ err error }

func (e *notReached) Error() string { return e.err.Error() }
func (e *notReached) Unwrap() error { return e.err }

// do sends a request and decodes the response into out, which may be nil. When the connection breaks, it retries
// both reads and writes, whose id makes that harmless. It returns a Problem of kind Unknown when the agent may have
// received a change but has not answered.
func (c *Client) do(ctx context.Context, method, path string, header http.Header, in, out any) (http.Header, error) {
	if c.invalid != nil {
		return nil, c.invalid
	}
	body, raw := in.(binary)
	if raw {
		header = maps.Collect(maps.All(header))
		header.Set("Content-Type", api.BinaryType)
	} else if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return nil, fmt.Errorf("encode the request: %w", err)
		}
	}
	timeout := api.DefaultTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(time.Until(deadline), api.MaxTimeout)
	}
	if timeout <= 0 {
		return nil, api.NewProblem(api.Timeout, "timed out before the request was sent")
	}
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	target := path + separator + "timeout=" + timeout.String() + originQuery(ctx, method, path)
	// The agent may use the whole timeout, and its response needs a little more time.
	wait, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout+clientMargin)
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.Canceled) {
			cancel()
		}
	})()

	repeatable := method == http.MethodGet || in != nil // only writes have a body, and an id
	sent := false
	for try := 1; ; try++ {
		answer, err := c.once(wait, method, target, header, body, out)
		api.NoteAlone(ctx, answer.Get(api.HeaderAlone))
		if answer.Get(api.HeaderOutdated) != "" {
			api.NoteOutdated(ctx)
		}
		var p *api.Problem
		if err == nil || errors.As(err, &p) {
			return answer, afterSilence(p, sent && method != http.MethodGet, err)
		}
		var unreached *notReached
		sent = sent || !errors.As(err, &unreached)
		if !sent || !repeatable || try == attempts || !notify.Sleep(wait, retryPause) {
			return nil, c.noAnswer(err, sent && method != http.MethodGet)
		}
	}
}

// afterSilence returns the error of a request when an earlier attempt got no response. The agent
// may have carried out the earlier attempt, even if the last one changed nothing.
func afterSilence(p *api.Problem, silence bool, err error) error {
	if !silence || p == nil {
		return err
	}
	switch p.Kind {
	case api.NoLeader, api.Timeout, api.Internal:
		return api.NewProblem(api.Unknown, "no response to an earlier attempt; the retry failed: "+p.Detail)
	}
	return err
}

// once makes one attempt. It returns a Problem when the agent answers with one.
func (c *Client) once(ctx context.Context, method, target string, header http.Header, body []byte, out any) (http.Header, error) {
	r, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	maps.Copy(r.Header, header)
	response, err := c.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxAnswer+1))
	switch {
	case err != nil:
		return nil, err
	case len(answer) > maxAnswer:
		return nil, api.NewProblem(api.TooLarge, fmt.Sprintf("the response is larger than %d MiB", maxAnswer>>20))
	case response.StatusCode >= 300:
		return nil, readProblem(response.StatusCode, answer)
	case out == nil:
		return response.Header, nil
	}
	if raw, ok := out.(*binary); ok {
		*raw = answer
	} else if err := json.Unmarshal(answer, out); err != nil {
		return nil, api.NewProblem(api.Internal, fmt.Sprintf("decode the agent's response: %v", err))
	}
	return response.Header, nil
}

// RoundTrip implements http.RoundTripper. It sends r to the agent once, unchanged, regardless of the host in its
// URL. Use it for requests that the other methods do not cover.
func (c *Client) RoundTrip(r *http.Request) (*http.Response, error) {
	if c.invalid != nil {
		return nil, c.invalid
	}
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host, r.Host = "http", "agent", ""
	if c.token != "" {
		r.Header.Set("Authorization", "Bearer "+c.token)
	}
	return c.http.Transport.RoundTrip(r)
}

// NoAgentError means that no agent accepts connections at a socket of this host.
type NoAgentError struct {
	Socket string // its path
	Err    error
}

func (e *NoAgentError) Error() string {
	cause := e.Err
	for errors.Unwrap(cause) != nil { // the outer errors repeat the path
		cause = errors.Unwrap(cause)
	}
	return fmt.Sprintf("cannot connect to the agent at unix://%s: %v; is it running?", e.Socket, cause)
}

func (e *NoAgentError) Unwrap() error { return e.Err }

// noAnswer returns the error for a request that got no response.
func (c *Client) noAnswer(err error, unknown bool) error {
	var outer *url.Error
	if errors.As(err, &outer) {
		err = outer.Err
	}
	var unreached *notReached
	switch {
	case unknown:
		return api.NewProblem(api.Unknown, fmt.Sprintf("no response from the agent at %s, which may have received the request: %v", c.address, err))
	case errors.As(err, &unreached) && errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("cannot connect to the agent at %s: %w; run as root or as a member of group %s", c.address, err, api.Group)
	case errors.As(err, &unreached) && strings.HasPrefix(c.address, "unix:"):
		return &NoAgentError{Socket: strings.TrimPrefix(c.address, "unix://"), Err: err}
	case errors.As(err, &unreached):
		return fmt.Errorf("cannot reach an agent: %w", err)
	case errors.Is(err, context.DeadlineExceeded):
		return api.NewProblem(api.Timeout, fmt.Sprintf("no response from the agent at %s in time", c.address))
	}
	return fmt.Errorf("no response from the agent at %s: %w", c.address, err)
}
