package natsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// tendPause returns the time between two passes over the kernel's table that take so long.
func tendPause(took time.Duration) time.Duration {
	return min(max(2*time.Second, 50*took), 30*time.Second)
}

// A report is the result of a pass. It is immutable.
type report struct {
	status  *api.SNATStatus // nil = the pass has failed
	fullest slot.ID         // of the ports in status
	failure error
}

// A pool is the ports that clients share.
type pool struct {
	protocol uint8
	source   netip.Addr
	server   netip.AddrPort
}

func (p pool) compare(o pool) int {
	return cmp.Or(cmp.Compare(p.protocol, o.protocol), p.source.Compare(o.source), p.server.Compare(o.server))
}

// tend passes over the kernel's table. It counts the ports, deletes the translations that only the services in before
// have, and assures the UDP flows whose event was lost.
func (k *Keeper) tend(ctx context.Context, v *view, before *services) (r report, err error) {
	kernel, err := k.opened()
	if err != nil {
		return r, err
	}
	if local, err := k.cfg.Local(); err == nil { // otherwise the last ones do
		k.mu.Lock()
		k.local = local
		k.mu.Unlock()
	}
	s, used := &api.SNATStatus{PortLimit: conntrack.SourcePorts}, map[pool]int{}
	err = kernel.Each(func(t conntrack.Translation) error {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case v.has(t):
			s.Translations++
			used[pool{t.Protocol, t.Source.Addr(), t.Server}]++
			if t.Protocol == unix.IPPROTO_UDP && !t.Assured {
				return kernel.Assure(t)
			}
		case before.has(t) && !k.view.Load().has(t):
			return kernel.Remove(t)
		}
		return nil
	})
	if err == nil {
		s.Entries, s.EntryLimit, err = kernel.Count()
	}
	if err != nil {
		return r, fmt.Errorf("read the conntrack table: %w", err)
	}
	var fullest pool
	for p, n := range used {
		if n > s.Ports || n == s.Ports && p.compare(fullest) < 0 {
			fullest, s.Ports = p, n
		}
	}
	if s.Ports > 0 {
		s.Protocol, s.Source, s.Server = ipvs.Protocol(fullest.protocol).String(), fullest.source.String(), fullest.server.String()
	}
	return report{status: s, fullest: v.slots.Home(fullest.source)}, nil
}

// Status returns the use of the limits. It is nil without source NAT, and while it is not known.
func (k *Keeper) Status() *api.SNATStatus {
	if r := k.report.Load(); r != nil && k.view.Load().table.UsesSNAT() {
		return r.status
	}
	return nil
}

// warnAt is the share of a limit, in percent, from which its use is a fault.
const warnAt = 80

func crowded(used, limit int) bool { return limit > 0 && int64(used)*100 >= int64(limit)*warnAt }

// PortsFault returns the fault of an owner that is running out of ports, or nil. The standbys have the same entries.
func (k *Keeper) PortsFault() *fault.Fault {
	r := k.report.Load()
	if r == nil || r.status == nil || !crowded(r.status.Ports, r.status.PortLimit) || !k.cfg.Holds(r.fullest) {
		return nil
	}
	s := r.status
	return &fault.Fault{Code: fault.SNATPorts, Object: s.Protocol + " to " + s.Server, Message: fmt.Sprintf(
		"uses %d %% or more of the %d ports of %s, and new connections fail near the limit", warnAt, s.PortLimit, s.Source)}
}

// TableFault returns the fault of a conntrack table that is running out of room, or nil.
func (k *Keeper) TableFault() *fault.Fault {
	s := k.Status()
	if s == nil || !crowded(s.Entries, s.EntryLimit) {
		return nil
	}
	return &fault.Fault{Code: fault.ConntrackFull, Message: fmt.Sprintf(
		"the conntrack table has %d %% or more of its %d entries, and services with snat refuse new connections near the limit", warnAt, s.EntryLimit)}
}

// SyncFault returns why translations would be lost in a move to or from this director, or nil.
func (k *Keeper) SyncFault() *fault.Fault {
	err := k.Refusal(k.view.Load().slots.InUse())
	if r := k.report.Load(); err == nil && r != nil && r.failure != nil && !errors.Is(r.failure, context.Canceled) {
		err = r.failure
	}
	if err == nil {
		return nil
	}
	return &fault.Fault{Code: fault.SNATSync, Message: "connections with snat would end in a move: " + strings.ReplaceAll(err.Error(), "\n", "; ")}
}
