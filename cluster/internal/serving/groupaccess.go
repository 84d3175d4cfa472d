package serving

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/grouplease"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// Changed returns a channel that gets a value when an owner or the list has changed. It has one reader.
func (g *Groups) Changed() <-chan struct{} { return g.owners }

// Refresh makes the Runner call Config.Groups soon.
func (g *Groups) Refresh() {
	g.outdated.Store(true)
	g.AdvanceSoon()
}

// A GroupView is the lease of a group at one moment.
type GroupView struct {
	grouplease.Status
	// Vacant means that a majority of the voters hears no owner.
	Vacant bool
	// Told is the fitness that this node reports to the others.
	Told Fitness
}

// Views returns a view of each group in the list.
func (g *Groups) Views(list []Group) []GroupView {
	views := make([]GroupView, len(list))
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range list {
		id := list[i].Slot
		views[i] = GroupView{g.leases.Status(id), g.leases.Vacant(id), g.leases.Told(id)}
	}
	return views
}

// Vacant reports whether a majority of the voters hears no owner of a slot.
func (g *Groups) Vacant(id slot.ID) bool {
	return readLease(g.Runner, func(*lease.Machine) bool { return g.leases.Vacant(id) })
}

// Heirs returns the ids of the other directors that could take the group now; see grouplease.Machine.Heirs.
func (g *Groups) Heirs(id slot.ID) []string {
	return readLease(g.Runner, func(*lease.Machine) []string { return g.leases.Heirs(id) })
}

// Word returns what a director has last said about a slot.
func (g *Groups) Word(director string, id slot.ID) grouplease.Word {
	g.mu.Lock()
	defer g.mu.Unlock()
	word, _ := g.leases.Heard(director, id)
	return word
}

// LastAsk returns when another director's ask last arrived, or 0.
func (g *Groups) LastAsk() time.Duration {
	return readLease(g.Runner, func(*lease.Machine) time.Duration { return g.heard })
}

// ServesAfar reports whether a director that is heard only through another voter says that it serves a slot.
func (g *Groups) ServesAfar(director string, id slot.ID) bool {
	return readLease(g.Runner, func(*lease.Machine) bool { return g.leases.Via(director) != "" && g.leases.Serves(director, id) })
}

// HeardServing reports whether a director has said within half a lease that it serves a slot.
func (g *Groups) HeardServing(director string, id slot.ID) bool {
	return readLease(g.Runner, func(*lease.Machine) bool {
		_, fresh := g.leases.Heard(director, id)
		return fresh && g.leases.Serves(director, id)
	})
}

// Give names the heir of a slot, if the heir is able to get a lease. phase is that of this node's lease.
func (g *Groups) Give(id slot.ID, heir, why string) (given, able bool, phase lease.Phase) {
	g.step(func() {
		word, fresh := g.leases.Heard(heir, id)
		s := g.leases.Status(id)
		able, phase = fresh && word.Able, s.Phase
		given = s.Heir == heir || able && g.leases.Give(id, heir, why)
	})
	return given, able, phase
}

// Yield names an heir for each of this node's groups, unless why is "" or the group must pass the gate.
// It returns the groups that this node still has.
func (g *Groups) Yield(why string) (kept []string, moving bool) {
	g.step(func() {
		for _, o := range g.list {
			s := g.leases.Status(o.Slot)
			if s.Phase == lease.Idle || s.Phase == lease.Preparing || s.Phase == lease.Requesting {
				continue
			}
			kept = append(kept, o.Name)
			heirs := g.leases.Heirs(o.Slot)
			underWay := s.Heir != "" || s.Phase != lease.Held
			moving = moving || underWay || len(heirs) > 0
			if len(heirs) > 0 && why != "" && !g.Patient().Has(o.Slot) {
				g.leases.Give(o.Slot, heirs[0], why)
			}
		}
	})
	return kept, moving
}

// AskRequest returns the request that carries an ask over TCP.
func AskRequest(a grouplease.Ask) peer.Request {
	body, _ := (&groupMessage{kind: groupAsk, ask: a}).append(nil) // it names no id
	return peer.Request{Method: MethodGroupLease, Body: body}
}
