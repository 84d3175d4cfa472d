package conns

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// These are times in seconds.
const (
	// A Renewer looks more often than usual for a short persistence timeout, and less often at a large table.
	minLook, usualLook, maxLook = 2, 10, 30
	// resetTimeout is how long the kernel keeps a connection after a reset, the shortest of its default timeouts.
	resetTimeout = 10
)

// A Site says which director schedules the connections of a template's client.
type Site int

// The sites of a template.
const (
	Here Site = iota
	Elsewhere
	Anywhere // several directors may, so none has the original
)

// A Renewer makes the persistence templates of this host's kernel last as long as they would on a single director.
//
// Set all exported fields before the first call. One goroutine at a time may call Renew.
type Renewer struct {
	// Table is the table of this host's kernel.
	Table Reader
	// Services returns the operator's table.
	Services func() ipvs.Table
	// Sites is called for each table that is read. Its result gets the addresses, Protocol and Mark of a template, and
	// answers for the time of that call.
	Sites func() func(*Connection) Site
	// Backup returns a running backup daemon of this host. It is called only if a template needs another timeout.
	Backup func(context.Context) (ipvs.Daemon, error)
	// Open returns a connection to that daemon.
	Open func(ipvs.Daemon) (Daemon, error)

	mu     sync.Mutex
	lists  map[teller]toldList
	copied map[choice]lifetime    // the templates that Followers have given to the kernel since the last look
	ledger atomic.Pointer[ledger] // nil before the first look
}

// A ledger is the result of a look at the table. It is immutable.
type ledger struct {
	owners    *owners
	lifetimes map[choice]lifetime
	took      time.Duration
	at        int64 // seconds since boot
}

// A teller is a director, and one of its streams.
type teller struct {
	follower *Follower
	id       string
}

// A toldList is the table of another director, read between two times since boot.
type toldList struct {
	*snapshot
	began, ended int64                  // seconds
	site         func(*Connection) Site // as of then
}

func seconds(d time.Duration) int64 { return int64(d / time.Second) }

// learn keeps the newest list of a teller for the next look. r may be nil.
func (r *Renewer) learn(from teller, told *snapshot, began, ended int64) {
	if r == nil || !r.Services().UsesPersistence() {
		return
	}
	list := toldList{told, began, ended, r.Sites()}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lists == nil {
		r.lists = map[teller]toldList{}
	}
	r.lists[from] = list
}

// noteCopy notes that the kernel gets a template, whose timer then has the whole timeout. r may be nil.
func (r *Renewer) noteCopy(o *owners, template record, now int64) {
	chosen, s := o.choiceOf(new(template.connection()))
	if r == nil || s == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.copied == nil {
		r.copied = map[choice]lifetime{}
	}
	r.copied[chosen] = lifetime{due: now + int64(min(template.left(), template.timeout())), set: now + int64(template.timeout())}
}

// Forget frees the memory of r, when no more looks follow.
func (r *Renewer) Forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lists, r.copied = nil, nil
	r.ledger.Store(nil)
}

// Renew looks at the table once, and corrects the timers that cannot wait for the next call, which must follow after the
// pause. If settled, the kernel's timers are right until it receives more copies.
func (r *Renewer) Renew(ctx context.Context) (pause time.Duration, settled bool, err error) {
	return r.renew(ctx, boottime.Now)
}

func (r *Renewer) renew(ctx context.Context, clock func() time.Duration) (pause time.Duration, settled bool, err error) {
	began, last := clock(), cmp.Or(r.ledger.Load(), &ledger{})
	l := look{owners: last.owners.of(r.Services()), site: r.Sites(), last: last.lifetimes, previous: last.at}
	var lists []toldList
	lists, l.copied = r.takeNews()
	cost, err := timed(func() error { return l.read(ctx, r.Table, lists) })
	if err != nil {
		return max(usualLook*time.Second, idleShare*cost), false, fmt.Errorf("read the connections of this host: %w", err)
	}
	l.now = seconds(clock())
	l.slack = rounding + seconds(clock()-began+last.took)
	l.pause = min(max(min(int64(l.shortest)/2, usualLook), minLook, seconds(idleShare*cost)), maxLook)
	if err = l.decide(); err == nil && l.renewals.count > 0 {
		err = r.send(ctx, &l.renewals)
	}
	l.carryOver(err == nil)
	if !l.replacing {
		r.dropLists(seconds(began))
	}
	r.ledger.Store(&ledger{l.owners, l.next, clock() - began, l.now})
	if l.replacing {
		return expiryTime, false, err
	}
	return time.Duration(l.pause) * time.Second, len(l.next) == 0 && !l.copies && err == nil, err
}

// takeNews returns what the Followers have reported, the oldest list first.
func (r *Renewer) takeNews() (lists []toldList, copied map[choice]lifetime) {
	r.mu.Lock()
	defer r.mu.Unlock()
	lists = slices.SortedFunc(maps.Values(r.lists), func(a, b toldList) int { return cmp.Compare(a.began, b.began) })
	copied, r.copied = r.copied, nil
	return lists, copied
}

// dropLists drops the old lists. A recent one may be the last before a takeover.
func (r *Renewer) dropLists(now int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.lists, func(_ teller, list toldList) bool { return now-list.ended > resetTimeout })
}

func (r *Renewer) send(ctx context.Context, renewals *snapshot) error {
	daemon, err := r.Backup(ctx)
	if err != nil {
		return err
	}
	services := func() (written, effective ipvs.Table) { return r.Services(), ipvs.Table{} } // a template needs no destination
	return (&Follower{Open: r.Open, Services: services}).Take(ctx, daemon, renewals.records)
}

// Corrected returns a Reader like table, whose templates have the time left that r will give them.
func (r *Renewer) Corrected(table Reader) Reader {
	if l := r.ledger.Load(); l != nil && len(l.lifetimes) > 0 {
		return corrected{table, l, boottime.Now}
	}
	return table
}

type corrected struct {
	table Reader
	*ledger
	clock func() time.Duration
}

// Each implements Reader.
func (c corrected) Each(ctx context.Context, each func(*Connection) error) error {
	now, slack := seconds(c.clock()), rounding+seconds(2*c.took)
	return c.table.Each(ctx, func(e *Connection) error {
		if e.Flags&Template != 0 {
			chosen, _ := c.owners.choiceOf(e)
			if l := c.lifetimes[chosen]; l.describes(now+int64(e.Left), slack) {
				e.Left = uint32(max(l.end()-now-1, 0)) // the reader rounds up, which must not add up over several moves
			}
		}
		return each(e)
	})
}
