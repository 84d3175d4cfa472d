package conns

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Closed reports whether both ends have closed the connection, or one has reset it.
func (c *Connection) Closed() bool { return c.phase() == closed }

// End makes connections of this host's kernel expire after a second without a packet, through its backup daemon d.
// A SYN replaces such a connection at once.
func (f *Follower) End(ctx context.Context, d ipvs.Daemon, list []Connection) error {
	reset := uint16(slices.IndexFunc(tcpStates, func(s state) bool { return s.name == "CLOSE" }))
	var records []byte
	for _, c := range list {
		if c.Left, c.Flags = 1, c.Flags|Inactive; c.Protocol == unix.IPPROTO_TCP {
			c.State = reset
		}
		records = appendRecord(records, &c)
	}
	return f.TakeOnly(ctx, d, records, func(*Connection) bool { return true })
}
