package natsync

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// minCapacity is the least number of entries for which a comparison has room. It grows with nf_conntrack_max.
	minCapacity = 1 << 22
	// largestRecord is the size of a record with IPv6, in bytes.
	largestRecord = 80
	// maxClosed is the number of closed connections in a comparison. They only keep their ports from being used too
	// soon, and at a high rate they are nearly all entries.
	maxClosed = 1 << 19
	// maxPause is well below minHalfClosed and maxRestored.
	maxPause = time.Minute
	// defaultUDP is the timeout of IPVS for UDP.
	defaultUDP = 300 * time.Second
)

var errMoved = errors.New("the owner has changed")

// A key is the hash of an entry or of a tuple, which needs a tenth of their memory.
type key uint64

var seed = maphash.MakeSeed()

func keyOf(t conntrack.Translation) key {
	request, reply := tuples(t)
	return request ^ reply
}

// tuples returns the keys of both directions. No two entries of a kernel share one.
func tuples(t conntrack.Translation) (request, reply key) {
	type tuple struct { // without pointers and padding, so that it is hashed in one piece
		from, to                   [16]byte
		protocol, fromPort, toPort uint16
	}
	hash := func(from, to netip.AddrPort) key {
		return key(maphash.Comparable(seed, tuple{from.Addr().As16(), to.Addr().As16(), uint16(t.Protocol), from.Port(), to.Port()}))
	}
	return hash(t.Client, t.Service), hash(t.Server, t.Source)
}

// A round is a comparison that is under way.
type round struct {
	touched  map[key]bool // the tuples about which the stream has said something newer than the owner's list; Keeper.mu guards it
	capacity int          // in entries
	partial  bool         // it has left out closed connections of this kernel
	crowded  bool         // this kernel may have evicted spare entries that the owner still has
}

// overrun reports whether the stream has changed both tuples of more entries than two full tables have.
func (r *round) overrun() bool { return len(r.touched)/4 >= r.capacity }

// touch keeps the comparisons from undoing a record. The caller holds k.mu.
func (k *Keeper) touch(t conntrack.Translation) {
	for r := range k.rounds {
		if request, reply := tuples(t); !r.overrun() {
			r.touched[request], r.touched[reply] = true, true
		}
	}
}

// A state is what changes during the life of an entry.
type state struct {
	timeout       uint32
	tcp           uint8
	scales        conntrack.Scales
	assured, used bool
	unscaled      bool
	slot          slot.ID
	stays         bool // the owner has the entry too, or it is closed and soon expires
}

// lags reports whether the copy needs the state of t. Its timeout may fall a little behind, so that a busy
// connection is not written in each round.
func (s state) lags(t conntrack.Translation) bool {
	return s.tcp != t.CopyState() || s.scales != t.Scales || s.unscaled || t.Assured && !s.assured ||
		t.Timeout > s.timeout && t.Timeout-s.timeout > max(t.Timeout/16, 2)
}

// Write sends the translations of those slots whose lease this host has to w: a slot.Set of eight bytes, then records.
func (k *Keeper) Write(ctx context.Context, w io.Writer, ids slot.Set) error {
	v, out := k.view.Load(), bufio.NewWriterSize(w, 64<<10)
	held := k.holding(ids)
	_, _ = out.Write(binary.BigEndian.AppendUint64(nil, uint64(held))) // Flush returns the error
	if held&v.translating() != 0 {
		flood := k.handshakes.flood(k.now())
		_, err := k.each(ctx, v, held, func(t conntrack.Translation) error {
			if flood && t.HalfOpen() {
				return nil
			}
			_, err := out.Write(conntrack.Record{Translation: t, Owner: true}.Append(out.AvailableBuffer()))
			return err
		})
		if err != nil {
			return err
		}
	}
	if k.holding(held) != held {
		return errMoved
	}
	return out.Flush()
}

// holding returns those of the slots whose lease this host has now.
func (k *Keeper) holding(ids slot.Set) slot.Set {
	for id := range ids.All() {
		ids = ids.With(id, id < slot.Count && k.cfg.Holds(id))
	}
	return ids
}

