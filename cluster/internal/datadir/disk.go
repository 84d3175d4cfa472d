package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	WriteLimit = 2 * time.Second // for one write to the data directory, unless cluster.Config overrides it
	writeTicks = 10              // ticks per WriteLimit
	askTicks   = writeTicks / 2  // the last ticks of a write, which count only while the other nodes can write
	LeaveTime  = time.Second     // for the other goroutines to end when the disk stalls

	ProbeName     = "probe" // the file for test writes
	probes        = 3       // test writes that must succeed in a row before the node starts
	probeRetry    = 200 * time.Millisecond
	maxProbeRetry = 10 * time.Second
	// electionProbes is the number of probes that take as long as an election. An election makes
	// six commits in sequence, on two nodes, and each commit waits twice for the disk.
	electionProbes = 6
)

// A Disk monitors the writes to the data directory. Raft's main loop waits for these writes: a
// leader whose disk hangs would keep sending heartbeats, but commit nothing and never step down.
// Therefore the node stops when a write takes too long and the other nodes can go on without it. One of raft's writes
// that the disk refuses is repeated, and so takes long. See raft.md: hanging-disk.
type Disk struct {
	Dir   string
	Limit time.Duration
	Wrote func(took time.Duration) // called after each write
	Stall func()                   // called within each of raft's writes, so that tests can make it hang
	// Dispensable reports whether the node may stop for a write that has stalled.
	Dispensable func(context.Context) bool

	Failed chan struct{} // closed at the first failure
	err    error         // the first failure; set before Failed is closed
	once   sync.Once

	// Troubled wakes one reader when the result of Trouble has changed.
	Troubled  notify.Ping
	trouble   atomic.Pointer[Trouble]
	abandoned chan struct{} // see Abandon

	Commit time.Duration // the median time of one commit in the test

	probing singleflight.Group // see Works

	mu     sync.Mutex
	writes map[*write]bool // in progress
	begun  notify.Ping     // wakes Run when a write begins

	probed   error // the refusal of the last test write; guarded by mu
	shortage error // why the reserve of raft.db stays below changeFloor; guarded by mu
	declined bool  // Store.MayStore has kept commands from raft during that shortage; guarded by mu
}

// A write is one write in progress. Its time is counted in ticks: if the whole process was
// suspended, that counts as one tick and not as a disk fault.
type write struct {
	what  string // for the error message
	left  int    // ticks until the write is late
	began time.Time

	refusal error // of the last attempt; see Disk.insist
}

func NewDisk(dir string, limit time.Duration) *Disk {
	return &Disk{
		Dir: dir, Limit: limit, Wrote: func(time.Duration) {}, Dispensable: func(context.Context) bool { return true },
		Stall: func() {}, Failed: make(chan struct{}), writes: map[*write]bool{}, begun: notify.NewPing(),
		Troubled: notify.NewPing(), abandoned: make(chan struct{}),
	}
}

// fail records the first failure, as an error that matches ErrDiskStalled.
func (d *Disk) fail(what string, err error) {
	d.stop(fmt.Errorf("data directory %s: %w: %s: %w", d.Dir, ErrDiskStalled, what, err))
}

// stop records the first failure, which ends the node.
func (d *Disk) stop(err error) {
	d.once.Do(func() {
		d.err = err
		close(d.Failed)
	})
}

// Failure returns the first failure, or nil.
func (d *Disk) Failure() error {
	select {
	case <-d.Failed:
		return d.err
	default:
		return nil
	}
}

// watch calls do, which writes about size bytes, while Run monitors how long it takes.
func (d *Disk) watch(what string, size int, do func() error) error {
	defer d.end(d.begin(what, size))
	return do()
}

func (d *Disk) begin(what string, size int) *write {
	w := &write{what: what, began: time.Now(), left: writeTicks + writeTicks*size/int(peer.MinRate*d.Limit.Seconds()+1)}
	d.mu.Lock()
	d.writes[w] = true
	d.mu.Unlock()
	d.begun.Send()
	return w
}

func (d *Disk) end(w *write) {
	d.note(func() { delete(d.writes, w) })
	if w.refusal == nil {
		d.Wrote(time.Since(w.began))
	}
}

// Replace durably replaces the content of the file at path.
func (d *Disk) Replace(path string, data []byte) error {
	err := d.watch("write "+filepath.Base(path), 0, func() error { return durable.Replace(path, data) })
	if errors.Is(err, unix.EROFS) { // on a full disk, only this file may lack room
		d.note(func() { d.probed = err })
	}
	return err
}

// Run checks the writes in progress until ctx ends. If there are none, it waits for the next one.
func (d *Disk) Run(ctx context.Context) {
	tick := time.NewTicker(d.Limit / writeTicks)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if d.age(ctx) {
			continue
		}
		tick.Stop()
		select {
		case <-ctx.Done():
			return
		case <-d.begun:
		}
		tick.Reset(d.Limit / writeTicks)
	}
}

