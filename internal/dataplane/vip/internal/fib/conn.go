package fib

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

const (
	changeTimeout = 2 * time.Second
	listTimeout   = time.Minute // a million routes take seconds
)

// Conn is a connection to the kernel, for one goroutine at a time.
type Conn struct{ host.Conn }

// New returns a Conn that connects on first use.
func New() *Conn { return &Conn{host.Conn{Strict: true}} }

// Own returns the entries that any process has added with Add.
func (c *Conn) Own() ([]Entry, error) {
	var own []Entry
	err := c.list(context.Background(), Protocol, func(e Entry, ours bool) {
		if ours {
			own = append(own, e)
		}
	})
	return own, err
}

// Foreign calls visit for the entries of other programs.
func (c *Conn) Foreign(ctx context.Context, visit func(Entry)) error {
	return c.list(ctx, 0, func(e Entry, ours bool) {
		if !ours {
			visit(e)
		}
	})
}

// list visits all rules, and at least the routes of a protocol; 0 = all.
func (c *Conn) list(ctx context.Context, protocol byte, visit func(Entry, bool)) error {
	for _, kind := range []netlink.HeaderType{unix.RTM_GETRULE, unix.RTM_GETROUTE} {
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			head := make([]byte, unix.SizeofRtMsg)
			head[atFamily] = family
			if kind == unix.RTM_GETROUTE {
				head[atProtocol] = protocol
			}
			err := c.dump(ctx, kind, head, visit)
			// A kernel may lack IPv6 or policy routing.
			if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) && !errors.Is(err, unix.EOPNOTSUPP) {
				return fmt.Errorf("list the routes and rules: %w", err)
			}
		}
	}
	return nil
}

func (c *Conn) dump(ctx context.Context, kind netlink.HeaderType, head []byte, visit func(Entry, bool)) error {
	return c.Do(listTimeout, func(conn *netlink.Conn) error {
		if _, err := conn.Send(netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | netlink.Dump}, Data: head}); err != nil {
			return err
		}
		for m, err := range conn.ReceiveIter() {
			if err == nil && len(m.Data) >= len(head) && m.Data[atFamily] == head[atFamily] {
				err = decode(m, visit)
			}
			if err := errors.Join(err, ctx.Err()); err != nil {
				return err
			}
		}
		return nil
	})
}

// Add adds e, and replaces nothing. The error matches os.ErrExist if a route has the same slot.
func (c *Conn) Add(e Entry) error {
	if e.Rule { // with Excl, the kernel would take a narrower rule for a duplicate
		return c.change(unix.RTM_NEWRULE, netlink.Create, e)
	}
	return c.change(unix.RTM_NEWROUTE, netlink.Create|netlink.Excl, e)
}

// Remove removes an entry of Own, if it is still there. Instead of a rule, the kernel may remove an
// earlier one of Own that differs only by further selectors.
func (c *Conn) Remove(e Entry) error {
	kind := netlink.HeaderType(unix.RTM_DELROUTE)
	if e.Rule {
		kind = unix.RTM_DELRULE
	}
	err := c.change(kind, 0, e)
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}

func (c *Conn) change(kind netlink.HeaderType, flags netlink.HeaderFlags, e Entry) error {
	err := c.Do(changeTimeout, func(conn *netlink.Conn) error {
		_, err := conn.Execute(e.request(kind, flags|netlink.Acknowledge))
		return err
	})
	if refusal, ok := errors.AsType[*netlink.OpError](err); ok && refusal.Message != "" {
		return fmt.Errorf("%w (%s)", refusal.Err, refusal.Message)
	}
	return err
}
