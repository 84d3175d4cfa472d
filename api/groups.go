package api

import (
	"fmt"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/shorten"
)

// What a director does for a group of anycast addresses.
const (
	GroupServing   = "serving"   // routers prefer this director
	GroupReserve   = "reserve"   // routers use it only if no director serves
	GroupWithdrawn = "withdrawn" // it announces nothing
)

// GroupStatus is the state of a group of anycast addresses on one director.
type GroupStatus struct {
	Name   string `json:"name"`
	State  string `json:"state"`            // GroupServing, GroupReserve or GroupWithdrawn; of the best of its addresses
	Reason string `json:"reason,omitempty"` // why the director does not serve all of its addresses
	// Seconds is the time since the director began to serve the group; 0 if it does not serve it.
	Seconds int64         `json:"seconds,omitempty"`
	Traffic *GroupTraffic `json:"traffic,omitempty"` // nil: not known, as for a group without services

	// Only a group with one owner has these. Its State is GroupServing or GroupWithdrawn.
	OneOwner  bool     `json:"one_owner,omitempty"`
	Eligible  bool     `json:"eligible,omitempty"`  // nothing speaks against this director as the owner
	Obstacles []string `json:"obstacles,omitempty"` // what does
}

// GroupTraffic is what the services of a group receive on one director. Rates are averages over the last few seconds.
type GroupTraffic struct {
	PacketsPerSecond     uint64 `json:"packets_per_second"`
	ConnectionsPerSecond uint64 `json:"connections_per_second"`
	AgeSeconds           int64  `json:"age_seconds"` // since the director read the counters
}

// Group returns the state of the named group on n. Its State is empty if n does not report the group.
func (n NodeStatus) Group(name string) GroupStatus {
	for _, g := range n.Groups {
		if g.Name == name {
			return g
		}
	}
	return GroupStatus{Name: name}
}

// ServesGroups reports whether routers prefer n for any group.
func (n NodeStatus) ServesGroups() bool {
	for _, g := range n.Groups {
		if g.State == GroupServing {
			return true
		}
	}
	return false
}

// GroupSummary names the directors by what they do for a group of anycast addresses.
type GroupSummary struct {
	Name      string       `json:"name"`
	VIPs      []netip.Addr `json:"vips"`                // the first MaxGroupVIPs
	VIPCount  int          `json:"vip_count"`           // all of them
	ServeOne  bool         `json:"serve_one,omitempty"` // only the active director is meant to serve
	OneOwner  bool         `json:"one_owner,omitempty"` // it is no anycast group, and Serving should have one name
	Serving   []string     `json:"serving"`
	Reserve   []string     `json:"reserve"`
	Withdrawn []string     `json:"withdrawn"`
	Unknown   []string     `json:"unknown"` // they cannot be reached, or do not know the group yet
}

// MaxGroupVIPs is the maximum number of addresses in a GroupSummary.
const MaxGroupVIPs = 100

// headlineGroups is the number of groups that a headline names.
const headlineGroups = 3

// groupsHeadline says which directors carry the groups. It leaves out those that nobody announces: they are outages.
func (s Status) groupsHeadline() string {
	var weak, parts []string
	for _, g := range s.Groups {
		switch directors := len(g.Serving) + len(g.Reserve) + len(g.Withdrawn) + len(g.Unknown); {
		case len(g.Serving) == 1:
			parts = append(parts, fmt.Sprintf("%s serves group %s", g.Serving[0], g.Name))
		case len(g.Serving) > 1:
			parts = append(parts, fmt.Sprintf("%d of %d directors serve group %s", len(g.Serving), directors, g.Name))
		case len(g.Reserve) > 0:
			weak = append(weak, "only reserves carry group "+g.Name)
		}
	}
	parts = append(weak, parts...)
	return shorten.List(parts[:min(len(parts), headlineGroups)], len(parts), "; ")
}
