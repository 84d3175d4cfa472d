package api

import (
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// DrainedServer is a drained real server.
type DrainedServer struct {
	Drain    ipvs.Drain        `json:"drain"`
	Services []ipvs.ServiceKey `json:"services"` // with a destination that the drain covers, even a deleted one
	// Deleted is set if Drain only stands for the delete_delay of this destination. No undrain ends that.
	Deleted *ipvs.Destination `json:"deleted,omitempty"`
}

// SplitDrains separates the drains from the entries that stand for deleted servers.
func SplitDrains(all []DrainedServer) (drains []DrainedServer, deleted []ipvs.DeletedServer) {
	for _, one := range all {
		if d := one.Drain; one.Deleted != nil {
			deleted = append(deleted, ipvs.DeletedServer{Service: d.Service, Destination: *one.Deleted, Since: d.Since, Delay: d.Deadline.After})
		} else {
			drains = append(drains, one)
		}
	}
	return drains, deleted
}

// DrainResult is the result of a committed drain or undrain.
type DrainResult struct {
	Changed  bool              `json:"changed"`           // false: the server was already drained, with no later deadline
	Services []ipvs.ServiceKey `json:"services"`          // in the table, with a destination that the drain covers
	Pending  string            `json:"pending,omitempty"` // why the active director may still send new connections; empty: it sends none
	Warnings []Warning         `json:"warnings,omitempty"`

	// Servers are the addresses that the request has drained or undrained. Port 0 stands for all ports.
	Servers []netip.AddrPort `json:"servers,omitempty"`

	// Deadline is when the server's connections end; zero: never. An earlier drain may have set it.
	Deadline time.Time `json:"deadline,omitzero"`
	// Ended means that the deadline has passed.
	Ended bool `json:"ended,omitempty"`
	// Deleted means that Services had the server only for their delete_delay, so that no new drain was stored.
	Deleted bool `json:"deleted,omitempty"`
}

// Connections counts the connections of a real server.
type Connections struct {
	Node      string `json:"node"`      // the active director, whose kernel has them; with groups, a director that still sends new ones, if any
	Open      uint64 `json:"open"`      // for UDP, flows that have not timed out
	Receiving int    `json:"receiving"` // destinations that still get new connections

	// PersistentClients would return to the server. They count only if the table has persistent_clients: stay.
	PersistentClients uint64 `json:"persistent_clients,omitempty"`
}
