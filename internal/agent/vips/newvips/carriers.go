package newvips

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

const (
	// maxCounted limits the services of a Question, because each costs a request to every director's kernel.
	maxCounted = 128
	// carrierTimeout is how long a carrier can delay a new VIP. One whose agent has just started needs a few seconds
	// to become eligible.
	carrierTimeout = 10 * time.Second
)

// Kernel is the part of *kernel.Client that a Gate uses.
type Kernel interface {
	Destinations(ctx context.Context, key ipvs.ServiceKey) ([]ipvs.DestinationEntry, error)
}

// A Load is what a kernel has of the connections of a service.
type Load struct {
	Entries  uint64 `json:"entries,omitempty"`  // with persistence templates
	Forwards bool   `json:"forwards,omitempty"` // it has forwarded packets itself, so the entries need not be copies
}

// loads returns the Load of each service, or busy. The kernel answers nothing for about a second while it stops a sync
// daemon, and no context interrupts that.
func (g *Gate) loads(ctx context.Context, services []ipvs.ServiceKey) (list []Load, busy bool) {
	if g.c.Kernel == nil || len(services) == 0 {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout/2)
	defer cancel()
	select {
	case g.counting <- struct{}{}:
	case <-ctx.Done():
		return nil, true
	}
	counted := make(chan []Load, 1)
	go func() {
		counted <- g.count(ctx, services)
		<-g.counting
	}()
	select {
	case list = <-counted:
		return list, ctx.Err() != nil
	case <-ctx.Done():
		return nil, true
	}
}

// count reads the kernel. A service that cannot be read has no Load, because most are not in the kernel yet.
func (g *Gate) count(ctx context.Context, services []ipvs.ServiceKey) (list []Load) {
	for _, key := range services[:min(len(services), maxCounted)] {
		destinations, err := g.c.Kernel.Destinations(ctx, key)
		if errors.Is(err, kernel.ErrNoModule) { // each further request would run modprobe, and make this kernel look busy
			return nil
		}
		var l Load
		for _, d := range destinations {
			l.Entries += uint64(d.ActiveConnections) + uint64(d.InactiveConnections) + uint64(d.PersistentConnections)
			l.Forwards = l.Forwards || d.Stats.InPackets > 0
		}
		l.Forwards = l.Forwards && l.Entries > 0
		list = append(list, l)
	}
	return list
}

// A search looks for carriers. The carrier of a group is the director whose kernel had the group's connections before
// its first VIP started, as after ipvsadm. Only Run uses a search.
type search struct {
	groups   slot.Set          // none of their VIPs has started
	marked   slot.Set          // a firewall mark may stand for their VIPs
	services []ipvs.ServiceKey // that may be theirs

	since [slot.Count]time.Time // when a group began to wait for its carrier; zero = it does not
	found holders               // the VIPs that wait for a carrier, or for a busy kernel
}

// plan chooses the groups and services for a round.
func (s *search) plan(state fsm.State, pending []netip.Addr, started map[netip.Addr]bool) {
	isPending, slots := setOf(pending), state.Slots()
	var fresh, serving, waiting slot.Set
	for _, a := range pending {
		fresh |= slot.Of(slots.Home(a))
	}
	for a := range started {
		serving |= slot.Of(slots.Home(a))
	}
	for a := range s.found {
		waiting |= slot.Of(slots.Home(a))
	}
	s.groups, s.services = fresh&^serving, nil
	if s.groups == 0 {
		return
	}
	if serving == 0 && len(state.Table().Anycast()) == 0 {
		s.marked = s.groups
	} else { // a mark's connections may be those of a group in service
		s.marked &= waiting
	}
	for service := range state.Table().Services() {
		key := service.Key
		atNewVIP := isPending[key.Addr] && s.groups.Has(slots.Home(key.Addr))
		if atNewVIP && !key.IsList() || key.FWMark != 0 && s.marked != 0 {
			s.services = append(s.services, key)
		}
		if len(s.services) == maxCounted {
			return
		}
	}
}

