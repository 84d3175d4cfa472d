// Package natsync keeps the translations of source NAT alike on all directors. IPVS does not know the port that a server
// sees, so a connection survives a move only with its conntrack entry.
//
// The package has no transport and no schedule of its own:
//   - events.go turns this kernel's changes into records, which livesync streams;
//   - handshakes.go notices floods of SYNs;
//   - take.go decides what another director's record may change;
//   - compare.go repairs the differences to an owner, in each round of a conns.Follower;
//   - pass.go counts the entries, and evicts those that room.go gives up;
//   - usage.go measures the limits, and reports the faults;
//   - demand.go says how many source addresses the traffic needs.
//
// No copy outlives its original by design: it would get the answers for the next client with that port.
package natsync

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Kernel is a *conntrack.Table.
type Kernel interface {
	Each(func(conntrack.Translation) error) error
	EachEntry(func(conntrack.Translation) error) error
	Apply([]conntrack.Change)
	Remove(conntrack.Translation) error
	Assure(conntrack.Translation) error
	Count() (entries, limit int, err error)
	Listen() (*conntrack.Events, error)
	io.Closer
}

// Config holds what a Keeper needs. The functions must be quick, and all are required.
type Config struct {
	Open  func() (Kernel, error)
	Local func() (map[netip.Addr]bool, error) // the addresses of this host
	Holds func(slot.ID) bool                  // this host has the lease now
	Send  func(records []byte)                // to all other directors; it may keep them
	Gap   func()                              // tells them that records are missing
	Hurry func()                              // asks for a comparison soon
	Flood func()                              // the half-open entries have doubled, so Evictable should be read at once
}

// A Keeper is the only writer of this kernel's copies of translations. It opens no socket while the table has no source
// NAT. It is safe for concurrent use.
type Keeper struct {
	cfg        Config
	now        func() time.Duration
	gather     time.Duration
	maxClosed  int
	view       atomic.Pointer[view] // Set writes it
	wake       notify.Ping          // the view has changed
	due        atomic.Uint64        // a slot.Set: see Due
	report     atomic.Pointer[report]
	counted    atomic.Pointer[census] // by a comparison, until Run takes it
	handshakes handshakes
	foreign    atomic.Int64 // see census; Run writes it
	meter      meter
	events     atomic.Pointer[listener] // nil = none; Run writes it
	slots      [slot.Count]copies

	leaving, arriving atomic.Int64 // until when a planned move from or to this host may last, since boot
	moves             notify.Ping  // one has begun
	standbySince      atomic.Int64 // since boot; 0 = this host may own a VIP; StandBy writes it

	mu     sync.Mutex // held for one batch of entries, and never while the network is used
	kernel Kernel     // nil = not open
	local  map[netip.Addr]bool
	rounds map[*round]bool    // that are under way
	queued []conntrack.Change // empty while mu is free
	recent recent
}

// copies is the state of the copies of one slot.
type copies struct {
	proven  atomic.Int64            // when the last comparison that left none missing began, since boot
	refused atomic.Pointer[refusal] // nil = the kernel has accepted all since such a comparison

	// Keeper.mu guards these.
	deferred   []conntrack.Record    // wait for the end of this host's lease
	deferredAt time.Duration         // when the newest of them came
	owner      string                // of the last comparison
	absent     map[key]time.Duration // since when that owner has lacked these entries
}

// A refusal is an entry that the kernel has not accepted.
type refusal struct {
	err error
	at  time.Duration
}

// New returns a Keeper with an empty table.
func New(c Config) *Keeper {
	k := &Keeper{cfg: c, now: boottime.Now, gather: gather, maxClosed: maxClosed, wake: notify.NewPing(), moves: notify.NewPing(), rounds: map[*round]bool{}}
	k.view.Store(newView(newServices(ipvs.Table{}), nil))
	return k
}

// A view is what a Keeper knows about the cluster. It is immutable.
type view struct {
	*services
	slots *slot.Map
	held  slot.Set
	since [slot.Count]time.Duration // when this host last got each lease

	translating func() slot.Set // the slots that have a service with source NAT
}

func newView(s *services, slots *slot.Map) *view {
	return &view{services: s, slots: slots, translating: sync.OnceValue(func() (ids slot.Set) {
		if s.table.UsesSNAT() {
			for service := range s.table.Services() {
				if !service.SNAT.IsZero() {
					ids |= slot.Of(slots.Home(service.Key.Addr))
				}
			}
		}
		return ids
	})}
}

// services says which translations belong to a table.
type services struct {
	table ipvs.Table
	vips  func() map[netip.Addr]bool
	udp   func() []netip.Addr // the addresses of the UDP services with source NAT
}

func newServices(t ipvs.Table) *services {
	s := &services{table: t}
	s.vips = sync.OnceValue(func() map[netip.Addr]bool {
		vips := map[netip.Addr]bool{}
		for _, v := range t.OwnedVIPs() {
			vips[v.Prefix.Addr()] = true
		}
		return vips
	})
	s.udp = sync.OnceValue(func() (list []netip.Addr) {
		for service := range t.Services() {
			if service.Key.Has(ipvs.UDP) && !service.SNAT.IsZero() {
				list = append(list, service.Key.Addr)
			}
		}
		return slices.Compact(list)
	})
	return s
}

