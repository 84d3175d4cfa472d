package conns

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// StateName returns the name that the kernel's list has for the state of a connection, such as ESTABLISHED, or "".
func (c *Connection) StateName() string {
	if states := statesOf(ipvs.Protocol(c.Protocol)); c.Flags&Template == 0 && int(c.State) < len(states) {
		return states[c.State].name
	}
	return ""
}

// End makes connections of this host's kernel expire after a second without a packet, through its backup daemon d.
// A SYN replaces such a connection at once.
func (f *Follower) End(ctx context.Context, d ipvs.Daemon, list []Connection) error {
	closed := uint16(slices.IndexFunc(tcpStates, func(s state) bool { return s.name == "CLOSE" }))
	var records []byte
	for _, c := range list {
		if c.Left, c.Flags = 1, c.Flags|Inactive; c.Protocol == unix.IPPROTO_TCP {
			c.State = closed
		}
		records = appendRecord(records, &c)
	}
	return f.TakeOnly(ctx, d, records, func(*Connection) bool { return true })
}
