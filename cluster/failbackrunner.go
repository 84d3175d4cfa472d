package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// planFailback returns the failback that is pending for this leader, whose fitness is own.
func (l *leadership) planFailback(own Fitness) Failback {
	term, _ := l.raft.leading()
	return l.failbacks.next(time.Now(), term, own.Preference, l.claimants())
}

// failBackIfDue publishes next, and carries it out when its time has come.
func (l *leadership) failBackIfDue(ctx context.Context, next Failback) {
	l.pending.Store(&next)
	now := time.Now()
	if next.Due.IsZero() || now.Before(next.Due) {
		return
	}
	if _, err := l.gate.choose(slot.Default, []string{next.ID}); err != nil {
		l.pending.Store(new(next.postponed(err)))
		return
	}
	l.failbacks.attempt(now, next.ID)
	if err := l.failBack(ctx, next); err != nil {
		l.log.Warn("the failback failed; the next attempt waits longer", "node", next.Name, "error", err)
	}
	l.pending.Store(nil)
}

// claimants returns the other directors that answer and have Config.Failback.
func (l *leadership) claimants() (list []claimant) {
	answers, own := l.book.lastAnswers(), sync.OnceValue(l.claim)
	for _, s := range l.raft.servers() {
		h, ok := answers[string(s.ID)]
		if !ok || h.Failback == 0 {
			continue
		}
		c := h.claimant(own())
		if s.Suffrage == raft.Voter { // its reports are more frequent than hellos
			report, fresh := l.report(h.ID)
			c.ready = c.ready && fresh && report.Class == 0
		}
		list = append(list, c)
	}
	return list
}

// failBack carries out f. It asks the director once more, because its last hello may be a second old.
func (l *leadership) failBack(ctx context.Context, f Failback) error {
	ctx, cancel := context.WithTimeout(ctx, l.taskTimeout())
	defer cancel()
	s, e, err := l.raft.find(f.ID)
	if err != nil {
		return err
	}
	h, err := l.ask(ctx, e)
	if err != nil {
		return err
	}
	if c := h.claimant(l.claim()); c.after == 0 || !c.ready || c.preference <= l.fitness().Preference {
		return fmt.Errorf("%w: %s is no longer ready, or no longer preferred", ErrRefused, e.Name)
	}
	reason := f.reason()
	l.log.Info("moving the active role to the preferred director", "node", e.Name, "reason", reason)
	if s.Suffrage != raft.Voter {
		if err := l.giveVote(ctx, e, reason); err != nil {
			return err
		}
	}
	return l.transferTo(e, reason)
}
