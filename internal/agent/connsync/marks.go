package connsync

import (
	"context"
	"encoding/binary"
	"maps"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// markMemory is how long a mark has a home after its last connection. A director that has started knows
// only the current connections, and all directors should agree.
const markMemory = 2 * time.Minute

// A markUse is a persistent firewall-mark service, and a VIP at which it had a connection. The zero address stands for all
// addresses without a single owner.
type markUse struct {
	service ipvs.ServiceKey
	vip     netip.Addr
}

// markUses says when each use was last seen, since boot. It is immutable.
type markUses map[markUse]time.Duration

// markHomes has a VIP for each mark whose connections all belong to one group. The owner of that group has the originals of
// the mark's templates. Only the connections reveal it, because the operator's own rules set the mark.
type markHomes map[ipvs.ServiceKey]netip.Addr

func (uses markUses) homes(t ipvs.Table, now time.Duration) markHomes {
	homes, recent := markHomes{}, map[ipvs.ServiceKey]bool{}
	for use, at := range uses {
		recent[use.service] = recent[use.service] || now-at <= markMemory
		other, seen := homes[use.service]
		if scattered := seen && (!other.IsValid() || t.GroupOf(other) != t.GroupOf(use.vip)); scattered {
			homes[use.service] = netip.Addr{}
		} else {
			homes[use.service] = use.vip
		}
	}
	maps.DeleteFunc(homes, func(k ipvs.ServiceKey, _ netip.Addr) bool { return !recent[k] })
	return homes
}

// addressOf is like the function addressOf, but also knows the templates of the marks in h.
func (h markHomes) addressOf(t ipvs.Table, c *conns.Connection) (a netip.Addr, known bool) {
	if a, known = addressOf(t, c); known || len(h) == 0 {
		return a, known
	}
	mark := c.Virtual.Addr()
	a = h[ipvs.ServiceMarked(ipvs.FamilyOf(mark), binary.BigEndian.Uint32(mark.AsSlice()))]
	return a, a.IsValid()
}

// markHomes returns the homes of the marks, or nil if no mark is in use.
func (s *Sync) markHomes() markHomes {
	uses := s.marks.Load()
	if uses == nil || len(*uses) == 0 {
		return nil
	}
	return uses.homes(s.replica.Merged(), boottime.Now())
}

// A markReader reads this kernel's table for the Renewer, and notes the uses of the marks on the way.
type markReader struct{ *Sync }

// Each implements conns.Reader.
func (r markReader) Each(ctx context.Context, each func(*conns.Connection) error) error {
	table, now := r.replica.Merged(), boottime.Now()
	if len(table.Groups()) == 0 {
		r.marks.Store(nil)
		return r.table.Peek(ctx, each)
	}
	uses := markUses{}
	if last := r.marks.Load(); last != nil {
		uses = maps.Clone(*last)
		maps.DeleteFunc(uses, func(use markUse, seen time.Duration) bool { // once its templates have ended
			s := table.Service(use.service)
			return s == nil || now-seen > time.Duration(s.Persistence.Timeout)*time.Second+markMemory
		})
	}
	defer r.marks.Store(&uses)
	vips := map[netip.Addr]netip.Addr{}
	for _, v := range table.OwnedVIPs() {
		vips[v.Prefix.Addr()] = v.Prefix.Addr()
	}
	return r.table.Peek(ctx, func(c *conns.Connection) error {
		if c.Mark != 0 && c.Flags&conns.Template == 0 {
			key := ipvs.ServiceMarked(ipvs.FamilyOf(c.Client.Addr()), c.Mark)
			if s := table.Service(key); s != nil && s.Persistence.Timeout != 0 {
				uses[markUse{key, vips[c.Virtual.Addr()]}] = now
			}
		}
		return each(c)
	})
}
