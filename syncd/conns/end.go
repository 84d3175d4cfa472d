package conns

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Closed reports whether both ends have closed the connection, or one has reset it.
func (c *Connection) Closed() bool { return c.phase() == closed }

// End makes connections of this host's kernel expire after a second without a packet, through its backup daemon d.
// A SYN replaces such a connection at once.
func (f *Follower) End(ctx context.Context, d ipvs.Daemon, list []Connection) error {
	var records []byte
	for _, c := range list {
		records = appendEnded(records, c)
	}
	return f.TakeOnly(ctx, d, records, func(*Connection) bool { return true })
}

// Redirect is like End, but first replaces each entry by one with the Server and the Mark in list. A client that never
// pauses keeps its entry alive, and then reaches that server, which the kernel must have.
func (f *Follower) Redirect(ctx context.Context, d ipvs.Daemon, list []Connection) (err error) {
	to := f.newFeed(ctx, d)
	defer func() { err = errors.Join(err, to.close()) }()

	for _, c := range list {
		c.Flags &^= methods // the kernel takes the method from the destination
		r := record(appendEnded(nil, c))
		if len(r) == 0 {
			continue
		}
		if err := to.add(r.replacement()...); err != nil {
			return err
		}
	}
	return to.finish(ctx)
}

// appendEnded appends the record of c with one second left.
func appendEnded(b []byte, c Connection) []byte {
	c.Left = 1
	c.Flags |= Inactive
	if c.Protocol == unix.IPPROTO_TCP {
		c.State = uint16(slices.IndexFunc(tcpStates, func(s state) bool { return s.name == "CLOSE" }))
	}
	return appendRecord(b, &c)
}
