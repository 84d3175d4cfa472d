package status

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// notesRenewal is how often the record looks for notes while the same number of ports fail.
	notesRenewal = 15 * time.Second
	// restartTime is how long a tracked program may run without its port before that is a fault.
	restartTime = 5 * time.Second
)

// Report adds to this director's report what costs too much for each look of an idle agent. It is safe for concurrent use.
func (p *Prover) Report(own *api.NodeStatus) {
	own.Faults = append(own.Faults, p.findNotes(*own)...)

	var measured map[string]handshakes.Group
	if p.Clients != nil {
		own.Measurement, measured = p.Clients.Measurement()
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
		signs = p.vouch(signs, measured[name], proofs, time.Now())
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

// hostNotes keeps the result of findNotes for the record of service, which must not wait for it.
type hostNotes struct {
	list    atomic.Pointer[[]api.Fault]
	looking atomic.Bool

	// Only Prover.Look uses the rest, which describes its last look for notes.
	looked   time.Time
	troubled int
}

// findNotes returns the faults that take a reading of this host's sockets or firewall.
func (p *Prover) findNotes(own api.NodeStatus) []api.Fault {
	list := p.Reporter.listening(own)
	if p.ClosedPorts != nil {
		list = append(list, p.ClosedPorts()...)
	}
	return list
}

// standingNotes returns the newest notes without waiting. The record needs them only to explain the ports whose clients
// fail, which troubled counts, so an idle owner pays nothing.
func (p *Prover) standingNotes(own api.NodeStatus, troubled int, now time.Time) []api.Fault {
	n := &p.notes
	if troubled == 0 {
		n.troubled = 0
		n.list.Store(nil)
		return nil
	}

	if due := troubled != n.troubled || now.Sub(n.looked) >= notesRenewal; due && n.looking.CompareAndSwap(false, true) {
		n.looked = now
		n.troubled = troubled
		go func() {
			defer n.looking.Store(false)
			n.list.Store(new(p.findNotes(own)))
		}()
	}
	return *cmp.Or(n.list.Load(), new([]api.Fault))
}

// listening returns a note for each group with a VIP that has no service, and on which its tracked program does not listen.
func (r *Reporter) listening(own api.NodeStatus) (list []api.Fault) {
	if len(own.VIPs) == 0 || len(own.Track) == 0 {
		return nil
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
	return list
}