// each calls f for this kernel's translations in these slots, and reports whether it has left out closed ones.
func (k *Keeper) each(ctx context.Context, v *view, ids slot.Set, f func(conntrack.Translation) error) (partial bool, err error) {
	kernel, err := k.opened()
	if err != nil {
		return false, err
	}
	closed := 0
	c, err := walk(ctx, kernel, v, false, func(t conntrack.Translation, ours bool) (bool, error) {
		if !ours || !ids.Has(v.slot(t)) {
			return true, nil
		}
		if t.Closed() {
			if closed++; closed > k.maxClosed {
				return true, nil
			}
		}
		return true, f(t)
	})
	if err == nil {
		k.counted.Store(c)
	}
	return closed > k.maxClosed, err
}

// capacity returns the number of entries for which a comparison has room: all that this kernel could hold.
func (f fill) capacity() int { return max(minCapacity, f.limit, 2*f.entries) }

// Pause returns the longest time between two comparisons of a slot: only they keep a copy from expiring.
func (k *Keeper) Pause() time.Duration {
	v := k.view.Load()
	pause := min(v.udpTimeout()/4, maxPause)
	if tcp := time.Duration(v.table.Timeouts().TCP) * time.Second; tcp != 0 { // conntrack's timeout may be just as short
		pause = min(pause, max(tcp/4, maxPause/3))
	}
	for s := range v.table.Services() {
		if !s.SNAT.IsZero() && s.Key.Has(ipvs.UDP) { // a flow may be silent for its timeout less this pause
			return min(pause, maxPause/3)
		}
	}
	return pause
}