// load returns what a director has of the connections of a group.
func (s *search) load(f finding, slots *slot.Map, id slot.ID) (sum Load) {
	for i, l := range f.Loads[:min(len(f.Loads), len(s.services))] {
		key := s.services[i]
		if key.FWMark != 0 && s.marked.Has(id) || key.FWMark == 0 && slots.Home(key.Addr) == id {
			sum.Entries += l.Entries
			sum.Forwards = sum.Forwards || l.Forwards
		}
	}
	return sum
}

// carrier returns the carrier of a group, or "" if the owner is about as good. Kernels that receive the same sync
// messages differ a little, which is no reason to wait.
func (s *search) carrier(state fsm.State, findings []finding, id slot.ID, owner string) (node string) {
	var best, owners Load
	for _, f := range findings {
		l := s.load(f, state.Slots(), id)
		if f.id == owner {
			owners = l
		}
		drained := state.Director(f.node).Drained
		better := l.Forwards && !best.Forwards || l.Forwards == best.Forwards && l.Entries > best.Entries
		if better && (!drained || f.id == owner) {
			best, node = l, f.node
		}
	}
	if best.Forwards && !owners.Forwards || best.Entries > 2*owners.Entries {
		return node
	}
	return ""
}

// awaitCarriers returns start without the VIPs whose group must first go to its carrier, and notes those in g.search.
// Every director does so, because one that starts a VIP makes all others start it. The holders are those of the
// previous round.
func (g *Gate) awaitCarriers(state fsm.State, findings []finding, held holders, start []netip.Addr, now time.Time) []netip.Addr {
	s, slots, owners := &g.search, state.Slots(), g.owners()
	groups, before, since := s.groups, s.found, s.since
	s.found, s.since = holders{}, [slot.Count]time.Time{}
	sole := held.sole(state)
	for _, f := range findings {
		for _, a := range f.Started {
			groups = groups.With(slots.Home(a), false)
		}
		for id, node := range sole {
			if node == f.node && f.id == owners[id] { // the owner has served the addresses until now
				groups = groups.With(id, false)
			}
		}
	}
	var busy string // one of the directors whose counts are missing
	for _, f := range findings {
		if f.Busy {
			busy = f.node
		}
	}
	for id := range groups.All() {
		free := slices.DeleteFunc(slices.Clone(start), func(a netip.Addr) bool { return slots.Home(a) != id })
		if len(free) == 0 {
			continue
		}
		var known string
		for name := range before[free[0]] {
			known = name
		}
		// Incomplete counts change no choice. For the first one, they must include the owner's, and show forwarded packets.
		complete := busy == "" && !slices.ContainsFunc(findings, func(f finding) bool { return f.node == known && f.silent })
		forwarded := slices.ContainsFunc(findings, func(f finding) bool { return s.load(f, slots, id).Forwards })
		ownerIsBusy := slices.ContainsFunc(findings, func(f finding) bool { return f.Busy && f.id == owners[id] })
		sufficeAtFirst := known == "" && forwarded && !ownerIsBusy
		node := known
		if complete || sufficeAtFirst {
			node = s.carrier(state, findings, id, owners[id])
		}
		if node == "" && busy == "" {
			continue
		}
		begins := since[id].IsZero()
		if begins {
			since[id] = now
		}
		s.since[id] = since[id] // also after the timeout, because the VIPs may still wait for their probes
		if now.Sub(since[id]) >= carrierTimeout {
			g.c.Logger.Warn("new VIPs start, although another director may have their connections", "group", slots.Name(id), "director", cmp.Or(busy, node))
			continue
		}
		carriers := map[string]hold{}
		if node != "" {
			carriers[node] = hold{}
		}
		if node != known {
			g.c.Logger.Info("new VIPs wait for the director that has their connections", "group", slots.Name(id), "director", node)
		} else if begins {
			g.c.Logger.Info("new VIPs wait for a director that may have their connections", "group", slots.Name(id), "director", busy)
		}
		for _, a := range free {
			s.found[a] = carriers
		}
	}
	return slices.DeleteFunc(start, func(a netip.Addr) bool { return s.found[a] != nil })
}
