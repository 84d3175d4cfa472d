package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// DefaultTimeout is how long a Client waits for a reply by default.
const DefaultTimeout = 5 * time.Second

// Client configures the IPVS of one network namespace. It is safe for concurrent use.
// Edits are executed one after the other.
//
// Errors have the type *OpError. The description of each method lists the errors that they
// match. If a change gets no reply before its context or the timeout ends, the error
// matches ErrUnanswered.
type Client struct {
	link    *link
	reading *link // a second socket for Table, so that other calls do not wait for a long list
	release func() error
}

// newClient returns a client that calls open for each socket at its first use. release frees
// the resources that open uses.
func newClient(open func(wait time.Duration) (socket, uint16, error), release func() error, timeout time.Duration) *Client {
	return &Client{link: newLink(open, timeout), reading: newLink(open, timeout), release: sync.OnceValue(release)}
}

// Option configures a Client.
type Option func(*options)

type options struct {
	timeout time.Duration
	later   bool
}

// Later delays the first contact with the kernel until the first use of the Client, for
// hosts that may load the ip_vs module later. Dial then fails only if it cannot find the
// namespace.
func Later() Option {
	return func(o *options) { o.later = true }
}

// WithTimeout sets how long to wait for each reply, instead of DefaultTimeout. A call also
// ends when its context ends. The time that the kernel itself needs before it replies cannot
// be interrupted, and does not count.
func WithTimeout(d time.Duration) Option {
	return func(o *options) { o.timeout = d }
}

// Dial opens a socket to the IPVS of the calling thread's network namespace. To use another
// namespace, lock the goroutine to its thread and enter the namespace before the call. The
// Client stays in that namespace.
//
// The error matches ErrNoModule if the kernel has no IPVS. Dial does not check privileges:
// without them, the methods of the Client fail.
func Dial(opts ...Option) (*Client, error) {
	o := options{timeout: DefaultTimeout}
	for _, opt := range opts {
		opt(&o)
	}
	home, err := here()
	if err != nil {
		return nil, &OpError{Op: OpDial, Err: err}
	}
	c := newClient(home.open, home.close, o.timeout)
	if o.later {
		return c, nil
	}
	if err := c.link.connect(); err != nil {
		_ = c.Close() // the first error is returned
		return nil, opError(Request{Op: OpDial}, err)
	}
	return c, nil
}

// Close waits for the calls in progress and closes the sockets. Later calls return errors
// that match os.ErrClosed.
func (c *Client) Close() error {
	c.link.close()
	c.reading.close()
	return c.release()
}

// do executes r, whose reply is an acknowledgement.
func (c *Client) do(ctx context.Context, r Request) error {
	return c.doWithin(ctx, r, c.link.timeout)
}

func (c *Client) doWithin(ctx context.Context, r Request, wait time.Duration) error {
	if err := r.Check(); err != nil {
		return err
	}
	if err := c.link.ask(ctx, r, wait, func([]byte) error { return nil }); err != nil {
		return opError(r, err)
	}
	return nil
}

// maxReads is how many times a list is read if replies are lost, or if the kernel reports that
// the list changed during the read.
const maxReads = 3

// list executes r and calls each with each message of the reply. each must not keep the
// message. list calls reset before it reads the reply, and before each retry.
func list(ctx context.Context, l *link, r Request, reset func(), each func(payload []byte) error) (err error) {
	if err := r.Check(); err != nil {
		return err
	}
	for range maxReads {
		reset()
		err = l.ask(ctx, r, l.timeout, each)
		if !errors.Is(err, errInterrupted) && !errors.Is(err, syscall.ENOBUFS) {
			break
		}
	}
	if err != nil {
		return opError(r, err)
	}
	return nil
}

// read executes r and returns the decoded messages of the reply.
func read[T any](ctx context.Context, l *link, r Request, decode func([]byte) (T, error)) ([]T, error) {
	values := []T{}
	err := list(ctx, l, r, func() { values = values[:0] }, func(payload []byte) error {
		v, err := decode(payload)
		if err != nil {
			return malformed(r, err)
		}
		values = append(values, v)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return values, nil
}

// readOne executes a request whose reply is one message.
func readOne[T any](ctx context.Context, l *link, r Request, decode func([]byte) (T, error)) (T, error) {
	answer, err := read(ctx, l, r, decode)
	if err == nil && len(answer) != 1 {
		err = malformed(r, fmt.Errorf("%d messages instead of one", len(answer)))
	}
	if err != nil {
		var none T
		return none, err
	}
	return answer[0], nil
}

// opError wraps err in the OpError of r.
func opError(r Request, err error) error {
	var whole *OpError
	var answer refused
	switch {
	case errors.As(err, &whole): // from the link: r was not sent
		return &OpError{Op: r.Op, Object: r.Object(), Hint: whole.Hint, Remedy: whole.Remedy, Err: whole.Err, Kind: whole.Kind}
	case errors.As(err, &answer):
		return r.Refused(syscall.Errno(answer))
	case errors.Is(err, syscall.ENOBUFS):
		return r.Refused(syscall.ENOBUFS)
	}
	return &OpError{Op: r.Op, Object: r.Object(), Err: err}
}

// Services returns all virtual services in no particular order, without duplicates. The list
// is not a snapshot: if any program changes the table during the read, services that exist
// throughout may be missing.
func (c *Client) Services(ctx context.Context) ([]ipvs.ServiceEntry, error) {
	entries, err := read(ctx, c.link, Request{Op: OpServices}, decodeService)
	if err != nil {
		return nil, err
	}
	return unique(entries, func(e ipvs.ServiceEntry) ipvs.ServiceKey { return e.Key }), nil
}

// unique removes values with duplicate keys, keeping the first.
func unique[T any, K comparable](values []T, key func(T) K) []T {
	seen := make(map[K]bool, len(values))
	return slices.DeleteFunc(values, func(v T) bool {
		k := key(v)
		twice := seen[k]
		seen[k] = true
		return twice
	})
}

// Service returns the virtual service with the given key, without its destinations. The
// error matches ErrNoService if it does not exist.
func (c *Client) Service(ctx context.Context, key ipvs.ServiceKey) (ipvs.ServiceEntry, error) {
	return readOne(ctx, c.link, Request{Op: OpService, Key: key}, decodeService)
}

func malformed(r Request, err error) error {
	return &OpError{Op: r.Op, Object: r.Object(), Hint: "the kernel's answer is not understood", Err: err}
}

// Destinations returns the destinations of a virtual service, the last added first, without
// duplicates. The error matches ErrNoService if the service does not exist. The list is not
// a snapshot, see Services.
func (c *Client) Destinations(ctx context.Context, key ipvs.ServiceKey) ([]ipvs.DestinationEntry, error) {
	r := Request{Op: OpDestinations, Key: key}
	entries, err := read(ctx, c.link, r, func(payload []byte) (ipvs.DestinationEntry, error) {
		return decodeDestination(key.Family, payload)
	})
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 { // the kernel also returns an empty list for a missing service
		if _, err := c.Service(ctx, key); err != nil {
			return nil, err
		}
	}
	return unique(entries, func(e ipvs.DestinationEntry) netip.AddrPort { return e.Addr }), nil
}
