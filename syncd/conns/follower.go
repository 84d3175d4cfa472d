package conns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	maxRound    = 5 * time.Minute // both kernels may have tens of millions of closed connections to list
	comparisons = 3               // in a round, until the kernel has everything

	// onePage is a number of entries that /proc gives in one read, and so without skipping any.
	onePage = 16
	// maxReread is about the longest list that kernels before Linux 6.14 can give through /proc.
	maxReread = 20_000
	// maxParked is more than the members of a cluster. Only those that have left can exceed it.
	maxParked = 64
)

// A Target says where a [Follower] copies connections from, and how it reaches its kernel.
type Target struct {
	Active string      // id of the active director; "" = none
	Daemon ipvs.Daemon // the backup daemon of this host, as the kernel lists it
}

// A Daemon is the backup daemon of this host.
type Daemon interface {
	// Send sends a sync message to the daemon without waiting.
	Send(message []byte) error
	// Ready waits until the daemon's socket has room for a message of that size or, if size is 0,
	// until the daemon has read all messages.
	Ready(ctx context.Context, size int) error
	Close() error
}

// A Follower copies all of the active director's connections into a standby's kernel. It compares
// the two tables in rounds, because the kernels' sync forgets some connections and
// loses messages.
//
// Set the exported fields before Run, and do not change them later. Fetch, Table, Empty and Open are required.
type Follower struct {
	// Fetch opens the stream that the node with that id writes with [Write].
	Fetch func(ctx context.Context, active string) (io.ReadCloser, error)
	// Table is the table of this host's kernel.
	Table Reader
	// Empty reports whether that table was empty at the last count, a few seconds ago. It must be fast.
	Empty func() bool
	// Open returns a connection to the backup daemon.
	Open func(ipvs.Daemon) (Daemon, error)
	// OnlyAdds is for a kernel that carries connections itself. It gets the entries that it lacks, and longer
	// timeouts, but none of its entries is replaced or removed.
	OnlyAdds bool
	// Originals limits OnlyAdds, and is called for each round. Its result gets what that of Uses gets, and reports whether
	// the node with that id has the original of an entry, which then replaces a copy that differs.
	Originals func(id string) func(*Connection) bool
	// Services returns the operator's table, and the one that the kernels must have.
	Services func() (written, effective ipvs.Table)
	// Uses is called for each round. Its result says what this host does with an entry of its kernel, of which it gets the
	// addresses, Protocol, Flags, Mark and Local. Without Uses, all entries are copies.
	Uses func() func(*Connection) Use
	// Doomed is called after each read of Table, with the time since boot at which the round began. Its result, which may be
	// nil, reports whether the kernels are ending an entry of the active director's list. A comparison makes no copy of that.
	Doomed func(began time.Duration) func(*Connection) bool
	// Also is called at the end of each round, and compares what else the connections of the node with that id need. Its
	// error is the round's. within limits the time until its next call, for which Run needs no round; 0 = it has had nothing
	// to do.
	Also func(ctx context.Context, id string) (within time.Duration, err error)
	// IsLocal reports whether this host has an address. Without it, no real server is on this host.
	IsLocal func(netip.Addr) bool
	// Renewer learns from each round when the templates end. It may be nil.
	Renewer *Renewer
	// Cost asks the node with that id for the CPU time of its last stream for Fetch, or for Also. Without an answer, the
	// duration of the stream counts.
	Cost func(ctx context.Context, id string, ofAlso bool) (time.Duration, error)
	// Trust returns what is known about the sync records since that time. id is that of the last round. Without Trust, they
	// are Unwatched.
	Trust func(id string, since time.Time) Trust
	// Lists returns among how many lists of its table an owner divides the CPU time that this host may cost it; nil = 1.
	Lists func() int
	// Targets returns how many targets the caller of Round visits in turn; nil = 1.
	Targets func() int

	mu      sync.Mutex
	target  Target
	stop    context.CancelFunc // ends the current round and its pause; nil = there is none
	hurried notify.Change      // records were lost
	urged   notify.Change      // a round must begin now

	status   atomic.Pointer[Status]
	services atomic.Pointer[services] // of the last feed
	unknown  map[key]int              // see comparison; only Run uses it
	parked   map[string]map[key]int   // unknown of other targets, for Originals; only Run uses it
	pace     pace                     // only Run uses it
	fetched  bool                     // a round has begun to read a table; only Run uses it
}

// Set gives the Follower its newest target. After Set has returned, the kernel gets no more connections
// for an earlier one. Set may be called at any time, from any goroutine. It does not block.
func (f *Follower) Set(t Target) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if t == f.target {
		return
	}
	f.target = t
	if f.stop != nil {
		f.stop()
	}
}

