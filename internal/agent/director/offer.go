package director

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/anycast"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// With "serve: one", the next director announces an address only once it is active. This one waits for that.
const (
	// handOverTime is how long the active director goes on serving although it is drained, or lacks part of the table.
	handOverTime = 4 * time.Second
	// overlapTime is how long it goes on after it has given up the role, so that routers learn the new path first.
	overlapTime = 250 * time.Millisecond
)

// An offer is what decides which addresses of groups this director announces.
type offer struct {
	layout    *fault.Layout
	slots     *slot.Map
	obstacles map[netip.Addr]obstacle
	noPrimary map[netip.Addr]bool            // it is not known to be the primary, and so is no reserve either
	aside     map[netip.Addr]string          // why it leaves the traffic to directors that reach more servers
	down      map[netip.Addr]ipvs.ServiceKey // a service that is down
	cold      string                         // why it may lack connections; "": it does not
	active    bool                           // it is the active director
	stopping  bool
	isolated  bool // it hears no leader
	waits     bool // the kernel may lack the services of new addresses
}

// An obstacle is the most serious fault that keeps this director from serving an address of a group.
type obstacle struct {
	class  fault.Class
	reason string
}

// groupObstacles returns the obstacles by address.
func (h eligibility) groupObstacles() map[netip.Addr]obstacle {
	worst := map[netip.Addr]obstacle{}
	add := func(f fault.Fault, class fault.Class) {
		o := obstacle{class: class}
		for g, a := range h.layout.Grouped(f) {
			// An old table could only take the address from one primary to another.
			if f.Code == fault.OldTable && h.tracks.Follows(g.Name) {
				continue
			}
			if class > worst[a].class {
				if o.reason == "" {
					o.reason = sentence(f)
				}
				worst[a] = o
			}
		}
	}
	for _, f := range h.bars() {
		add(f, fault.ClassNotServing)
	}
	for _, f := range slices.DeleteFunc(h.faults(), fault.Fault.OnlyRanks) { // all directors serve, so none comes first
		if f.Code.Rule().OfLoad { // the load would move on, and withdraw one director after the other
			continue
		}
		if h.disk != nil && f == *h.disk && !h.bypassed { // serving needs no disk, and the others may have none either
			continue
		}
		if class := f.Class(h.now, h.active); class != 0 && f.Code != fault.Anycast { // the announcer must keep trying
			add(f, class)
		}
	}
	return worst
}

// lacksPrimary returns the addresses of groups that follow a primary which this director is not known to be.
func (h eligibility) lacksPrimary() map[netip.Addr]bool {
	lacking := map[netip.Addr]bool{}
	for _, f := range h.tracked {
		if !f.Code.Rule().Bars {
			continue
		}
		for _, a := range h.layout.Grouped(f) {
			lacking[a] = true
		}
	}
	return lacking
}

// able reports whether this director would serve all addresses with services, if it reached their servers.
func (o offer) able() bool {
	for a := range o.obstacles {
		if o.layout.Balances(a) {
			return false
		}
	}
	return !o.stopping && !o.isolated && o.cold == ""
}

// refusal returns why the host must not serve an address of g, or "". If the host is serving the address, it may go on
// for the time grace.
func (o offer) refusal(g ipvs.Group, a netip.Addr) (reason string, grace time.Duration) {
	grace = math.MaxInt64
	add := func(why string, limit time.Duration) { reason, grace = cmp.Or(reason, why), min(grace, limit) }
	if o.slots.Of(a) == slot.Waiting {
		add("the address is still leaving its former group", 0)
	}
	if o.stopping {
		add("the agent is stopping", overlapTime)
	}
	if o.isolated {
		add("no leader is heard", 0)
	}
	if worst := o.obstacles[a]; worst.class > fault.ClassIncomplete {
		add(worst.reason, 0)
	} else if worst.class != 0 {
		add(worst.reason, handOverTime)
	}
	if o.cold != "" && o.layout.Balances(a) {
		add(o.cold, 0)
	}
	if why := o.aside[a]; why != "" && !g.ServeOne { // there, nobody serves in its place until it hands over
		add(why, 0)
	}
	if service, down := o.down[a]; down && g.NoFallback { // so that another site takes over
		add(service.String()+" is down", 0)
	}
	if g.ServeOne && !o.active {
		add("only the active director serves (serve: one)", overlapTime)
	}
	return reason, grace
}

// A handover holds the addresses with "serve: one" that this director serves, and until when, since boot.
type handover map[netip.Addr]time.Duration

// wishes returns what the host must do with the addresses of groups at the time now, and what follows before. If due is
// not 0, a grace has begun that ends after that long.
func (o offer) wishes(groups ipvs.Groups, before handover, now time.Duration) (list []anycast.Wish, after handover, due time.Duration) {
	after = handover{}
	for _, g := range groups {
		for _, a := range g.VIPs {
			if o.slots.Of(a) == slot.Waiting { // even a hidden address takes packets, beside its former owner
				continue
			}
			reason, grace := o.refusal(g, a)
			serve := reason == ""
			switch until := before[a]; {
			case !g.ServeOne:
			case serve:
				after[a] = math.MaxInt64
			case grace > 0 && now < until:
				if now+grace < until {
					until, due = now+grace, grace
				}
				after[a], serve = until, true
			}
			list = append(list, anycast.Wish{Addr: a, Serve: serve, Reserve: !g.NoFallback && !o.noPrimary[a], Waits: o.waits && o.layout.Balances(a)})
		}
	}
	return list, after, due
}

// status describes g on a host.
func (o offer) status(g ipvs.Group, host anycast.Status) api.GroupStatus {
	s := api.GroupStatus{Name: g.Name, State: api.GroupWithdrawn}
	for _, a := range g.VIPs {
		if host.On[a] == anycast.Serve {
			s.State = api.GroupServing
			continue
		}
		if host.On[a] == anycast.Reserve && s.State != api.GroupServing {
			s.State = api.GroupReserve
		}
		if s.Reason != "" {
			continue
		}
		s.Reason, _ = o.refusal(g, a)
		if i := slices.IndexFunc(host.Faults, func(f fault.Fault) bool { return f.Address == a }); i >= 0 {
			s.Reason = sentence(host.Faults[i])
		}
		s.Reason = cmp.Or(s.Reason, "about to serve")
	}
	return s
}
