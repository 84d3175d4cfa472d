package status

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// notesDelay follows a change before the record looks for notes. It outlasts a move or a restart.
	notesDelay = 3 * time.Second
	// notesRenewal is how often the record looks whether a note is still true.
	notesRenewal = 3 * time.Second
	// notesAge is how long a note counts without such a look.
	notesAge = 3 * notesRenewal
	// restartTime is how long a tracked program may run without its port before that is a fault.
	restartTime = 5 * time.Second
)

// Report adds to this director's report what costs too much for each look of an idle agent. It is safe for concurrent use.
func (p *Prover) Report(own *api.NodeStatus) {
	own.Faults = append(own.Faults, p.findNotes(*own, time.Now())...)
	if p.Clients != nil {
		own.Measurement = p.Clients.Measurement()
	}

	groups := map[string][]netip.Addr{}
	if own.Serving != nil {
		groups[api.DefaultGroup] = p.placed(api.DefaultGroup)
	}
	for _, name := range own.OwnedGroups() {
		groups[name] = p.placed(name)
	}
	for _, g := range p.Reporter.replica.State().Table().Anycast() {
		if state := own.Group(g.Name).State; state == api.GroupServing || state == api.GroupReserve {
			groups[g.Name] = g.VIPs
		}
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		signs := api.Signs{Group: name, Silent: p.silentLink(name), Unanswered: p.isUnanswered(name)}
		proofs := p.proofs(name, groups[name])
		signs = p.vouch(signs, proofs, time.Now())
		for _, proof := range proofs {
			signs.Listens = signs.Listens || proof.Listens && proof.Failure == ""
			if proof.Unstarted && clients.IsProgram(proof.Kind) {
				signs.Unstarted = proof.Failure
			}
			if proof.PortClosed && (signs.ClosedPort == "" || signs.Reconfigured) {
				signs.ClosedPort, signs.Reconfigured = proof.Failure, proof.Reconfigured
				signs.StaysClosed = time.Since(proof.Until) > restartTime
			}
		}
		if signs != (api.Signs{Group: name}) {
			own.Signs = append(own.Signs, signs)
		}
	}
}

// placed returns the VIPs of a group with one owner that this host can have.
func (p *Prover) placed(group string) (vips []netip.Addr) {
	role := p.Role.Get()
	id, _ := role.Slots.Named(group)
	if role.VIPs != nil {
		for i := range role.VIPs.Addresses {
			if a := &role.VIPs.Addresses[i]; a.Slot == id {
				vips = append(vips, a.Addr())
			}
		}
	}
	return vips
}

// proofs returns those of the tracked checks that count for a group, which has these VIPs.
func (p *Prover) proofs(group string, vips []netip.Addr) []track.Proof {
	proofs := p.Tracker.Proofs(p.audience(vips))
	return slices.DeleteFunc(proofs, func(p track.Proof) bool { return !api.Tracked{Groups: p.Groups}.Concerns(group) })
}

// audience returns what is known about the clients of this host's programs on some VIPs.
func (p *Prover) audience(vips []netip.Addr) track.Audience {
	a := track.Audience{VIPs: vips}
	if p.UsedPorts != nil {
		a.Used, a.Measured = p.UsedPorts()
	}

	table := p.Reporter.replica.State().Table()
	a.Used = slices.DeleteFunc(a.Used, func(at netip.AddrPort) bool {
		return table.ServiceFor(ipvs.TCP, at) != nil || !slices.Contains(vips, at.Addr())
	})
	return a
}

// silentLink returns api.Signs.Silent.
func (p *Prover) silentLink(group string) string {
	role := p.Role.Get()
	id, oneOwner := role.Slots.Named(group)
	for _, c := range p.Doubts() {
		if oneOwner && c.Lost && !role.VIPs.Unused(c.Link) && !role.VIPs.Spares(id, c.Link) {
			return c.Link
		}
	}
	return ""
}

// notes are the faults that take a reading of this host's sockets or firewall.
type notes struct {
	list []api.Fault
	// found is the time of that reading, and since the earliest time at which the list may have been true.
	found, since time.Time
}

