// Package rivals finds other hosts that keep answering for the VIPs of this owner. A plain host never announces its
// addresses, so the owner has to ask. The result is only a fault for people: no move would end such a conflict.
package rivals

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	beat      = 5 * time.Second // new and contested addresses are asked for at each
	idleBeats = 4               // the others only at one of so many
	goneAfter = 3               // beats without a sign of the other host; more than lie between an agent's announcements
	maxAsked  = 64              // at one beat, of the contested addresses and of the others; the rest wait their turn
)

// Config holds what a Watcher needs.
type Config struct {
	Role   role.Reader
	Status func() vip.Status
	// Ask is vip.Keeper.Contested.
	Ask    func(ctx context.Context, all []vip.Address, isVIP func(netip.Addr) bool) (map[netip.Addr]net.HardwareAddr, error)
	Logger *slog.Logger
}

// A Watcher watches the VIPs that this host owns.
type Watcher struct {
	cfg   Config
	fault atomic.Pointer[fault.Fault]

	owned   map[netip.Addr]*record
	beats   int
	heard   uint64 // vip.Status.ForeignAnnouncements at the last beat
	failing bool   // the last questions could not be asked
}

// A record is what is known about one VIP since this host took it.
type record struct {
	asked       int    // the last beat with a question; 0: none yet
	mac         string // of the other host; "": there is none
	first, last time.Time
	missed      int // questions since last
}

// New returns a Watcher.
func New(c Config) *Watcher { return &Watcher{cfg: c} }

// Fault returns the fault of the contested VIPs, or nil.
func (w *Watcher) Fault() *fault.Fault {
	f := w.fault.Load()
	if f != nil && f.Since.IsZero() { // it must not become serious by the mere passing of time
		young := *f
		young.Since = time.Now()
		return &young
	}
	return f
}

// Run watches until ctx ends, and returns nil.
func (w *Watcher) Run(ctx context.Context) error {
	for notify.Sleep(ctx, quiet.UntilBeat(beat)) {
		w.look(ctx)
		w.fault.Store(w.judge())
	}
	return nil
}

// look brings the records up to date.
func (w *Watcher) look(ctx context.Context) {
	w.beats++
	status, placed := w.cfg.Status(), cmp.Or(w.cfg.Role.Get().VIPs, &ingress.Placement{}).Addresses
	asked := w.due(placed, status)
	var found map[netip.Addr]net.HardwareAddr
	if len(asked) > 0 {
		var err error
		found, err = w.cfg.Ask(ctx, asked, func(a netip.Addr) bool {
			return slices.ContainsFunc(placed, func(v vip.Address) bool { return v.Addr() == a })
		})
		if err != nil && !w.failing && ctx.Err() == nil && !errors.Is(err, context.Canceled) {
			w.cfg.Logger.Warn("cannot ask whether other hosts answer for the VIPs", "error", err)
		}
		w.failing = err != nil
	}
	now := time.Now()
	for _, a := range asked {
		r := w.owned[a.Addr()]
		if r.asked = w.beats; found[a.Addr()] != nil {
			r.see(found[a.Addr()].String(), now)
		} else if !w.failing {
			r.missed++
		}
	}
	if r := w.owned[status.Foreign.Address]; r != nil && status.ForeignAnnouncements != w.heard { // a host may announce without answering
		r.see(status.Foreign.MAC, now)
	}
	w.heard = status.ForeignAnnouncements
}

func (r *record) contested() bool { return r.mac != "" && r.missed < goneAfter }

func (r *record) see(mac string, now time.Time) {
	if !r.contested() {
		r.first = now
	}
	r.mac, r.last, r.missed = mac, now, 0
}

// due forgets the addresses that this host no longer owns, and returns those to ask for.
func (w *Watcher) due(placed []vip.Address, status vip.Status) []vip.Address {
	before := w.owned
	w.owned = make(map[netip.Addr]*record, len(before))
	var contested, others []vip.Address
	for _, a := range placed {
		if !status.Slot(a.Slot).Owner {
			continue
		}
		r := before[a.Addr()]
		if r == nil {
			r = &record{}
		}
		if w.owned[a.Addr()] = r; r.contested() {
			contested = append(contested, a)
		} else if r.asked == 0 || w.beats%idleBeats == 0 {
			others = append(others, a)
		}
	}
	oldest := func(list []vip.Address) []vip.Address {
		slices.SortStableFunc(list, func(a, b vip.Address) int { return w.owned[a.Addr()].asked - w.owned[b.Addr()].asked })
		return list[:min(len(list), maxAsked)]
	}
	return slices.Concat(oldest(contested), oldest(others))
}

// judge returns the fault, with a Since only if the other host has been seen for the whole period of grace. A single
// sign is no fault: in a move, it may be the next owner's.
func (w *Watcher) judge() *fault.Fault {
	var young, lasting []netip.Addr
	for a, r := range w.owned {
		if lasted := r.last.Sub(r.first); r.contested() && lasted >= fault.VIPContested.Rule().AlertAfter.Active {
			lasting = append(lasting, a)
		} else if r.contested() && lasted > 0 {
			young = append(young, a)
		}
	}
	list := lasting
	if list == nil {
		list = young
	}
	if list == nil {
		return nil
	}
	a := slices.MinFunc(list, netip.Addr.Compare)
	f := &fault.Fault{
		Code: fault.VIPContested, Subject: fault.Subject{Address: a}, Object: "vip " + a.String(), More: len(list) - 1,
		Message: fmt.Sprintf("another host (%s) answers for the address too, so clients may reach the wrong one", w.owned[a].mac),
		Remedy:  "remove the address from that host, or let it join this cluster; if the address is rightly there: ipvs-ha vip delete " + a.String(),
	}
	if lasting != nil {
		f.Since = w.owned[a].first
	}
	return f
}
