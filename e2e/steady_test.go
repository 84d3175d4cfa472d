package e2e_test

import (
	"context"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestReturningStandbyMovesNothing repeatedly cuts a standby off for a while. The role must not
// move, because the other nodes always form a majority.
func TestReturningStandbyMovesNothing(t *testing.T) {
	alongside(t)
	withEachTiming(t, returningStandby)
}

// withEachTiming runs a test with long timings, and with the default ones. A machine that stalls may move the VIPs with those.
func withEachTiming(t *testing.T, test func(t *testing.T, timing option, election time.Duration)) {
	t.Run("long timings", func(t *testing.T) {
		testenv.Need(t, testenv.Netns, testenv.Campaign)
		test(t, slowly, 2100*time.Millisecond)
	})
	t.Run("default timings", func(t *testing.T) {
		testenv.Need(t, testenv.Calm, testenv.Campaign)
		test(t, allOf{}, 700*time.Millisecond)
	})
}

func returningStandby(t *testing.T, timing option, election time.Duration) {
	times := min(5*runs(t), 30)
	l, _ := startVIP(t, timing)
	owner := l.settle()
	terms := l.terms()
	l.probe.Forget()
	standby := l.others(owner)[0]
	for i := range times {
		mend := l.cut(apart(standby, true, true, l.others(standby)...)...)
		time.Sleep(election/2 + time.Duration(i)*election/time.Duration(times)) // up to more than one raft election timeout
		mend()
		l.await("return of "+standby.name, func() error {
			members, err := apiclient.NewClient("unix://" + standby.socket).Members(t.Context())
			if err != nil {
				return err
			}
			for _, m := range members {
				switch {
				case m.Leader && m.Name == owner.name:
					return nil
				case m.Leader:
					l.logs()
					t.Fatalf("after %d returns %s leads, %s did", i+1, m.Name, owner.name)
				}
			}
			return errors.New("it knows no leader")
		})
	}
	l.checkUnmoved(owner, terms)
}

func TestNoNeedlessMoveWhenBusy(t *testing.T) {
	withEachTiming(t, func(t *testing.T, timing option, _ time.Duration) {
		fullUnless(t, native) // TestNoNeedlessMoveWithVIPs has the default timings
		noNeedlessMove(t, timing, busy)
	})
}

func TestNoNeedlessMoveWithLoss(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	noNeedlessMove(t, withProfile("wan"), lossy)
}

// noNeedlessMove watches a cluster under adverse conditions for 12 s in each run, and for half a minute at least.
func noNeedlessMove(t *testing.T, timing option, trouble func(*lab) func()) {
	n := runs(t)
	l, _ := startVIP(t, timing, withNice(-10))
	l.staysIn(trouble, max(30*time.Second, time.Duration(n)*12*time.Second))
}

// staysIn fails the test if the role moves during the trouble, or if any node starts an election.
func (l *lab) staysIn(trouble func(*lab) func(), lasts time.Duration) {
	l.t.Helper()
	defer trouble(l)()
	owner := l.settle()
	terms := l.terms()
	l.probe.Forget()
	left := owner.permits(lasts)
	l.checkUnmoved(owner, terms)
	l.t.Logf("the permit was renewed when it lasted for %v at least, in 99 %% of the looks %v, in half of them %v",
		left[0], left[len(left)/100], left[len(left)/2])
}

// checkUnmoved fails the test if the role has moved or any node has started an election.
func (l *lab) checkUnmoved(owner *node, terms map[string]uint64) {
	l.t.Helper()
	if now := l.settle(); now != owner {
		l.t.Errorf("%s leads, %s did", now.name, owner.name)
	}
	gaps, overlap := l.probe.moves()
	if len(gaps) > 0 || overlap > 0 {
		l.t.Errorf("the VIP has moved: nobody accepted for %v, two accepted %d packets", gaps, overlap)
	}
	if now := l.terms(); !maps.Equal(now, terms) {
		l.t.Errorf("somebody stood for election: the terms were %v and are %v", terms, now)
	}
	if l.t.Failed() {
		l.logs()
	}
}

// terms returns the raft term of each node, read from its disk.
func (l *lab) terms() map[string]uint64 {
	l.t.Helper()
	terms := map[string]uint64{}
	for _, n := range l.nodes {
		l.await("term of "+n.name, func() error { // the copy is unreadable if the file was written during the copy
			data, err := os.ReadFile(filepath.Join(n.dir, "raft.db"))
			if err != nil {
				return err
			}
			file := filepath.Join(l.dir, "copy.db")
			if err := os.WriteFile(file, data, 0o600); err != nil {
				return err
			}
			store, err := raftboltdb.New(raftboltdb.Options{Path: file, BoltOptions: &bbolt.Options{ReadOnly: true}})
			if err != nil {
				return err
			}
			defer store.Close()
			terms[n.name], err = store.GetUint64([]byte("CurrentTerm"))
			return err
		})
	}
	return terms
}

// permits repeatedly reads the remaining time of the owner's permit, and returns the sorted
// results; 0 = no permit.
func (n *node) permits(d time.Duration) []time.Duration {
	n.lab.t.Helper()
	left, close := n.watchPermit()
	defer close()
	var all []time.Duration
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for end := time.After(d); ; {
		select {
		case <-end:
			slices.Sort(all)
			return all
		case <-tick.C:
		}
		all = append(all, left())
	}
}

// busy runs twice as many busy loops as there are processors, and keeps all disks busy.
func busy(l *lab) (end func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var work sync.WaitGroup
	for range 4 {
		work.Go(func() { _ = exec.CommandContext(ctx, "sh", "-c", "while :; do :; done").Run() })
	}
	for _, n := range l.nodes {
		work.Go(func() {
			f, err := os.Create(filepath.Join(n.dir, "load"))
			if err != nil {
				l.t.Error(err)
				return
			}
			defer f.Close()
			for block := make([]byte, 1<<16); ctx.Err() == nil; {
				if _, err := f.WriteAt(block, 0); err != nil {
					l.t.Error(err)
					return
				}
				_ = f.Sync()
			}
		})
	}
	return func() { cancel(); work.Wait() }
}

// lossy adds delay and packet loss to all links of the directors.
func lossy(l *lab) (end func()) {
	for _, n := range l.nodes {
		l.net().Impair(n.ns, "eth0", netlab.Impairment{Delay: 100 * time.Millisecond, Jitter: 50 * time.Millisecond, Loss: 5})
	}
	l.probe.lag = time.Second // before the first request
	return func() {
		for _, n := range l.nodes {
			l.net().Impair(n.ns, "eth0", netlab.Impairment{})
		}
	}
}
