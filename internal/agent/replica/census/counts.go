// Package census counts the open connections of real servers, on the directors that carry them.
package census

import (
	"cmp"
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Counts are the connections of a real server in one director's kernel.
type Counts struct {
	// Ordinary are those in services that only the active director carries.
	Ordinary api.Connections `json:"ordinary,omitzero"`
	// Spread are those in services that several directors may carry at once.
	Spread api.Connections `json:"spread,omitzero"`
	// Groups are those in the services of groups with one owner.
	Groups map[slot.ID]api.Connections `json:"groups,omitempty"`
	// Established and Expected are as in impact.Count. Only peers.Census sets them.
	Established bool `json:"established,omitempty"`
	Expected    bool `json:"expected,omitempty"`
	// Owns has the groups that this director owns.
	Owns slot.Set `json:"owns,omitempty"`
}

// Add adds the connections in one service. c.Groups must not be nil.
func (c *Counts) Add(state fsm.State, service ipvs.ServiceKey, more api.Connections) {
	switch id := state.Slots().Home(service.Addr); {
	case id != slot.Default:
		c.Groups[id] = Plus(c.Groups[id], more)
	case state.Table().Spread(service):
		c.Spread = Plus(c.Spread, more)
	default:
		c.Ordinary = Plus(c.Ordinary, more)
	}
}

// Plus returns c together with the counts of other services.
func Plus(c, more api.Connections) api.Connections {
	c.Open += more.Open
	c.Receiving += more.Receiving
	c.PersistentClients += more.PersistentClients
	return c
}

// of returns the connections in the services of a slot.
func (c Counts) of(id slot.ID) api.Connections {
	if id == slot.Default {
		return c.Ordinary
	}
	return c.Groups[id]
}

// A Silence is a director that may have connections, but did not count them.
type Silence struct {
	Node string
	Err  error
}

func (s *Silence) String() string { return fmt.Sprintf("%s: %v", s.Node, s.Err) }

// Sum adds the directors' counts for a server in the given services. active is the id of the active director. A
// director without an answer is returned as missing, unless an operator has drained it, or the others own all that matters.
func Sum(state fsm.State, active string, services []ipvs.ServiceKey, replies []peers.Reply[Counts]) (c api.Connections, missing *Silence) {
	carried, anycast := carriers(state, services)
	owns := func(r peers.Reply[Counts]) slot.Set { return r.Result.Owns.With(slot.Default, r.ID == active) }
	// Any director may be the next to have these.
	unowned := carried
	for _, r := range replies {
		if r.Err == nil {
			unowned &^= owns(r)
		}
	}
	synced := !state.Table().Sync().Disabled
	var most [slot.Count]api.Connections
	for _, r := range replies {
		if r.Err != nil {
			idle := !anycast && unowned == 0 || state.Director(r.Node).Drained && r.ID != active
			if !idle {
				missing = cmp.Or(missing, &Silence{r.Node, r.Err})
			}
			continue
		}
		counted := carried & (owns(r) | unowned)
		if counted == 0 && !anycast {
			continue
		}
		receiving := r.Result.Spread.Receiving
		for id := range counted.All() {
			most[id].Open = max(most[id].Open, r.Result.of(id).Open)
			most[id].PersistentClients = max(most[id].PersistentClients, r.Result.of(id).PersistentClients)
			receiving += r.Result.of(id).Receiving
		}
		c.Open = peers.AddConnections(c.Open, r.Result.Spread.Open, synced)
		c.PersistentClients = peers.AddConnections(c.PersistentClients, r.Result.Spread.PersistentClients, synced)
		if c.Node == "" || receiving > c.Receiving {
			c.Node, c.Receiving = r.Node, receiving
		}
	}
	for _, ofSlot := range most {
		c = Plus(c, ofSlot)
	}
	return c, missing
}

// carriers returns the slots whose owners carry the services, and whether all directors do.
func carriers(state fsm.State, services []ipvs.ServiceKey) (slots slot.Set, anycast bool) {
	for _, key := range services {
		if key.FWMark != 0 {
			slots |= state.Slots().Usable()
			anycast = anycast || len(state.Table().Anycast()) > 0
		} else {
			slots |= slot.Of(state.Slots().Home(key.Addr))
			anycast = anycast || state.Table().AnycastOf(key.Addr) != nil
		}
	}
	return slots, anycast
}
