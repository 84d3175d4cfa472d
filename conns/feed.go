package conns

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A feed gives records to the backup daemon of this host, no faster than the daemon reads them. It
// opens the connection to the daemon for the first message, because most rounds send none.
type feed struct {
	*messages
	daemon Daemon // nil before the first message
}

// newFeed returns a feed for the daemon d, which sends nothing after ctx has ended.
func (f *Follower) newFeed(ctx context.Context, d ipvs.Daemon) *feed {
	to := &feed{}
	to.messages = newMessages(d, func(message []byte) error {
		if to.daemon == nil {
			opened, err := f.Open(d)
			if err != nil {
				return err
			}
			to.daemon = opened
		}
		if err := to.daemon.Ready(ctx, len(message)); err != nil {
			return err
		}
		f.mu.Lock() // Set ends ctx with this lock held, so no message follows Set
		defer f.mu.Unlock()
		if err := ctx.Err(); err != nil {
			return err
		}
		return to.daemon.Send(message)
	})
	return to
}

// finish returns when the daemon has read all records that were added.
func (f *feed) finish(ctx context.Context) error {
	if err := f.flush(); err != nil || f.daemon == nil {
		return err
	}
	return f.daemon.Ready(ctx, 0)
}

func (f *feed) close() error {
	if f.daemon == nil {
		return nil
	}
	return f.daemon.Close()
}
