// Package resetguard keeps a director from resetting a connection to an anycast service that has just moved to it, and whose
// sync record is still on its way. If all these services use mh, sloppy_tcp does that instead: see package reconcile.
package resetguard

import (
	"context"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/grouped"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// interval is the time between checks of the host's ruleset.
const interval = time.Second

// Config holds what a Keeper needs.
type Config struct {
	Table   func() (t ipvs.Table, known bool) // until it is known, the guard of an earlier run stays
	Changed func() <-chan struct{}            // closed when Table may have changed
	Logger  *slog.Logger

	// StandIn reports whether the kernel has another scheduler than the table for an anycast service. It may be nil.
	StandIn func() bool
}

// A Keeper maintains a guard while the table needs one.
type Keeper struct {
	cfg   Config
	fault atomic.Pointer[fault.Fault]

	// These belong to Run.
	guard    guard
	services grouped.TCP
	written  bool // the last attempt succeeded
	wanted   bool // in that attempt
}

// New returns a Keeper. It does not touch the host.
func New(c Config) *Keeper { return &Keeper{cfg: c} }

// Fault returns why the guard is not as the table needs it, or nil.
func (k *Keeper) Fault() *fault.Fault { return k.fault.Load() }

// Run maintains the guard until ctx ends. The guard then stays, like the reserve addresses.
func (k *Keeper) Run(ctx context.Context) error {
	defer k.guard.Close()
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		changed := k.cfg.Changed()
		if table, known := k.cfg.Table(); known {
			k.update(table)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-tick.C:
		}
	}
}

// update makes the host's guard match the table.
func (k *Keeper) update(table ipvs.Table) {
	changed := k.services.Follow(table)
	standIn := k.services.Hashed() && k.cfg.StandIn != nil && k.cfg.StandIn()
	wanted := (k.services.Stateful() || standIn) && !table.Sync().Disabled // without sync no record will come
	groups := len(table.Anycast()) > 0
	if k.written && wanted == k.wanted && !(wanted && changed) && (!groups || k.guard.Check(strayTable) == nil) {
		return
	}
	var err error
	if wanted {
		var list []netip.AddrPort
		for key := range k.services.Keys() {
			list = append(list, netip.AddrPortFrom(key.Addr, key.Port))
		}
		err = k.guard.Build(list)
	} else {
		err = k.guard.Remove()
	}
	if !groups {
		k.guard.Close()
	}
	if err != nil && !groups && !k.wanted { // nothing suggests that this host has a guard, and it need not allow nftables
		err = nil
	}
	k.written, k.wanted = err == nil, wanted || k.wanted && err != nil
	k.report(err, wanted)
}

func (k *Keeper) report(err error, wanted bool) {
	if err == nil {
		k.fault.Store(nil)
		return
	}
	f := fault.Fault{
		Code: fault.Anycast, Since: time.Now(), Message: "young connections that move to this director are reset: " + err.Error(),
		Remedy: "load the kernel module nf_tables, or use the scheduler mh for all TCP services of the groups",
	}
	if !wanted {
		f.Message, f.Remedy = err.Error(), "run: nft delete table inet "+strayTable.Name
	}
	if before := k.Fault(); before != nil {
		f.Since = before.Since
	} else {
		k.cfg.Logger.Warn(f.Message)
	}
	k.fault.Store(&f)
}

// Remove removes the guard from this host. It returns nil if there is none.
func Remove() error {
	var g guard
	defer g.Close()
	return g.Remove()
}