// Hurry tells the Follower that sync messages were lost. The next round then begins early. Hurry does not block.
func (f *Follower) Hurry() { f.hurried.Tell() }

// Urge makes a round begin at once, or as soon as the current one has ended. It does not block.
func (f *Follower) Urge() { f.urged.Tell() }

// Status returns the result of the latest round.
func (f *Follower) Status() Status {
	if s := f.status.Load(); s != nil {
		return *s
	}
	return Status{}
}

// Run copies connections until ctx ends. It returns nil.
func (f *Follower) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		w := wakeup{f.hurried.Next(), f.urged.Next()}
		target, round, stop := f.begin(ctx)
		if target.Active == "" {
			f.unknown = nil
			f.status.Store(&Status{Counts: f.Status().Counts})
			<-round.Done()
		} else if status, within := f.round(round, target); round.Err() == nil {
			f.status.Store(&status)
			f.rest(round, target.Active, within, w)
		}

		if round.Err() != nil { // the target has changed
			f.pace.doubt()
		}
		stop()
	}
	return nil
}

// Round compares once, for a caller that chooses its own targets, and does not call Run. Status returns the same result
// afterwards.
func (f *Follower) Round(ctx context.Context, target Target) Status {
	status, _ := f.round(ctx, target)
	f.status.Store(&status)
	return status
}

// begin returns the newest target, and a context that ends when the target changes.
func (f *Follower) begin(ctx context.Context) (Target, context.Context, context.CancelFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	round, stop := context.WithCancel(ctx)
	f.stop = stop
	return f.target, round, stop
}

// round copies the connections of target once. Its result is invalid when ctx has ended. within is the result of Also.
func (f *Follower) round(ctx context.Context, target Target) (s Status, within time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, maxRound)
	defer cancel()

	s = f.Status()
	retry := minPause
	if s.Failure != nil {
		retry = min(2*s.Pause, maxPause)
	}
	if s.Active != target.Active {
		s, f.unknown = Status{Counts: s.Counts}, f.exchange(s.Active, target.Active)
	}
	s.Active = target.Active

	f.askTrust(f.Status().Active)
	f.pace.begin(time.Now())
	began, repaired := boottime.Now(), s.Counts
	to := f.newFeed(ctx, target.Daemon)
	var spent costs
	proven, err := f.copyTable(ctx, to, &s, &spent, began)
	err = errors.Join(err, to.close())

	within, failure := f.also(ctx, target.Active, &spent)
	s.Failure = cmp.Or(err, failure)
	o := outcome{pauses: f.pausesAfter(spent, within, to.services.written), idle: s.Counts == repaired && len(f.unknown) == 0}
	switch {
	case s.Failure != nil:
		if within != 0 {
			retry = min(retry, max(minPause, within))
		}
		o.pauses = evenly(retry)
	case proven:
		s.Began, s.Proven = began, began
		o.proven = true
	default: // such as a template that had a different server
		s.Began = began
		o.pauses = evenly(max(minPause, o.quick/hurry))
	}

	f.pace.end(o, atLeastOne(f.Targets), time.Now())
	f.askTrust(target.Active)
	s.Pause, s.Longest = f.pace.pause(), slices.Max(f.pace.recent)
	s.Took = boottime.Now() - began
	return s, within
}

// copyTable gives the kernel the entries of s.Active that it lacks, and reports whether it then knew all connections.
func (f *Follower) copyTable(ctx context.Context, to *feed, s *Status, spent *costs, began time.Duration) (proven bool, err error) {
	first, asked := !f.fetched, time.Now()
	told, err := f.fetch(ctx, s.Active, to)
	if err != nil {
		return false, err
	}
	took := time.Since(asked)
	f.Renewer.learn(teller{f, s.Active}, told, seconds(began), seconds(boottime.Now()))
	spent.owner = f.ownersCost(ctx, s.Active, false, took)

	c := comparison{active: told, unknown: f.unknown, onlyAdds: f.OnlyAdds, services: to.services}
	if f.Uses != nil {
		c.use = f.Uses()
	}
	if f.Originals != nil {
		c.original = f.Originals(s.Active)
	}
	proven, err = f.repair(ctx, to, s, spent, c, began)

	// The list in /proc skips entries while others expire, and a kernel that has just started has no other source for them.
	if first && proven && told.count > onePage && told.count <= maxReread {
		if c.active, err = f.fetch(ctx, s.Active, to); err == nil {
			proven, err = f.repair(ctx, to, s, spent, c, began)
		}
	}
	return proven, err
}

