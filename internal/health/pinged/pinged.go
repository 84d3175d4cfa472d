// Package pinged remembers which hosts have answered pings. A UDP server that never answers looks like a dead one, and
// behind a router only pings tell them apart. Many hosts filter pings, so silence counts only against one that has answered.
package pinged

import (
	"cmp"
	"maps"
	"net/netip"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Host is an address and the path to it: pings may pass on one path and not on another.
type Host struct {
	Address netip.Addr `json:"address"`
	Network string     `json:"network,omitempty"`
	Source  string     `json:"source,omitempty"`
	Mark    uint32     `json:"mark,omitempty"`
}

// Compare orders hosts by address first.
func (h Host) Compare(o Host) int {
	return cmp.Or(h.Address.Compare(o.Address), cmp.Compare(h.Network, o.Network), cmp.Compare(h.Source, o.Source), cmp.Compare(h.Mark, o.Mark))
}

// Needs reports whether silence can pass c.
func Needs(c ipvs.Check) bool { return c.UDP != nil && c.UDP.Expect == "" }

// HostOf returns the host that c pings for the server at that address.
func HostOf(c *ipvs.Check, server netip.Addr) Host {
	if c.Through == ipvs.ThroughService {
		return Host{Address: server, Network: c.Network}
	}
	return Host{server, c.Network, c.Source, c.Mark}
}

// A State is what a director knows of a host. Of several directors' states, the highest counts. The numbers are stored
// and sent to other directors, so they never change.
type State uint8

// The states of a host.
const (
	Unknown    State = iota
	Presumed         // it has never answered, and its silence has passed a check
	Remembered       // it answered before this process started
	Borrowed         // it has never answered this director, but another one has lost it
	Answers
	Lost // it has answered, and its silence has since failed a check
)

// Expected reports whether silence counts against the host.
func (s State) Expected() bool { return s > Presumed }

// Heard reports whether the host has answered this director.
func (s State) Heard() bool { return s.Expected() && s != Borrowed }

// Memory holds the states of hosts. The zero value is empty. It is safe for concurrent use.
type Memory struct {
	Changed notify.Change

	mu     sync.Mutex
	states map[Host]State
}

// Of returns the state of h.
func (m *Memory) Of(h Host) State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.states[h]
}

// All returns a copy of all states but Unknown.
func (m *Memory) All() map[Host]State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.states)
}

// Set gives h a state, unless that contradicts what is known: only a host that was heard can be lost, and only one
// that was not can be borrowed. Unknown forgets the host.
func (m *Memory) Set(h Host, s State) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch old := m.states[h]; {
	case s == old, s == Lost && !old.Heard(), s == Borrowed && old.Heard(), s == Presumed && old.Expected():
		return
	case s == Unknown:
		delete(m.states, h)
	case m.states == nil:
		m.states = map[Host]State{h: s}
	default:
		m.states[h] = s
	}
	m.Changed.Tell()
}