// hostNotes shares the newest notes between status and the record of service.
type hostNotes struct {
	mu      sync.Mutex
	last    notes
	looking bool
	// answered has the VIPs of this host on which their program has been seen to listen.
	answered map[netip.Addr]bool

	// Only Prover.Look uses the rest. changed is the time of a change since which it has not looked for notes, or zero.
	changed  time.Time
	tracked  <-chan struct{}
	revision uint64
	vips     int
	troubled int
}

// findNotes reads this host's sockets and firewall. New notes may have been true since the given time.
func (p *Prover) findNotes(own api.NodeStatus, since time.Time) []api.Fault {
	list, answered := p.Reporter.listening(own)
	if p.ClosedPorts != nil {
		list = append(list, p.ClosedPorts()...)
	}
	n := &p.notes
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, a := range own.VIPs {
		answered[a] = answered[a] || n.answered[a]
	}
	n.answered = answered
	// A note that has always been there may be about a port for administrators, or about another program. The record
	// would then never show service, so it takes the note only if the tracked program is known to have no port for that VIP.
	weak := func(f api.Fault) bool {
		group := p.Reporter.replica.State().Table().GroupName(f.Address)
		return f.Code == string(fault.VIPNoListener) && !answered[f.Address] && !p.Reporter.sockets.Misses(f.Address, group)
	}
	n.last = notes{slices.DeleteFunc(slices.Clone(list), weak), time.Now(), since}
	return list
}

// standingNotes returns the newest notes without waiting. It has them renewed only after a change, or while one tells of
// the clients, so that an idle owner pays nothing. troubled counts the ports whose clients fail.
func (p *Prover) standingNotes(own api.NodeStatus, state fsm.State, troubled int, now time.Time) notes {
	n := &p.notes
	changed := n.revision != state.Revision() || n.vips != own.VIPCount || n.troubled < troubled
	n.troubled = troubled
	select {
	case <-n.tracked:
		changed = true
		p.Reporter.sockets.Forget()
	default:
	}
	n.tracked, n.revision, n.vips = p.Tracker.Changed(), state.Revision(), own.VIPCount
	if changed {
		n.changed = now
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	age := now.Sub(n.last.found)
	// A note names only the first of its VIPs.
	concerns := func(f api.Fault) bool {
		return f.Address.IsValid() && (f.More > 0 || slices.Contains(own.VIPs, f.Address))
	}
	stands := age < notesAge && slices.ContainsFunc(n.last.list, concerns)
	settled := !n.changed.IsZero() && now.Sub(n.changed) >= notesDelay
	if !n.looking && (settled || stands && (changed || age >= notesRenewal)) {
		since := now
		if settled {
			since, n.changed = n.changed, time.Time{}
		}
		n.looking = true
		go func() {
			p.findNotes(own, since)
			n.mu.Lock()
			defer n.mu.Unlock()
			n.looking = false
		}()
	}
	if !stands {
		return notes{}
	}
	return n.last
}

// listening returns a note for each group with a VIP that has no service, and on which its tracked program does not listen.
// answered has those on which it does.
func (r *Reporter) listening(own api.NodeStatus) (list []api.Fault, answered map[netip.Addr]bool) {
	answered = map[netip.Addr]bool{}
	if len(own.VIPs) == 0 || len(own.Track) == 0 {
		return nil, answered
	}
	c, groups := r.cfg.Cluster, r.services(r.replica.State())
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		runs := func(t api.Tracked) bool {
			return clients.IsProgram(t.Kind) && t.State == api.TrackedPassing && t.Concerns(group)
		}
		if !slices.ContainsFunc(own.Track, runs) {
			continue
		}
		f, count := reply.Fault(fault.VIPNoListener, ""), 0
		for _, a := range without(own.VIPs, without(own.VIPs, groups[group].Bare)) {
			at := r.sockets.Elsewhere(a, group, uint16(c.Port), uint16(c.GossipPort), r.cfg.API.Listen.Port(), r.cfg.API.Metrics.Port())
			if !at.IsValid() {
				answered[a] = true
				continue
			}
			if count == 0 {
				f.Address, f.Message = a, fmt.Sprintf("a program listens on %s, but not on the VIP %s", at, a)
				f.Ports = ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(a, at.Port()))
			}
			count++
		}
		if len(groups) > 1 {
			f.Groups = ipvs.GroupNamesOf(group)
		}
		if count > 0 {
			f.Message, f.More = shorten.AndMore(f.Message, count), count-1
			list = append(list, f)
		}
	}
	return list, answered
}