// also calls Also, if there is one, and adds its costs.
func (f *Follower) also(ctx context.Context, id string, spent *costs) (within time.Duration, err error) {
	if f.Also == nil {
		return 0, nil
	}

	began := time.Now()
	cost, err := timed(func() (err error) {
		within, err = f.Also(ctx, id)
		return err
	})
	if within != 0 && err == nil {
		spent.also = cost
		spent.owner += f.ownersCost(ctx, id, true, time.Since(began))
	}
	return within, err
}

// exchange returns the value of unknown for the next target. A Follower with Originals visits its targets in turn.
func (f *Follower) exchange(last, next string) map[key]int {
	if f.Originals == nil {
		return nil
	}
	if f.parked == nil || len(f.parked) > maxParked {
		f.parked = map[string]map[key]int{}
	}
	f.parked[last] = f.unknown
	return f.parked[next]
}

// fetch reads the table of the active director. In the first round, an empty kernel gets the connections
// as they arrive. Any other kernel waits for the comparison, because some of its entries may be newer.
func (f *Follower) fetch(ctx context.Context, active string, to *feed) (*snapshot, error) {
	stream, err := f.Fetch(ctx, active)
	if err != nil {
		return nil, fmt.Errorf("read the connections of the active director: %w", err)
	}
	arrived := to.offer
	if f.fetched || f.OnlyAdds || !f.Empty() {
		arrived = func(record) error { return nil }
	}
	f.fetched = true
	told, err := receive(stream, arrived)
	if err = errors.Join(err, stream.Close()); err != nil {
		return nil, fmt.Errorf("copy the connections of the active director: %w", err)
	}
	return told, to.finish(ctx)
}

// repair gives the daemon the entries that c finds missing, and compares again until none are. It reports
// whether the kernel then knew all connections, and adds to the counts of s and to spent.
func (f *Follower) repair(ctx context.Context, to *feed, s *Status, spent *costs, c comparison, began time.Duration) (proven bool, err error) {
	for i := range comparisons {
		var entries int
		cost, err := timed(func() error {
			c.own, entries, err = take(ctx, f.Table, c.active, c.partial)
			return err
		})
		if err != nil {
			return false, fmt.Errorf("read the connections of this host: %w", err)
		}

		if f.Doomed != nil {
			c.doomed = f.Doomed(began)
		}

		spent.read = cost
		spent.own += cost
		next := f.pausesAfter(*spent, 0, c.services.written)
		c.interval = roundedUp(next.quick)
		c.delay = 2 * uint32(atLeastOne(f.Targets)) * roundedUp(max(next.rare-next.quick, f.pace.rare-f.pace.quick)) // the next pause is not known yet
		c.age = roundedUp(boottime.Now() - began)

		var found finding
		cost, err = timed(func() (err error) {
			found, err = c.run(to.add)
			return err
		})
		spent.own += cost
		ended := false
		if err == nil {
			ended, err = f.endOutdated(ctx, to, c, &found.outdated)
		}
		if err == nil {
			err = to.finish(ctx)
		}
		s.Counts.add(found.Counts)
		if err != nil {
			return false, err
		}
		if !c.partial {
			f.unknown, s.Told, s.Guessed, s.Unlike = found.unknown, c.active.count, 0, 0
			s.Outdated = 0
		}
		outdated := found.held
		if i == comparisons-1 { // before that, the others are compared again
			outdated = found.outdated.count
		}
		s.Outdated += outdated
		s.Guessed, s.Unlike = s.Guessed+found.guessed, s.Unlike+found.unlike+outdated
		if s.Own = entries; found.wrong.count == 0 {
			return true, nil
		}
		if ended && !c.partial && !notify.Sleep(ctx, expiryTime) {
			return false, ctx.Err()
		}
		// A busy table changes all the time, so an entry that was right once is not compared again.
		c.active, c.partial = &found.wrong, true
	}
	return false, nil
}

// roundedUp returns d in seconds.
func roundedUp(d time.Duration) uint32 { return uint32((d + time.Second - 1) / time.Second) }

// Take gives the records of [Newest] to the backup daemon d, and returns when the daemon has read them.
func (f *Follower) Take(ctx context.Context, d ipvs.Daemon, records []byte) error {
	return f.TakeOnly(ctx, d, records, func(*Connection) bool { return true })
}

// TakeOnly is like Take, but leaves out the entries that are not wanted. wanted gets what the result of Uses gets.
func (f *Follower) TakeOnly(ctx context.Context, d ipvs.Daemon, records []byte, wanted func(*Connection) bool) error {
	to, s := f.newFeed(ctx, d), snapshot{records: records}
	var c Connection
	err := s.each(func(_ int, r record) error {
		if c = r.connection(); !wanted(&c) {
			return nil
		}
		return to.offer(r)
	})
	if err == nil {
		err = to.finish(ctx)
	}
	return errors.Join(err, to.close())
}
