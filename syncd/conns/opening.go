package conns

import "context"

// Opening returns a Reader of the TCP connections whose handshake is not complete. No sync daemon sends them.
func Opening(r Reader) Reader { return opening{r} }

type opening struct{ all Reader }

// Each implements Reader.
func (o opening) Each(ctx context.Context, each func(*Connection) error) error {
	return o.all.Each(ctx, func(c *Connection) error {
		if !c.opening() {
			return nil
		}
		return each(c)
	})
}
