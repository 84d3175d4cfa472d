package natsync

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// maxBatch is the number of events in one message of the stream.
	maxBatch = 256
	// gather is the time in which events collect, because waking costs more than they do. The records of IPVS wait longer.
	gather = 20 * time.Millisecond
)

var errNoEvents = errors.New("the kernel reports no new entries: set net.netfilter.nf_conntrack_events=1, which needs CONFIG_NF_CONNTRACK_EVENTS")

// A listener is an open socket for events, with the goroutine that reads it.
type listener struct {
	*conntrack.Events
	ended       chan error
	marks, sent atomic.Uint32 // the newest mark, and the newest up to which the events have been sent
	losses      atomic.Uint32
	sentAnother notify.Change

	mu            sync.Mutex // held only while the socket joins or leaves groups
	onlyDeletions bool
}

// StandBy says whether this host neither has nor expects a lease. The call with false must return before the host accepts a
// packet for a VIP, also a relayed one. One goroutine calls it. It waits for no other work of k.
func (k *Keeper) StandBy(standby bool) {
	if standby {
		k.standbySince.CompareAndSwap(0, int64(k.now()))
		return
	}

	k.standbySince.Store(0)
	k.subscribe()
}

// subscribe spares a standby's kernel the events about the copies that k writes. A former owner listens for moveTime more,
// because its last packets may still make entries. Deletions always count; see restore.
func (k *Keeper) subscribe() {
	l := k.events.Load()
	if l == nil { // a new one hears everything
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()

	since := time.Duration(k.standbySince.Load())
	only := since != 0 && k.now()-since >= moveTime
	if only == l.onlyDeletions {
		return
	}

	l.onlyDeletions = only
	if l.OnlyDeletions(only) != nil {
		_ = l.Close() // listen reports that, replaces it, and tells the others of the gap
	}
}

// listen makes sure that the events are being read.
func (k *Keeper) listen() error {
	if l := k.events.Load(); l != nil && len(l.ended) > 0 {
		k.events.Store(nil)
		return errors.Join(<-l.ended, l.Close())
	} else if l == nil {
		kernel, err := k.opened()
		if err != nil {
			return nil // tend reports it
		}
		if _, _, err = kernel.Count(); err != nil { // loads the modules
			return nil
		}
		events, err := kernel.Listen()
		if err != nil {
			return err
		}
		l = &listener{Events: events, ended: make(chan error, 1)}
		k.events.Store(l)
		go func() { l.ended <- k.forward(l) }()
		k.cfg.Gap()
	}
	if value, _ := host.Sysctl("net/netfilter/nf_conntrack_events"); value == "" || value == "0" {
		return errNoEvents
	}
	return nil
}

// forward sends the events until l fails or is closed.
func (k *Keeper) forward(l *listener) error {
	room, places := make([]conntrack.Event, maxBatch), map[key]int{}
	for {
		batch, err := l.Read(room)
		if err != nil {
			return err
		}
		if records := k.records(batch.Events, places); len(records) > 0 {
			k.cfg.Send(records)
		}
		if batch.Lost {
			l.losses.Add(1)
			k.cfg.Gap()
			k.Missed()
		}
		if batch.Mark != 0 && int32(batch.Mark-l.sent.Load()) > 0 {
			l.sent.Store(batch.Mark)
			l.sentAnother.Tell()
		}
		if len(batch.Events) < maxBatch && !k.during(&k.leaving) && !k.during(&k.arriving) {
			k.moves.Sleep(context.Background(), k.gather)
		}
	}
}

// beginMove ends the gathering for the time of a planned move, in which a late translation costs a retransmission.
func (k *Keeper) beginMove(until *atomic.Int64) {
	until.Store(int64(k.now() + moveTime))
	k.moves.Send()
}

// Arrive announces a planned move to this host. It does not block.
func (k *Keeper) Arrive() { k.beginMove(&k.arriving) }

// arrives reports whether a slot may be moving to this host. The move that has brought its last lease is over.
func (k *Keeper) arrives(v *view, id slot.ID) bool {
	return k.during(&k.arriving) && time.Duration(k.arriving.Load())-moveTime > v.since[id]
}

func (k *Keeper) during(until *atomic.Int64) bool { return k.now() < time.Duration(until.Load()) }

// records handles events, and returns what the others need. An entry's newer state takes the place of its older one,
// which keeps the order: no other entry has had its tuples in between. places is only for reuse.
func (k *Keeper) records(events []conntrack.Event, places map[key]int) (records []byte) {
	clear(places)
	v, now := k.view.Load(), k.now()
	held := k.holding(v.translating())

	var last struct { // most events belong to the same service as the one before
		target
		service *ipvs.Service
		owner   bool
	}
	for _, e := range events {
		if to := (target{e.Protocol, e.Service}); to != last.target {
			last.target, last.service, last.owner = to, v.table.ServiceFor(ipvs.Protocol(e.Protocol), e.Service), held.Has(v.slot(e.Translation))
		}
		if !v.translates(last.service, e.Source.Addr()) {
			continue
		}

		if e.New {
			k.meter.count(target{e.Protocol, e.Server})
		}
		if k.handshakes.note(e, now) {
			k.wake.Send()
		}
		if e.HalfOpen() && k.handshakes.flood(now) {
			continue
		}
		r, tell := k.handle(e, last.owner)
		if !tell {
			continue
		}
		one := keyOf(e.Translation)
		if at, found := places[one]; found && !e.New {
			r.Append(records[:at])
		} else {
			places[one], records = len(records), r.Append(records)
		}
		if e.Gone {
			delete(places, one)
		}
	}
	return records
}

// handle returns the record of an event, and whether the others need it. A director without the lease tells only of the
// connections that it opens: the next owner does so in a planned move.
func (k *Keeper) handle(e conntrack.Event, owner bool) (r conntrack.Record, tell bool) {
	r = conntrack.Record{Translation: e.Translation, Gone: e.Gone, Owner: owner}
	switch udp := e.Protocol == unix.IPPROTO_UDP; {
	case e.Gone && !owner && !e.Closed():
		// IPVS deletes the entry whenever it replaces its own copy, as when a client uses a port again.
		k.restore(e.Translation)
	case e.New && udp:
		// A server cannot tell two flows from the same port apart, so a full table must not free that of a live one.
		if kernel, err := k.opened(); err == nil {
			_ = kernel.Assure(e.Translation) // tend repeats it, and reports the error
		}
		r.Assured = true
	}
	if e.Gone || e.Closed() || e.HalfClosed() {
		return r, owner
	}
	return r, e.New || e.Established()
}

// Drain reports whether all earlier changes of this kernel were given to Config.Send before ctx ended.
func (k *Keeper) Drain(ctx context.Context) bool {
	l := k.events.Load()
	if l == nil {
		return false
	}
	k.beginMove(&k.leaving)
	losses, mark := l.losses.Load(), l.marks.Add(1)
	if l.Mark(mark) != nil {
		return false
	}
	for {
		changed := l.sentAnother.Next()
		if int32(l.sent.Load()-mark) >= 0 {
			return l.losses.Load() == losses
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}