// age counts one tick for each write in progress, and fails the disk if a write is late. It returns
// false if no write is in progress.
//
// The others must be able to write for askTicks in a row: when shared storage returns, one of them is always first.
func (d *Disk) age(ctx context.Context) bool {
	slow := d.oldest(func(w *write) bool { return w.left <= askTicks })
	counts := !slow.IsZero() && d.Dispensable(ctx)
	d.mu.Lock()
	defer d.mu.Unlock()
	for w := range d.writes {
		if w.left <= askTicks && !counts {
			w.left = askTicks
		} else if w.left--; w.left < 0 {
			d.fail(w.what, cmp.Or(w.refusal, fmt.Errorf("not finished within %s", d.Limit)))
		}
	}
	return len(d.writes) > 0
}

// oldest returns the start of the oldest write in progress that is selected, or the zero time.
func (d *Disk) oldest(selected func(*write) bool) (began time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for w := range d.writes {
		if selected(w) && (began.IsZero() || w.began.Before(began)) {
			began = w.began
		}
	}
	return began
}

// StalledSince returns the start of the oldest write that should have ended by now, or the zero time.
func (d *Disk) StalledSince() time.Time {
	return d.oldest(func(w *write) bool { return w.refusal == nil && w.left <= askTicks && time.Since(w.began) > d.Limit })
}

// Works returns nil when a test write has succeeded. Callers share one, so a disk that hangs blocks only one thread.
func (d *Disk) Works(ctx context.Context) error {
	if !d.StalledSince().IsZero() {
		return ErrDiskStalled
	}
	if err := d.test(ctx, true); err != nil {
		return err
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	return d.waitingLocked()
}

// Glance is a test write that waits for no sync. It can only show that the disk refuses writes, which Trouble then tells.
func (d *Disk) Glance(ctx context.Context) { _ = d.test(ctx, false) }

func (d *Disk) test(ctx context.Context, sync bool) error {
	write := func() (any, error) {
		w := d.begin("write a test file", 0)
		err := probe(d.probePath(), sync)
		d.note(func() {
			if durable.Refused(err) || err == nil && sync {
				d.probed = err
			}
			delete(d.writes, w)
		})
		return nil, err
	}

	select {
	case result := <-d.probing.DoChan(strconv.FormatBool(sync), write):
		return result.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (d *Disk) probePath() string { return filepath.Join(d.Dir, ProbeName) }

// Test returns once prepare has succeeded and the disk has then completed a few writes in a row, each within the limit. It
// estimates how long an election takes on this disk from the median write. After each
// failure it calls waiting with the reason and tries again. If ctx ends first, it returns ctx's
// error. With mayRefuse, a refused write ends the test too, and Trouble tells of it.
func (d *Disk) Test(ctx context.Context, mayRefuse bool, prepare func() error, waiting func(error)) (election time.Duration, err error) {
	result := make(chan error, 1)
	retry := probeRetry
	var took []time.Duration // of prepare and the writes that succeeded since the last failure
	for len(took) <= probes {
		began, step := time.Now(), prepare
		if len(took) > 0 {
			step = func() error { return probe(d.probePath(), true) }
		}
		go func() { result <- step() }()
		late := time.NewTimer(d.Limit)
		select {
		case <-ctx.Done():
			select { // let the write finish, so that no goroutine leaks
			case <-result:
			case <-late.C:
			}
			late.Stop()
			return 0, ctx.Err()
		case err = <-result:
			late.Stop()
		case <-late.C:
			waiting(fmt.Errorf("a write takes longer than %s", d.Limit))
			select { // do not start another write before this one ends
			case <-ctx.Done():
				return 0, ctx.Err()
			case err = <-result:
			}
			err = errors.Join(err, fmt.Errorf("a write took %s", time.Since(began).Round(time.Millisecond)))
		}
		if err == nil {
			took = append(took, time.Since(began))
			continue
		}
		if mayRefuse && durable.Refused(err) {
			d.note(func() { d.probed = err })
			return 0, nil
		}
		took = nil
		waiting(err)
		select {
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-d.Failed:
			return 0, d.err
		case <-time.After(retry):
		}
		retry = min(2*retry, maxProbeRetry)
	}
	took = took[1:]
	slices.Sort(took)
	d.Commit = took[probes/2]
	return electionProbes * d.Commit, nil
}

// probe makes the same disk writes as one commit to raft's log: two, each followed by a sync unless sync is false.
func probe(path string, sync bool) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	page := make([]byte, os.Getpagesize())
	for range 2 {
		_, werr := f.WriteAt(page, 0)
		if err = cmp.Or(err, werr); err == nil && sync {
			err = unix.Fdatasync(int(f.Fd()))
		}
	}
	return errors.Join(err, f.Close())
}
