package e2e_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// clockStep changes the clock of the whole machine.
func clockStep(by time.Duration) func(*lab, *node) func() {
	return func(l *lab, _ *node) func() {
		l.stepClock(by)
		return func() { l.stepClock(-by) }
	}
}

func (l *lab) stepClock(by time.Duration) {
	l.t.Helper()
	var now unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_REALTIME, &now)
	if err == nil {
		now = unix.NsecToTimespec(now.Nano() + int64(by.Truncate(time.Second)))
		err = unix.ClockSettime(unix.CLOCK_REALTIME, &now)
	}
	if err != nil {
		l.t.Fatalf("set the clock: %v", err)
	}
}

// frozenDisk blocks writes to the owner's data directory, and submits a change: a leader needs its
// disk only for changes. If the agent exits because of this, it is restarted.
func frozenDisk(l *lab, owner *node) func() {
	owner.disk("--freeze")
	ctx, cancel := context.WithCancel(l.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() { // the result of the write does not matter
		preference := rand.IntN(100)
		_, _ = owner.client().Configure(ctx, owner.name, api.MemberSettings{Preference: &preference})
	})
	return func() {
		owner.disk("--unfreeze")
		cancel()
		writer.Wait()
		l.await("response from "+owner.name+" after unfreezing its disk", func() error {
			if owner.ended() { // as systemd does
				owner.kill(syscall.SIGKILL)
				owner.start()
			}
			_, err := owner.status()
			return err
		})
	}
}

// flushedOwner repeatedly flushes the owner's nftables ruleset.
func flushedOwner(l *lab, owner *node) func() { return l.flushing(owner) }

// flushedStandbys repeatedly flushes the rulesets of the standbys.
func flushedStandbys(l *lab, owner *node) func() { return l.flushing(l.others(owner)...) }

// flushing flushes the nodes' rulesets every few milliseconds, until the returned function is
// called.
func (l *lab) flushing(nodes ...*node) (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var flushers sync.WaitGroup
	for _, n := range nodes {
		there, err := netns.GetFromName(n.ns)
		must(l.t, err)
		flush := func() error {
			conn, err := nftables.New(nftables.WithNetNSFd(int(there)))
			if err != nil {
				return err
			}
			conn.FlushRuleset()
			return conn.Flush()
		}
		if err := flush(); err != nil { // at least one flush
			l.t.Fatalf("flush the ruleset of %s: %v", n.name, err)
		}
		flushers.Go(func() {
			defer there.Close()
			tick := time.NewTicker(25 * time.Millisecond)
			defer tick.Stop()
			for {
				select {
				case <-ctx.Done():
					return
				case <-tick.C:
					_ = flush()
				}
			}
		})
	}
	return func() { cancel(); flushers.Wait() }
}