// Compare makes this kernel's translations in these slots like those of their owner. fetch opens what the owner's Write
// sends. Compare returns nil if none is missing afterwards.
func (k *Keeper) Compare(ctx context.Context, owner string, ids slot.Set, fetch func() (io.ReadCloser, error)) error {
	k.due.And(^uint64(ids))
	v, began := k.view.Load(), k.now()
	if ids &= v.translating(); ids == 0 {
		return nil
	}
	f, _ := k.count() // the pass reports a failure
	r := &round{touched: map[key]bool{}, capacity: f.capacity(), crowded: f.reaches(watchAt)}
	k.mu.Lock()
	k.rounds[r] = true
	k.mu.Unlock()
	defer func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.rounds, r)
	}()
	// This kernel comes first: what the owner lacks afterwards is not merely newer than its list.
	own := map[key]state{}
	var err error
	r.partial, err = k.each(ctx, v, ids, func(t conntrack.Translation) error {
		own[keyOf(t)] = state{
			timeout: t.Timeout, tcp: t.State, scales: t.Scales, unscaled: t.Unscaled, used: t.Used, assured: t.Assured,
			slot: v.slot(t), stays: t.Closed(),
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read this host's translations of source NAT: %w", err)
	}
	asked := k.now()
	told, err := receive(fetch, ids, int64(r.capacity)*largestRecord)
	if err == nil {
		err = k.repair(ctx, v, ids, r, own, told, asked)
	}
	if err == nil {
		err = k.removeStale(ctx, v, owner, ids, own, asked)
	}
	if err != nil {
		return fmt.Errorf("copy the owner's translations of source NAT: %w", err)
	}
	for id := range ids.All() {
		c := &k.slots[id]
		if last := c.refused.Load(); last != nil && (last.at >= began || !c.refused.CompareAndSwap(last, nil)) {
			err = refused(last.err)
		} else {
			c.proven.Store(int64(began))
		}
	}
	return err
}

// receive returns the records that Write has sent, if they cover these slots.
func receive(fetch func() (io.ReadCloser, error), ids slot.Set, maxBytes int64) ([]byte, error) {
	stream, err := fetch()
	if err != nil {
		return nil, err
	}
	var list bytes.Buffer
	_, err = list.ReadFrom(io.LimitReader(stream, maxBytes))
	switch err = errors.Join(err, stream.Close()); {
	case err != nil:
		return nil, err
	case int64(list.Len()) == maxBytes:
		return nil, fmt.Errorf("they take more than %d MiB, and do not fit into this host's table: raise net.netfilter.nf_conntrack_max", maxBytes>>20)
	case list.Len() < 8 || ids&^slot.Set(binary.BigEndian.Uint64(list.Bytes())) != 0:
		return nil, errMoved
	}
	return list.Bytes()[8:], nil
}

// repair gives the kernel the entries in told that it lacks, or that lag. asked is when the owner began its list.
func (k *Keeper) repair(ctx context.Context, v *view, ids slot.Set, r *round, own map[key]state, told []byte, asked time.Duration) error {
	var age uint32
	one := func(record conntrack.Record) error {
		t, id := record.Translation, v.slot(record.Translation)
		if !ids.Has(id) {
			return nil
		}
		s, found := own[keyOf(t)]
		if s.stays = true; found {
			own[keyOf(t)] = s
		}
		// A former owner's sequence numbers are stale. If the connection returned, conntrack would miss its ACKs and resets.
		// Those of the next owner are in use.
		action := conntrack.Force
		unwanted := t.Closed() && r.partial || t.Spare() && r.crowded
		if s.used && !t.Closed() && !k.arrives(v, id) {
			action = conntrack.Renew
		} else if found && !s.lags(t) || !found && unwanted {
			return nil
		}
		switch request, reply := tuples(t); {
		case k.cfg.Holds(id):
			return errMoved
		case r.overrun():
			return errors.New("they change faster than this host compares them")
		case t.Timeout > age && !r.touched[request] && !r.touched[reply]:
			t.Timeout -= age
			k.queue(t, action)
		}
		return ctx.Err()
	}
	var err error
	for len(told) > 0 && err == nil {
		age = uint32((k.now() - asked) / time.Second)
		told, err = k.batch(v, told, one)
	}
	return err
}

// removeStale deletes the entries that the same owner has lacked for moveTime. A younger one may be the next owner's.
// It is harmless until then, because repair has replaced all that share a tuple with one of the owner.
func (k *Keeper) removeStale(ctx context.Context, v *view, owner string, ids slot.Set, own map[key]state, asked time.Duration) error {
	var before, after [slot.Count]map[key]time.Duration
	k.mu.Lock()
	for id := range ids.All() {
		if c := &k.slots[id]; c.owner == owner {
			before[id] = c.absent
		}
		after[id] = map[key]time.Duration{}
	}
	k.mu.Unlock()
	stale, now := map[key]bool{}, k.now()
	for one, s := range own {
		switch since, known := before[s.slot][one]; {
		case s.stays:
		case s.used && !k.arrives(v, s.slot): // the move has ended it, which it would hide if the address returned
			stale[one] = true
		case !known:
			after[s.slot][one] = now
		case asked-since < moveTime:
			after[s.slot][one] = since
		default:
			stale[one] = true
		}
	}
	k.mu.Lock()
	for id := range ids.All() {
		k.slots[id].owner, k.slots[id].absent = owner, after[id]
	}
	k.mu.Unlock()
	if len(stale) == 0 {
		return nil
	}
	_, err := k.each(ctx, v, ids, func(t conntrack.Translation) error {
		if id := v.slot(t); stale[keyOf(t)] && !k.cfg.Holds(id) {
			k.mu.Lock()
			defer k.unlock()
			k.queue(t, conntrack.Remove)
		}
		return nil
	})
	return err
}

// Unproven returns the slots with source NAT for which no comparison has succeeded that began after since.
func (k *Keeper) Unproven(since time.Duration) slot.Set {
	ids := k.view.Load().translating()
	for id := range ids.All() {
		proven := time.Duration(k.slots[id].proven.Load())
		ids = ids.With(id, proven == 0 || proven < since)
	}
	return ids
}

// Refusal returns why this kernel lacks translations in one of these slots, or nil.
func (k *Keeper) Refusal(ids slot.Set) error {
	for id := range (ids & k.view.Load().translating()).All() {
		if last := k.slots[id].refused.Load(); last != nil && !k.cfg.Holds(id) {
			return refused(last.err)
		}
	}
	return nil
}

func refused(err error) error {
	if errors.Is(err, conntrack.ErrFull) {
		return fmt.Errorf("its kernel refuses translations of source NAT: %w; raise net.netfilter.nf_conntrack_max", err)
	}
	return fmt.Errorf("its kernel refuses translations of source NAT, which need the modules nf_conntrack_netlink and nf_nat: %w", err)
}
