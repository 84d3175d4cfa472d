package connsync

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

const (
	backupTimeout = 5 * time.Second
	renewalRetry  = 2 * time.Second
)

// sharesTemplates reports whether the directors' kernels exchange persistence templates for a table.
func sharesTemplates(t ipvs.Table) bool { return t.UsesPersistence() && synchronises(t) }

func (s *Sync) newRenewer(open func(ipvs.Daemon) (conns.Daemon, error)) *conns.Renewer {
	return &conns.Renewer{
		Table: markReader{s}, Services: s.replica.Merged, Sites: s.sites, Open: open,
		Backup: func(ctx context.Context) (ipvs.Daemon, error) {
			ctx, cancel := context.WithTimeout(ctx, backupTimeout)
			defer cancel()
			return s.loop.Backup(ctx)
		},
	}
}

// sites implements conns.Renewer.Sites.
func (s *Sync) sites() func(*conns.Connection) conns.Site {
	state, here := s.replica.State(), s.leases()
	table := state.Effective().Merged()
	homes := s.markHomes()
	grouped := len(table.Groups()) > 0
	return func(c *conns.Connection) conns.Site {
		switch a, addressed := homes.addressOf(table, c); {
		case grouped && (!addressed || table.AnycastOf(a) != nil):
			return conns.Anywhere
		case here.Has(state.Slots().Home(a)):
			return conns.Here
		}
		return conns.Elsewhere
	}
}

// A situation is what makes a look at the templates urgent when it changes: after a takeover, no record restarts their timers.
type situation struct {
	needed   bool
	receives bool
	owns     slot.Set
}

func (s *Sync) situation() situation {
	if s.renewer == nil || !sharesTemplates(s.replica.Merged()) || len(s.loop.Status().Daemons) == 0 {
		return situation{}
	}
	return situation{needed: true, receives: s.backup() != (ipvs.Daemon{}), owns: s.leases()}
}

// renewTemplates is the loop of the Renewer. Poll and Follow wake it.
func (s *Sync) renewTemplates(ctx context.Context) error {
	var failed bool
	for {
		changed, now := s.renewing.Changed(), *s.renewing.Get()
		var next <-chan time.Time
		var problem *fault.Fault
		if now.needed {
			pause, settled, err := s.renewer.Renew(ctx)
			if err != nil && failed { // one failure is normal while the daemons change
				problem = unrenewed(err)
			}
			if err != nil && !failed {
				pause = min(pause, renewalRetry)
			}
			failed = err != nil
			if now.receives || !settled {
				next = time.After(pause)
			}
		}
		if next == nil {
			s.renewer.Forget()
		}
		s.unrenewed.Store(problem)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-next:
		}
	}
}

// noteSituation wakes the loop of the Renewer if it must look at once.
func (s *Sync) noteSituation() {
	if now := s.situation(); now != *s.renewing.Get() {
		s.renewing.Set(now)
	}
}

func unrenewed(err error) *fault.Fault {
	f := &fault.Fault{
		Code:    fault.Unrenewed,
		Message: "after a move, persistence may end while a client is still connected: " + strings.ReplaceAll(err.Error(), "\n", "; "),
	}
	if errors.Is(err, syncd.ErrBackupOnly) {
		f.Remedy = "remove the setting from /etc/sysctl.d, and then run: sysctl -w net.ipv4.vs.backup_only=0"
	}
	return f
}
