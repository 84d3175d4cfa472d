package roleevents

import (
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
)

// A vipWatch turns the keeper's counters into events: at most one of each kind per repeatLimit.
type vipWatch struct {
	fence, lapse, address, foreign counterWatch

	kind vip.FenceKind // at the last look that left no event about the fence untold
}

type counterWatch struct {
	told uint64
	next time.Duration // earliest time of the next event
	late bool          // an event is due then
}

// look returns the events for what the keeper has counted since the last call.
func (w *vipWatch) look(now time.Duration, s vip.Status) (told []api.Event) {
	note := func(c *counterWatch, count uint64, kind, format string, args ...any) {
		fresh := count - c.told
		if c.late = fresh > 0 && now < c.next; fresh == 0 || c.late {
			return
		}
		c.told, c.next = count, now+repeatLimit
		cause := fmt.Sprintf(format, args...)
		if fresh > 1 {
			cause += fmt.Sprintf(" (the last of %d)", fresh)
		}
		told = append(told, api.Event{Kind: kind, Cause: cause})
	}
	name := "nftables"
	if s.FenceKind == vip.BPF {
		name = "BPF"
	}
	if w.kind == vip.BPF && s.FenceKind == vip.NFT {
		note(&w.fence, s.FenceRebuilt, events.FenceRebuilt, "the nftables fence has replaced the BPF fence: %s", s.FenceReason)
	} else {
		note(&w.fence, s.FenceRebuilt, events.FenceRebuilt, "another program changed the %s fence; the fence was rebuilt", name)
	}
	if !w.fence.late {
		w.kind = s.FenceKind
	}
	note(&w.lapse, s.FenceLapses, events.FenceLapsed, "the %s fence blocked the VIPs for %s during a valid lease, because its renewal came too late", name, s.FenceLapse.Round(time.Millisecond))
	note(&w.address, s.AddressesRepaired, events.AddressRestored, "another program removed the VIP %s, or it expired while the kernel was busy; the VIP was restored", s.Repaired)
	note(&w.foreign, s.ForeignAnnouncements, events.ForeignAnnouncement, "%s announced the VIP %s; this node announced the VIP again", s.Foreign.MAC, s.Foreign.Address)
	return told
}

func (w *vipWatch) wait(now time.Duration) time.Duration {
	wait := time.Hour
	for _, c := range []counterWatch{w.fence, w.lapse, w.address, w.foreign} {
		if c.late {
			wait = min(wait, max(c.next-now, 0))
		}
	}
	return wait
}