// has reports whether t is from a service with source NAT, and not from another program's rule. Its source may be one
// that the service had earlier.
func (s *services) has(t conntrack.Translation) bool {
	return !t.Foreign && s.translates(s.table.ServiceFor(ipvs.Protocol(t.Protocol), t.Service), t.Source.Addr())
}

// translates reports whether a service, which may be nil, can have given a connection that source.
func (s *services) translates(service *ipvs.Service, source netip.Addr) bool {
	return service != nil && !service.SNAT.IsZero() && (s.vips()[source] || slices.Contains(service.SourceAddresses(), source))
}

func (s *services) udpTimeout() time.Duration {
	return cmp.Or(time.Duration(s.table.Timeouts().UDP)*time.Second, defaultUDP)
}

func (v *view) slot(t conntrack.Translation) slot.ID { return v.slots.Home(t.Service.Addr()) }

// Set gives k the newest table, and the slots whose lease this host has. One goroutine calls it. It does not block.
func (k *Keeper) Set(t ipvs.Table, slots *slot.Map, held slot.Set) {
	old := k.view.Load()
	same := old.table.Same(t)
	if same && old.slots == slots && old.held == held {
		return
	}
	services := old.services
	if !same {
		services = newServices(t)
	}
	v := newView(services, slots)
	v.held, v.since = held, old.since
	for id := range (held &^ old.held).All() {
		v.since[id] = k.now()
	}
	k.view.Store(v)
	if t.UsesSNAT() || old.table.UsesSNAT() {
		k.wake.Send()
		k.Missed() // records may have come before their service, or while this host had their lease
	}
}

// OwnedFor returns the addresses of the UDP services with source NAT whose lease this host has had for at least that long.
func (k *Keeper) OwnedFor(least time.Duration) (list []netip.Addr) {
	v, now := k.view.Load(), k.now()
	for _, a := range v.udp() {
		if id := v.slots.Home(a); v.held.Has(id) && now-v.since[id] >= least {
			list = append(list, a)
		}
	}
	return list
}

// Missed tells k that records of another director are missing.
func (k *Keeper) Missed() {
	if v := k.view.Load(); v.table.UsesSNAT() {
		k.due.Or(uint64(v.slots.InUse() &^ v.held))
		k.cfg.Hurry()
	}
}

// Due returns the slots that should be compared soon.
func (k *Keeper) Due() slot.Set { return slot.Set(k.due.Load()) & k.view.Load().translating() }

// Run sends this kernel's changes, measures the limits, makes room, and deletes the translations of services that have
// lost source NAT, until ctx ends. All other entries then stay. It returns nil.
func (k *Keeper) Run(ctx context.Context) error {
	defer k.close()
	tended := k.view.Load().services // all its translations may still be in the kernel
	var r room
	var told int // half-open entries at the last call of Flood, or fewer since
	for ctx.Err() == nil {
		v := k.view.Load()
		if !v.table.UsesSNAT() && !tended.table.UsesSNAT() {
			k.close()
			r = room{}
			select {
			case <-ctx.Done():
			case <-k.wake:
			}
			continue
		}
		k.resume(v.slots.InUse())
		k.subscribe()

		f, _ := k.count() // tend reports a failure
		told = min(told, f.halfOpen)
		if f.halfOpen >= max(2*told, watchEvery) {
			told = f.halfOpen
			k.cfg.Flood()
		}

		// The census of a comparison spares a pass, unless that would also have to delete entries.
		changed, counted := tended != v.services, k.counted.Swap(nil)
		if changed || f.reaches(evictAt) || r.lacksPorts(f) {
			counted = nil
		}

		if r.due(f, k.now(), changed) || counted != nil {
			deaf := k.listen()
			result, err := k.tend(ctx, v, tended, &r, f, counted)
			if err == nil {
				tended = v.services
			}
			result.failure = errors.Join(err, deaf)
			k.report.Store(&result)
			if !tended.table.UsesSNAT() && !v.table.UsesSNAT() {
				continue
			}
		}

		pause := time.Second
		if f.reaches(watchAt) {
			pause = watchPause
		}
		k.wake.Sleep(ctx, quiet.UntilBeat(pause))
	}
	return nil
}

// open returns the kernel. The caller holds k.mu.
func (k *Keeper) open() (Kernel, error) {
	if k.kernel != nil {
		return k.kernel, nil
	}
	local, err := k.cfg.Local()
	if err != nil {
		return nil, err
	}
	kernel, err := k.cfg.Open()
	if err != nil {
		return nil, err
	}
	k.kernel, k.local = kernel, local
	return kernel, nil
}

// opened is open for a caller without k.mu.
func (k *Keeper) opened() (Kernel, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.open()
}

// close closes the sockets, and forgets all about the copies.
func (k *Keeper) close() {
	if l := k.events.Swap(nil); l != nil {
		_ = l.Close() // it only reads
		k.moves.Send()
		<-l.ended
	}
	k.report.Store(nil)
	k.handshakes.halfOpen.Store(0)
	k.foreign.Store(0)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.kernel != nil {
		_ = k.kernel.Close() // nothing is buffered
		k.kernel = nil
	}
	k.recent, k.queued = nil, nil
	for i := range k.slots {
		c := &k.slots[i]
		c.deferred, c.absent = nil, nil
		c.refused.Store(nil)
	}
}
