package fsm

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// MaxExpire is the largest number of countdowns in an Expire. That many always fit into one log entry.
const MaxExpire = 1000

// Expire is a Request with which the leader ends deadlines of drains and delays of deleted servers. Each names its
// beginning, so a late request cannot end a newer drain of the same server.
type Expire []ipvs.Countdown

func (r Expire) check(Command) error {
	if len(r) == 0 || len(r) > MaxExpire {
		return fmt.Errorf("%d ended deadlines: want 1 to %d", len(r), MaxExpire)
	}
	return nil
}

func (r Expire) level() int { return feature.Deadlines }

func (r Expire) apply(s State, _ Command, _ *Result) (State, error) {
	s.effective = s.effective.WithEnded(r...)
	return s, nil
}

func hasDead(v ipvs.ServiceVerdict) bool {
	return slices.ContainsFunc(v.Shares, func(s ipvs.Share) bool { return s.Dead })
}

// restoredDrains returns the drains of a backup that is restored at that time. A deadline that was running begins
// again, because the server may have new connections. As with any repeated drain, a current deadline is not postponed.
func restoredDrains(current, saved ipvs.Drains, at time.Time) (ipvs.Drains, error) {
	list := slices.Clone(saved.List())
	for i, d := range list {
		if d.Deadline.Set && !d.Ended {
			former, _ := current.Find(d.Target())
			d.Since = at
			list[i] = d.Replacing(former)
		}
	}
	return ipvs.DrainsUpTo(len(list), list...)
}

// deletedSection writes a line for each deleted server. It must precede the verdicts, which may concern these servers.
var deletedSection = section{
	head: func(s State, head *snapshotHead) { head.Deleted = len(s.effective.Drains().Deleted()) },
	write: func(s State, enc *json.Encoder) error {
		return writeLines(enc, slices.Values(s.effective.Drains().Deleted()))
	},
	read: func(s *State, head snapshotHead, lines *lineReader) (err error) {
		if head.Deleted < 0 || head.Deleted > ipvs.MaxDeletedServers {
			return fmt.Errorf("line 1: %d deleted servers, the limit is %d", head.Deleted, ipvs.MaxDeletedServers)
		}
		list := make([]ipvs.DeletedServer, head.Deleted)
		for i := range list {
			if err := lines.next(&list[i]); err != nil {
				return err
			}
		}
		s.effective, err = s.effective.WithDeleted(list...)
		return err
	},
}
