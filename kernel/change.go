package kernel

import (
	"context"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Apply executes changes to services and destinations in order, with up to 200 changes in
// one system call. The changes are independent: if one fails, Apply still tries the others.
// It returns nil if all succeed. Otherwise it returns one entry for each change, which is
// nil if the change succeeded.
//
// The error for adding an existing object matches os.ErrExist, and for setting or deleting
// a missing object os.ErrNotExist. SetSync, SetTimeouts and SetVIPs fail with
// errors.ErrUnsupported: use StartDaemon and Client.SetTimeouts instead. IPVS has no
// virtual addresses.
//
// If ctx ends, or the kernel does not reply, the outcome of at most 200 changes is unknown.
// Their errors match ErrUnanswered. Changes with any other error were not executed.
func (c *Client) Apply(ctx context.Context, changes []ipvs.Change) []error {
	var errs []error
	fail := func(i int, err error) {
		if errs == nil {
			errs = make([]error, len(changes))
		}
		errs[i] = err
	}
	var b batch
	flush := func() {
		if b.len() == 0 {
			return
		}
		c.link.submit(ctx, &b)
		for i, err := range b.errs {
			if err != nil {
				r, _ := RequestOf(changes[b.changes[i]])
				fail(b.changes[i], opError(r, err))
			}
		}
		b.reset()
	}
	for i, change := range changes {
		r, err := RequestOf(change)
		if err == nil {
			err = r.Check()
		}
		if err != nil {
			fail(i, err)
			continue
		}
		b.add(i, r)
		if b.full() {
			flush()
		}
	}
	flush()
	return errs
}

// AddService adds s without its destinations. The error matches os.ErrExist if a service
// with the same key exists, and ErrNoScheduler if the kernel lacks the scheduler or the
// persistence engine. An empty scheduler is ipvs.ErrInvalid; s.Normalize fills in the default.
func (c *Client) AddService(ctx context.Context, s ipvs.Service) error {
	return c.do(ctx, Request{Op: OpAddService, Key: s.Key, Service: &s})
}

// SetService replaces all settings of the service with the key of s. Its destinations and
// connections stay. The error matches ErrNoService or ErrNoScheduler. When the scheduler
// changes, the kernel refuses new connections for a few milliseconds.
func (c *Client) SetService(ctx context.Context, s ipvs.Service) error {
	return c.do(ctx, Request{Op: OpSetService, Key: s.Key, Service: &s})
}

// DeleteService deletes a service with its destinations. The error matches ErrNoService.
// Connections stay. However, deleting the last service of an address family removes IPVS
// from the packet path, and the host's own TCP stack then resets live connections.
func (c *Client) DeleteService(ctx context.Context, key ipvs.ServiceKey) error {
	return c.do(ctx, Request{Op: OpDeleteService, Key: key})
}

// AddDestination adds d to a service. The error matches os.ErrExist or ErrNoService. A
// destination that was deleted recently gets its connections back.
func (c *Client) AddDestination(ctx context.Context, key ipvs.ServiceKey, d ipvs.Destination) error {
	return c.do(ctx, Request{Op: OpAddDestination, Key: key, Destination: &d})
}

// SetDestination replaces all settings of the destination at d.Addr. The error matches
// os.ErrNotExist, and also ErrNoService if the service is missing.
func (c *Client) SetDestination(ctx context.Context, key ipvs.ServiceKey, d ipvs.Destination) error {
	return c.do(ctx, Request{Op: OpSetDestination, Key: key, Destination: &d})
}

// DeleteDestination deletes the destination at addr. The kernel then drops the packets of
// its connections. The error matches os.ErrNotExist, and also ErrNoService if the service is
// missing.
func (c *Client) DeleteDestination(ctx context.Context, key ipvs.ServiceKey, addr netip.AddrPort) error {
	return c.do(ctx, Request{Op: OpDeleteDestination, Key: key, Address: addr})
}

// Zero resets the counters of a service and its destinations, or of all services if key is
// nil. The error matches ErrNoService.
func (c *Client) Zero(ctx context.Context, key *ipvs.ServiceKey) error {
	r := Request{Op: OpZero}
	if key != nil {
		r.Key = *key
		if err := (Request{Op: OpService, Key: r.Key}).Check(); err != nil { // the zero key would mean all
			return err
		}
	}
	return c.do(ctx, r)
}

// Flush deletes all services, which resets live connections, see DeleteService. Sync daemons
// and timeouts stay.
func (c *Client) Flush(ctx context.Context) error {
	return c.do(ctx, Request{Op: OpFlush})
}
