package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/timing"
)

// A leaseRunner runs this node's lease.Machine: it sends the machine's requests, calls the
// Owner, and passes answers and time to the machine. It implements lease.Node.
type leaseRunner struct {
	*base
	transport *transport
	pair      *pairOwner
	early     chan struct{}                        // wakes run: Advance is due earlier than planned
	datagram  func(to string, message []byte) bool // peer.Datagrams.Send; tests wrap it

	judging sync.Mutex // keeps an older fitness from overtaking a newer one, which would lift a bar

	mu       sync.Mutex
	machine  *lease.Machine
	planned  time.Duration  // the next call to Advance, since boot
	after    []func()       // calls that do makes after it has unlocked mu
	transfer *transfer      // in progress; nil: none
	asks     []ask          // in flight
	asked    uint64         // the number of the newest ask; it starts at a random value
	encoded  []byte         // the datagram that tell sends
	sending  sync.WaitGroup // no goroutine is added once closed is true
	closed   bool
}

func newLeaseRunner(b *base, t *transport, pair *pairOwner, datagram func(to string, message []byte) bool, notBefore time.Duration) *leaseRunner {
	l := &leaseRunner{base: b, transport: t, pair: pair, early: make(chan struct{}, 1), datagram: datagram, asked: rand.Uint64()}
	l.machine = lease.New(lease.Config{
		ID: b.id, Timing: b.cfg.Profile, Witness: b.cfg.Witness, Hold: b.cfg.Hold, NoSuccession: b.cfg.NoSuccession,
		NotBefore: notBefore, Now: b.cfg.Now, Raft: leaseRaft{b.raft}, Node: l, Gate: pair.gate,
	})
	return l
}

// do calls f with the machine locked, and then carries out the actions that the machine requested.
func (l *leaseRunner) do(f func(*lease.Machine)) {
	for _, f := range l.locked(f) {
		f()
	}
}

// locked calls f with the machine locked, and returns the calls that must follow without the lock.
func (l *leaseRunner) locked(f func(*lease.Machine)) (after []func()) {
	l.judging.Lock()
	fitness := l.fitness() // before mu is locked: the agent takes its own locks
	l.mu.Lock()
	l.judging.Unlock()
	defer l.mu.Unlock()
	l.machine.SetFitness(fitness)
	l.pair.setFitness(fitness, l.machine.Told().Class)
	f(l.machine)
	if next := l.repeatAsks(l.machine.Next()); next < l.planned {
		l.planned = next
		wake(l.early)
	}
	after, l.after = l.after, nil
	return after
}

// readLease returns the result of f, which only reads the machine.
func readLease[T any](l *leaseRunner, f func(*lease.Machine) T) T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return f(l.machine)
}

// run advances the machine until ctx ends.
func (l *leaseRunner) run(ctx context.Context) error {
	if l.cfg.Profile.Lease == 0 {
		<-ctx.Done()
		return nil
	}
	defer l.sending.Wait()
	l.sending.Go(func() { l.clearFormerPromised(ctx) })
	timer := time.NewTimer(0)
	defer timer.Stop()
	alone := false
	for {
		select {
		case <-ctx.Done():
			l.do((*lease.Machine).Close)
			l.mu.Lock()
			l.closed = true
			l.mu.Unlock()
			return nil
		case <-timer.C:
		case <-l.early:
		}
		l.do(func(m *lease.Machine) {
			m.Advance()
			l.planned = l.repeatAsks(m.Next())
			timer.Reset(max(l.planned-l.cfg.Now(), 0))
		})
		if now := readLease(l, (*lease.Machine).Alone); now != alone {
			alone = now
			l.logAlone(alone)
		}
	}
}

// clearFormerPromised clears record.FormerPromised once the leases that it covers have ended.
func (l *leaseRunner) clearFormerPromised(ctx context.Context) {
	former := l.identity.get().FormerPromised
	if former == 0 {
		return
	}
	select {
	case <-ctx.Done():
		return
	case <-time.After(timing.Outlast(former)):
	}
	if _, err := l.identity.update(func(r *record) error { r.FormerPromised = 0; return nil }); err != nil {
		l.log.Warn("the next start of this node may be delayed by leases that have already ended", "error", err)
	}
}

func (l *leaseRunner) logAlone(alone bool) {
	if alone {
		l.log.Warn("the other voter does not answer; this node keeps the lease without a quorum")
	} else {
		l.log.Info("this node no longer keeps the lease without a quorum")
	}
	l.cfg.OnChange()
}

// Hold implements lease.Node.
func (l *leaseRunner) Hold(until time.Duration) { l.cfg.Owner.Hold(until) }

// Backed implements lease.Node.
func (l *leaseRunner) Backed(took time.Duration) { l.cfg.OnGrant(took) }

// Prepare implements lease.Node.
func (l *leaseRunner) Prepare(term uint64, limit time.Duration) {
	if l.closed {
		return
	}
	l.sending.Go(func() {
		ctx, cancel := context.WithTimeout(l.work, limit)
		defer cancel()
		l.cfg.Owner.Prepare()
		l.cfg.Owner.AwaitReady(ctx)
		l.do(func(m *lease.Machine) { m.Prepared(term) })
	})
}

// Stand implements lease.Node. A TimeoutNow request makes raft 1.8.0 start an election at once
// (timeoutNow in raft.go); raft has no method for that. See raft.md: timeout-now.
func (l *leaseRunner) Stand() {
	l.after = append(l.after, func() {
		l.log.Info("the leader's lease has expired; this node stands for election")
		time.AfterFunc(l.cfg.Profile.Lease, l.cfg.OnChange)
		l.cfg.Owner.Prepare()
		l.transport.toRaft(l.work, raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: l.transport.header}, RespChan: make(chan raft.RPCResponse, 1)})
	})
}

// Reconsider implements lease.Node.
func (l *leaseRunner) Reconsider() { wake(l.wakeLeader) }

// Tenure implements lease.Node.
func (l *leaseRunner) Tenure(t lease.Tenure) { l.cfg.Owner.Record(t) }

// Name implements lease.Node.
func (l *leaseRunner) Name(id string) string { return l.raft.name(id) }

// beginChange waits until the voters may be changed. The caller must call endChange
// afterwards. Errors match ErrRefused, or errAgain when this node does not lead.
func (l *leaseRunner) beginChange(ctx context.Context) error {
	for l.cfg.Profile.Lease != 0 {
		settled := false
		l.do(func(m *lease.Machine) { m.BeginChange(); settled = m.Settled() })
		if settled {
			return nil
		}
		if !l.raft.isLeader() {
			return errAgain
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: the last voter change is still taking effect; try again in a few seconds", ErrRefused)
		case <-time.After(pollInterval):
		}
	}
	return nil
}

func (l *leaseRunner) endChange() { l.do((*lease.Machine).EndChange) }
