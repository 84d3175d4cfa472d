package natsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A report is the result of a pass. It is immutable.
type report struct {
	status  *api.SNATStatus // nil = the pass has failed
	fullest slot.ID         // of the ports in status
	needed  int             // source addresses, for the server of those ports
	failure error
}

// A pool is the ports that clients share.
type pool struct {
	target
	source netip.Addr
}

func (p pool) compare(o pool) int {
	return cmp.Or(cmp.Compare(p.protocol, o.protocol), p.source.Compare(o.source), p.server.Compare(o.server))
}

// report finds the fullest pool, and the server that needs the most source addresses.
func (c *census) report(v *view, f fill, rates map[target]float64) report {
	s, open := &api.SNATStatus{PortLimit: conntrack.SourcePorts, Entries: f.entries, EntryLimit: f.limit}, map[target]int{}
	var fullest, busiest pool
	for p, n := range c.pools {
		s.Translations += n.all
		open[p.target] += n.open
		fuller := cmp.Compare(int64(n.all)*int64(s.PortLimit), int64(s.Ports)*int64(p.ports()))
		if fuller > 0 || fuller == 0 && p.compare(fullest) < 0 {
			fullest, s.Ports, s.PortLimit = p, n.all, p.ports()
		}
	}
	if s.Ports > 0 {
		s.Protocol, s.Source, s.Server = ipvs.Protocol(fullest.protocol).String(), fullest.source.String(), fullest.server.String()
	}
	demand, most := func(p pool) float64 { return v.demand(p.protocol, open[p.target], rates[p.target]) }, 0.0
	for p := range c.pools {
		if d := demand(p); v.held.Has(v.slots.Home(p.source)) && (d > most || d == most && p.compare(busiest) < 0) {
			busiest, most = p, d
		}
	}
	if most > 0 {
		s.Demand = api.SNATDemand{
			Protocol: ipvs.Protocol(busiest.protocol).String(), Server: busiest.server.String(),
			Rate: int(math.Round(rates[busiest.target])), Open: open[busiest.target], Addresses: int(math.Ceil(most)),
		}
	}
	return report{status: s, fullest: v.slots.Home(fullest.source), needed: int(math.Ceil(demand(fullest)))}
}

// Status returns the use of the limits. It is nil without source NAT, and while it is not known.
func (k *Keeper) Status() *api.SNATStatus {
	if r := k.report.Load(); r != nil && k.view.Load().table.UsesSNAT() {
		return r.status
	}
	return nil
}

// Evictable returns about how many entries this kernel would give up for new connections. They are of no use to a director
// that copies translations, whose table must not become full.
func (k *Keeper) Evictable() int {
	if v := k.view.Load(); v.translating()&^v.held != 0 {
		return 0
	}
	return k.handshakes.count() + int(k.foreign.Load())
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
	f := &fault.Fault{Code: fault.SNATPorts, Object: s.Protocol + " to " + s.Server, Message: fmt.Sprintf(
		"uses %d %% or more of the %d ports of %s, and new connections fail near the limit", warnAt, s.PortLimit, s.Source)}
	switch {
	case r.needed > ipvs.MaxSNATAddresses:
		f.Remedy = fmt.Sprintf("the present rate needs %d source addresses, and snat takes at most %d: add servers", r.needed, ipvs.MaxSNATAddresses)
	case r.needed > 1:
		f.Remedy = fmt.Sprintf("the present rate needs %d source addresses: list that many in the service's snat, or add servers", r.needed)
	default: // the ports are left from a peak
		f.Remedy = "the present rate needs one source address; for such peaks, list more in the service's snat, or add servers"
	}
	if s.Protocol == ipvs.UDP.String() {
		f.Remedy += "; a shorter timeouts.udp also frees ports"
	}
	return f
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
