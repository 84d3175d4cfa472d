package conns

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Source says how a Table may read the kernel's connection table.
type Source int

// The sources of a Table.
const (
	Auto Source = iota // the list in /proc, unless it is too slow or leaves services in doubt
	Proc               // only the list in /proc
	BPF                // a BPF program for small tables too, if it works
)

// quickly is the CPU time that a kernel before Linux 6.14 may need to list a small table, of up to about 10,000
// connections. Loading the BPF program takes longer.
const quickly = 100 * time.Millisecond

// patience is how long a kernel before Linux 6.14 may spend listing its table. That is enough for about
// 20,000 connections.
const patience = 500 * time.Millisecond

// unlimited is the time that later kernels may spend.
const unlimited = time.Duration(math.MaxInt64)

// Before Linux 6.14, each page of the list costs a pass over the buckets. With manyBuckets, a list of more than twoPages
// entries therefore costs an idle director too much.
const manyBuckets, twoPages = 1 << 15, 100

var errSetting = errors.New("the setting sync.reader is proc")

// A Table reads the connection table of this host's kernel. It is safe for concurrent use.
//
// The kernel lists all connections in /proc. Before Linux 6.14, it takes four times as long for twice as
// many. It also has no marks and forwarding methods. Where either matters, a BPF program walks the kernel's table instead.
type Table struct {
	source   Source
	services func() ipvs.Table
	quick    bool                   // the kernel lists any number of connections quickly
	large    atomic.Bool            // the list has been too slow, or too long for its buckets
	cost     atomic.Int64           // CPU time of the last complete read, in nanoseconds
	owners   atomic.Pointer[owners] // of the last table
	used     atomic.Pointer[usage]  // by the last read; nil = there was none
	history  history

	mu       sync.Mutex
	loading  chan struct{} // closed when the BPF program is loaded or has failed to load; nil = it is not being loaded
	module   os.FileInfo   // the loaded ip_vs module, to which the fields below belong
	walk     *walk         // nil = not possible
	why      error         // why walk is nil
	verified bool          // the walk has found what the kernel lists
	known    ipvs.Table    // the kernel's services as of the last read of the list
}

// A usage is a result of [Table.Used].
type usage struct {
	name string
	why  error
}

// NewTable returns a Reader of this host's connection table. services returns the virtual service table,
// which supplies what /proc leaves out: forwarding methods, firewall marks, and template timeouts.
func NewTable(source Source, services func() ipvs.Table) *Table {
	return &Table{source: source, services: services, quick: listsQuickly(host.Linux())}
}

// Observe gives t the services that the kernel must have now, which lack the destinations that health checks have removed.
// Without a call for each change, t misses that connections have an earlier forwarding method. It does not block.
func (t *Table) Observe(effective ipvs.Table) { t.history.observe(effective, time.Now()) }

// Each implements Reader. It leaves out the templates that are [Abandoned].
func (t *Table) Each(ctx context.Context, each func(*Connection) error) error {
	return t.read(ctx, true, each)
}

// Peek is like Each, for a caller that ignores Unbound. Without BPF, only the next Each after a new destination sets that.
func (t *Table) Peek(ctx context.Context, each func(*Connection) error) error {
	return t.read(ctx, false, each)
}

// read implements Each and Peek. binds means that the caller binds the unbound entries.
func (t *Table) read(ctx context.Context, binds bool, each func(*Connection) error) error {
	cost, err := timed(func() error { return t.each(ctx, binds, yielding(withoutAbandoned(t.services(), each))) })
	if err == nil {
		t.cost.Store(int64(cost))
	}
	return err
}

// Cost returns the CPU time of the last complete read, or 0 before the first one. While a read would wait for the BPF
// program to load, it is an hour.
func (t *Table) Cost() time.Duration {
	t.mu.Lock()
	loading := t.loading != nil
	t.mu.Unlock()
	if loading && !t.triesList(t.doubtful()) {
		return time.Hour
	}
	return time.Duration(t.cost.Load())
}

