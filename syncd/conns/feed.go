package conns

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A feed gives records to the backup daemon of this host, no faster than the daemon reads them. It
// opens the connection to the daemon for the first message, because most rounds send none.
type feed struct {
	*messages
	services services
	renewer  *Renewer // nil = none
	daemon   Daemon   // nil before the first message
}

// newFeed returns a feed for the daemon d, which sends nothing after ctx has ended.
func (f *Follower) newFeed(ctx context.Context, d ipvs.Daemon) *feed {
	to := &feed{renewer: f.Renewer}
	if f.Services != nil {
		written, effective := f.Services()
		if last := f.services.Load(); last != nil {
			to.services = *last
		}
		to.services = services{to.services.written.of(written), to.services.effective.of(effective)}
		f.services.Store(new(to.services))
	}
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

// add adds records to one message.
func (f *feed) add(records ...record) error {
	if r := records[0]; r.template() {
		f.renewer.noteCopy(f.services.written, r, seconds(boottime.Now()))
	}
	return f.messages.add(records...)
}

// offer adds a record of another kernel, unless it is fatal or abandoned.
func (f *feed) offer(r record) error {
	if f.services.fatal(r) || f.services.abandoned(r) {
		return nil
	}
	return f.add(r)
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
