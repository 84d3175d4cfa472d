package conns

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// applyTime is how long a kernel may still use a forwarding method that the table has replaced.
	applyTime = 5 * time.Second
	// maxRemoved is how many removed destinations a history remembers.
	maxRemoved = 1 << 14
)

// A place names a destination.
type place struct {
	service ipvs.ServiceKey
	server  netip.AddrPort
}

// An identity names an entry.
type identity struct {
	protocol        uint8
	client, virtual netip.AddrPort
	template        Flag
}

func (c *Connection) identity() identity {
	return identity{c.Protocol, c.Client, c.Virtual, c.Flags & Template}
}

// A history remembers changes of forwarding methods. A connection keeps the method with which it began, so the table
// does not have that of an older one.
type history struct {
	mu      sync.Mutex // never held during I/O
	table   ipvs.Table
	seen    bool                   // table is valid
	removed map[place]ipvs.Forward // the kernel revives their connections if they come back
	doubts  doubts
}

// doubts says which connections may have another forwarding method than their destination. The maps are immutable.
type doubts struct {
	changed map[place]time.Time // when; all its connections are in doubt until they have been listed
	older   map[identity]bool   // those that were listed then, and still exist
}

// observe takes the newest table.
func (h *history) observe(t ipvs.Table, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	changed := map[place]time.Time{}
	for have, want := range ipvs.Unshared(h.table, t) {
		if have != nil {
			if h.removed == nil || len(h.removed) > maxRemoved {
				h.removed = map[place]ipvs.Forward{}
			}
			for _, d := range have.Destinations {
				h.removed[place{have.Key, d.Addr}] = d.Forward
			}
		}
		if want == nil || len(h.removed) == 0 {
			continue
		}
		for _, d := range want.Destinations {
			p := place{want.Key, d.Addr}
			if former, ok := h.removed[p]; ok && former != d.Forward {
				changed[p] = now
			}
			delete(h.removed, p)
		}
	}
	if h.table, h.seen = t, true; len(changed) > 0 {
		all := map[place]time.Time{}
		maps.Copy(all, h.doubts.changed)
		maps.Copy(all, changed)
		h.doubts.changed = all
	}
}

// effective returns the newest table, or written if there is none.
func (h *history) effective(written ipvs.Table) ipvs.Table {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.seen {
		return h.table
	}
	return written
}

// current returns the doubts.
func (h *history) current() doubts {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.doubts
}

// listed takes the connections in doubt of a whole list, for which current was called at the time began.
func (h *history) listed(began time.Time, older map[identity]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.doubts = doubts{maps.Clone(h.doubts.changed), older}
	maps.DeleteFunc(h.doubts.changed, func(_ place, at time.Time) bool { return began.Sub(at) > applyTime })
}
