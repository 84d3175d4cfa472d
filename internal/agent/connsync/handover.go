package connsync

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// newest is the age of the connections that a planned move hands over without prompt sync, in seconds since
// their last packet. The master daemon of the kernel then sends a connection after up to 3 s.
const newest = 5

var errNoBackup = errors.New("no backup daemon is running")

// heirs are the directors to which slots are moving. Slots that move together share the work.
type heirs struct {
	mu   sync.Mutex
	byID map[string]*heir
}

type heir struct {
	callers         int
	slots           atomic.Uint64 // a slot.Set
	handOver, flush peers.Shared[bool]
}

// join returns the heir with that id. The caller must call leave.
func (h *heirs) join(id string) (one *heir, leave func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byID == nil {
		h.byID = map[string]*heir{}
	}
	one = cmp.Or(h.byID[id], &heir{})
	h.byID[id] = one
	one.callers++
	return one, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if one.callers--; one.callers == 0 {
			delete(h.byID, id)
		}
	}
}

// handOver returns the result of a call of give that began after this call did, and whose slots include id.
func (h *heirs) handOver(ctx context.Context, id slot.ID, next string, give func(slot.Set) bool) bool {
	one, leave := h.join(next)
	defer leave()
	one.slots.Or(uint64(slot.Of(id)))
	given, _ := one.handOver.Ask(ctx, "", func() (bool, error) { return ctx.Err() == nil && give(slot.Set(one.slots.Load())), nil })
	return given
}

// HandOverSlot gives the node with the id next, which is about to own a slot, the connections of that slot that it does
// not know yet. It takes at most limit, and reports whether next lacks none.
func (s *Sync) HandOverSlot(ctx context.Context, id slot.ID, next string, limit time.Duration) (complete bool) {
	if s.table == nil || !synchronises(s.replica.Merged()) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return s.heirs.handOver(ctx, id, next, func(slots slot.Set) bool {
		moves := inSlots(s.replica.Merged(), s.replica.State().Slots(), slots)
		moving := part{s, func(_ ipvs.Table, c *conns.Connection) bool { return moves(c) }}
		if !s.sender.CanFlush(next) {
			given := s.give(ctx, next, moving, limit)
			translated := !s.replica.Merged().UsesSNAT() || s.drainTranslations(ctx) && s.sender.Confirm(ctx, next)
			return translated && given
		}
		// The handshakes come first, because the daemon sends those that complete meanwhile.
		given := s.give(ctx, next, conns.Opening(moving), limit/2)
		return s.Flush(ctx, next) && given
	})
}

// inSlots returns a function that reports whether an entry belongs to one of the slots.
func inSlots(t ipvs.Table, m *slot.Map, slots slot.Set) func(*conns.Connection) bool {
	return func(c *conns.Connection) bool {
		a, addressed := addressOf(t, c)
		return !addressed || c.Virtual != ipvs.NudgeAddress && t.AnycastOf(a) == nil && slots.Has(m.Home(a))
	}
}

// Flush makes the master daemon send what it holds, and reports whether the node with the id next has taken in
// that, and the translations of source NAT, before ctx ended.
func (s *Sync) Flush(ctx context.Context, next string) bool {
	if s.sender == nil {
		return false
	}
	one, leave := s.heirs.join(next)
	defer leave()
	confirmed, _ := one.flush.Ask(ctx, "", func() (bool, error) {
		connections := s.sender.Flush(ctx, next)
		return s.drainTranslations(ctx) && s.sender.Confirm(ctx, next) && connections, nil
	})
	return confirmed
}

// give sends the newest connections in table to next, if reading them takes less than limit. It reports whether
// that were all of them.
func (s *Sync) give(ctx context.Context, next string, table conns.Reader, limit time.Duration) bool {
	if s.table.Cost() > limit {
		return false
	}
	records, complete, err := conns.Newest(ctx, table, newest, peer.MaxRequest)
	if err == nil && len(records) > 0 {
		_, err = s.node.Call(ctx, next, peers.TakeOver, records)
	}
	if err != nil {
		s.log.Debug("hand over the newest connections", "error", err)
	}
	return complete && err == nil
}

// TakeOver gives this host's kernel the connections that the former owner hands over, except those of slots that are
// here already: its own are newer. The backup daemon is still running at that time; see syncd.FlushTime.
func (s *Sync) TakeOver(ctx context.Context, records []byte) error {
	daemon := s.backup()
	if s.standby == nil || daemon == (ipvs.Daemon{}) {
		return errNoBackup
	}
	state := s.replica.State()
	awaited := state.Slots().InUse() &^ s.leases()
	if awaited == 0 {
		return errors.New("this director is already active")
	}
	return s.standby.TakeOnly(ctx, daemon, records, inSlots(state.Effective().Merged(), state.Slots(), awaited))
}

// Peek reads this kernel's connections; see conns.Table.Peek. The kernel must not be a fake.
func (s *Sync) Peek(ctx context.Context, each func(*conns.Connection) error) error {
	return s.table.Peek(ctx, each)
}

// Connections returns a Reader of this kernel's connections, or nil if the kernel is a fake.
func (s *Sync) Connections() conns.Reader {
	if s.table == nil {
		return nil
	}
	return s.table
}

// End makes connections of this host's kernel expire. Like TakeOver, it needs the backup daemon.
func (s *Sync) End(ctx context.Context, list []conns.Connection) error {
	daemon := s.backup()
	if daemon == (ipvs.Daemon{}) {
		return errNoBackup
	}
	return s.standby.End(ctx, daemon, list)
}
