package conns

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Opening returns a Reader of the TCP connections whose handshake is not complete. No sync daemon sends them.
func Opening(r Reader) Reader { return only{r, (*Connection).opening} }

// WithoutNudges returns a Reader that leaves out the entries of ipvs.NudgeAddress, which belong to no client.
func WithoutNudges(r Reader) Reader {
	return only{r, func(c *Connection) bool { return c.Virtual != ipvs.NudgeAddress }}
}

// only is a Reader of some of another's entries.
type only struct {
	all   Reader
	wants func(*Connection) bool
}

// Each implements Reader.
func (o only) Each(ctx context.Context, each func(*Connection) error) error {
	return o.all.Each(ctx, func(c *Connection) error {
		if !o.wants(c) {
			return nil
		}
		return each(c)
	})
}
