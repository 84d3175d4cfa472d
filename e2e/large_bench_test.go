package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

const (
	largeServices = 10_000
	largeEach     = 10
	settling      = 10 * time.Second // time for garbage collection after a load, which has no event to wait for
)

// measureLargeTable measures memory and start-up with a table of 100,000 destinations, the duration
// of operations on the whole table, and their effect on other writes.
func measureLargeTable(b *testing.B, f *figureTable) {
	c := newAgents(b, "reconcile: {interval: 1h}\n") // only if selected
	none, ten, hundred := "0 destinations", "10000 destinations", "100000 destinations"
	f.add(b, "an agent starts, until it is whole", none, "%s", milliseconds(c.restart(c.others(c.awaitLeader())[0])))
	time.Sleep(settling)
	f.add(b, "memory of each agent", none, "%s", c.memories())
	c.replace(sizedTable(largeServices/10, largeEach))
	time.Sleep(settling)
	f.add(b, "memory of each agent", ten, "%s", c.memories())

	committed, everywhere := c.replace(sizedTable(largeServices, largeEach))
	f.add(b, "apply, committed", hundred, "%s", milliseconds(committed))
	f.add(b, "apply, in all three kernels, which already held a tenth of the table", hundred, "%s", milliseconds(everywhere))
	f.add(b, "memory of each agent, right after apply", hundred, "%s", c.memories())
	time.Sleep(settling)
	f.add(b, "memory of each agent", hundred, "%s", c.memories())

	leader := c.awaitLeader()
	writer, other := c.others(leader)[0], c.others(leader)[1]
	idle, _ := c.changes(1, 200, largeServices, writer)
	f.add(b, "one change, idle", hundred, "%s", percentiles(idle))
	during := func(what string, work func()) {
		took, failed := c.changesWhile(writer, work)
		f.add(b, "one change, "+what, hundred, "%s, %d failed; p99 is %.1f times that of idle (at most 5)", percentiles(took), failed,
			percentile(took, 0.99).Seconds()/percentile(idle, 0.99).Seconds())
	}
	var rounds []time.Duration
	reconcile := func() {
		began := time.Now()
		ctx, cancel := context.WithTimeout(b.Context(), loading)
		defer cancel()
		if err := leader.client().Reconcile(ctx); err != nil {
			b.Error(err)
		}
		rounds = append(rounds, time.Since(began))
	}
	reconcile()
	f.add(b, "all three compare kernel and table", hundred, "%s", milliseconds(rounds[0]))
	during("while all compare kernel and table", func() { reconcile(); reconcile() })

	var took time.Duration
	during("while another agent restarts", func() { took = c.restart(other) })
	f.add(b, "an agent starts, until it is whole", hundred, "%s", milliseconds(took))
	other.kill(syscall.SIGTERM)
	other.emptyHost()
	during("while the empty kernel of another is filled", func() { took = c.restart(other) })
	f.add(b, "an agent starts on a host that has booted, until it is whole", hundred, "%s", milliseconds(took))
}

// emptyHost moves a stopped agent to a new namespace, as if its host had booted. Deleting
// everything from the kernel would not be the same: for two minutes, the kernel searches the
// deleted destinations for each new one.
func (n *node) emptyHost() {
	n.lab.t.Helper()
	n.lab.net().RemoveHost(n.ns)
	n.lab.host(n.ns, n.address)
}

// changesWhile changes weights, one after the other, until work returns. It waits only for the
// leader's kernel, because the other directors may be stopped or busy.
func (l *lab) changesWhile(writer *node, work func()) (took []time.Duration, failed int) {
	l.t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	client := writer.client()
	for i := 0; ; i++ {
		select {
		case <-done:
			return took, failed
		default:
		}
		ctx, cancel := context.WithTimeout(l.t.Context(), patience)
		began := time.Now()
		_, err := client.Write(ctx, weightChange(i%largeServices, api.WaitLeader))
		cancel()
		if err != nil {
			l.t.Logf("a change: %v", err)
			failed++
			continue
		}
		took = append(took, time.Since(began))
	}
}

// restart restarts an agent. It returns the time from the start until the kernel has the table and
// the daemon runs.
func (l *lab) restart(n *node) time.Duration {
	n.kill(syscall.SIGTERM)
	began := time.Now()
	n.start()
	ctx, cancel := context.WithTimeout(l.t.Context(), loading)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		err := l.restarted(n)
		if err == nil {
			return time.Since(began)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			l.t.Errorf("%s after its restart: %v", n.name, err)
			return 0
		}
	}
}

func (l *lab) restarted(n *node) error {
	s, err := n.status()
	if err != nil {
		return err
	}
	for _, m := range s.Nodes {
		switch {
		case m.Name != n.name:
		case len(m.SyncDaemons) != 1 || len(m.Errors) > 0:
			return fmt.Errorf("daemons %v, errors %v", m.SyncDaemons, m.Errors)
		case m.AppliedRevision+50 < s.Revision: // other writes continue
			return fmt.Errorf("revision %d of %d", m.AppliedRevision, s.Revision)
		default:
			return nil
		}
	}
	return errors.New("it is not listed")
}