func (t *Table) each(ctx context.Context, binds bool, each func(*Connection) error) error {
	doubtful := t.doubtful()
	if t.quick && !doubtful {
		t.used.Store(&usage{name: "proc"})
		return t.list(ctx, binds, unlimited, each)
	}
	if t.triesList(doubtful) {
		t.used.Store(&usage{"proc", obstacle()})
		entries := 0
		err := t.list(ctx, binds, quickly, func(c *Connection) error { entries++; return each(c) })
		if compares := binds; compares && entries > twoPages && loadedBuckets() >= manyBuckets {
			// The list serves until the program is ready, because a planned move cannot wait for that.
			if loading, _ := t.beginLoading(); loading == nil {
				t.large.Store(true)
			}
		}
		if !errors.Is(err, ErrTooLarge) {
			return err
		}
		t.large.Store(true)
	}
	w, why := t.choose(ctx)
	if w != nil {
		t.used.Store(&usage{name: "bpf"})
		return w.each(ctx, each)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	t.used.Store(&usage{"proc", why})
	if t.quick {
		return t.list(ctx, binds, unlimited, each)
	}
	err := t.list(ctx, binds, patience, each)
	if errors.Is(err, ErrTooLarge) {
		return fmt.Errorf("%w, and a BPF program cannot read it: %w", err, why)
	}
	return err
}

// triesList reports whether a kernel before Linux 6.14 is first asked for its list.
func (t *Table) triesList(doubtful bool) bool {
	return t.source == Auto && !doubtful && !t.large.Load()
}

// currentOwners returns the owners of the newest table.
func (t *Table) currentOwners() *owners {
	o := t.owners.Load().of(t.services())
	t.owners.Store(o)
	return o
}

// doubtful reports whether the list in /proc may have entries whose service or forwarding method the table does not reveal.
func (t *Table) doubtful() bool {
	d := t.history.current()
	return t.currentOwners().overlap || len(d.changed)+len(d.older) > 0
}

// list reads the kernel's list. If the kernel needs more CPU time than limit, list returns ErrTooLarge
// without calling each: no kernel that needs a limit lists maxBuffered within it.
func (t *Table) list(ctx context.Context, binds bool, limit time.Duration, each func(*Connection) error) error {
	began, net := time.Now(), os.DirFS(path.Dir(listFile))
	l := &lister{owners: t.currentOwners(), doubts: t.history.current(), older: map[identity]bool{}}
	read := func(name string, parse func([]byte) error) error {
		lines, err := readList(ctx, net, name, limit, parse)
		if err != nil {
			return err
		}
		return parse(lines.Bytes())
	}
	name := originsFile
	if l.engines {
		name, l.local = path.Base(listFile), map[identity]bool{}
		err := read(originsFile, func(lines []byte) error {
			return (&lister{owners: &owners{}}).each(lines, func(c *Connection) error {
				if c.Local {
					l.local[c.identity()] = true
				}
				return nil
			})
		})
		if err != nil {
			return err
		}
	}
	remember := sync.OnceFunc(func() {
		effective := t.history.effective(l.table)
		t.mu.Lock()
		defer t.mu.Unlock()
		l.known = t.known
		if binds {
			t.known = effective
		}
	})
	if err := read(name, func(lines []byte) error { remember(); return l.each(lines, each) }); err != nil {
		return err
	}
	t.history.listed(began, l.older)
	return nil
}

// Used returns the reader of the last call of Each, "bpf" or "proc", and why a BPF program cannot read the table. The error
// is nil if this kernel needs no such program, or if nothing is known against one. Used loads nothing, and does not block.
func (t *Table) Used() (name string, why error) {
	u := t.used.Load()
	if u == nil {
		u = &usage{name: "proc"}
		if !t.quick && t.source == Proc {
			u.why = errSetting
		} else if !t.quick {
			u.why = obstacle()
		}
		t.used.CompareAndSwap(nil, u)
	}
	return u.name, u.why
}

// Source returns how Each reads the table: "bpf", or "proc" and why a BPF program cannot do it. The error
// is nil if the kernel needs no such program. The first call of Source or Each may take a second longer,
// because it loads the program.
func (t *Table) Source() (name string, why error) {
	w, why := t.choose(context.Background())
	if w != nil {
		return "bpf", nil
	}
	return "proc", why
}

// Close unloads the BPF program. Each must not be called afterwards.
func (t *Table) Close() error {
	t.mu.Lock()
	loading := t.loading
	t.mu.Unlock()
	if loading != nil {
		<-loading
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.walk == nil {
		return nil
	}
	return t.walk.close()
}

// choose returns the walk, or why the table must be read from /proc.
func (t *Table) choose(ctx context.Context) (*walk, error) {
	if t.quick && !t.doubtful() {
		return nil, nil
	}
	if t.source == Proc {
		return nil, errSetting
	}
	loading, err := t.beginLoading()
	if err != nil {
		return nil, err
	}
	if loading != nil {
		select {
		case <-loading:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.walk == nil || t.verified {
		return t.walk, t.why
	}
	if t.verified, err = t.walk.verify(ctx); err != nil {
		return nil, err
	}
	return t.walk, nil
}

// beginLoading tries to load the program only once each time the ip_vs module is loaded. It returns a channel that is closed when
// that attempt ends, or nil if it has ended.
func (t *Table) beginLoading() (<-chan struct{}, error) {
	module, err := os.Stat("/sys/module/ip_vs")
	if err != nil {
		return nil, err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if t.loading == nil && (t.module == nil || !os.SameFile(t.module, module)) {
		t.loading = make(chan struct{})
		go t.load(module)
	}
	return t.loading, nil
}

// load loads the BPF program. That takes a while, but its thread keeps the priority of the others. The
// garbage collector stops all threads and waits for the slowest, which on a busy host would cost the lease.
func (t *Table) load(module os.FileInfo) {
	walk, why := newWalk()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.walk != nil {
		_ = t.walk.close() // its addresses belong to the previous module
	}
	t.walk, t.why, t.module, t.verified = walk, why, module, false
	close(t.loading)
	t.loading = nil
}

// patient is a reader that fails when its context ends or its reads have used up a budget of thread CPU
// time. The caller is locked to the thread.
type patient struct {
	ctx context.Context
	io.Reader
	patience time.Duration // remaining budget
}

func (p *patient) Read(b []byte) (int, error) {
	if err := p.ctx.Err(); err != nil {
		return 0, err
	}
	if p.patience <= 0 {
		return 0, ErrTooLarge
	}
	began := threadTime()
	n, err := p.Reader.Read(b)
	p.patience -= threadTime() - began
	return n, err
}
