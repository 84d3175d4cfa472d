package ipvs

import "net/netip"

// Op is the operation of a Change.
type Op string

// The operations. Adding an existing object is an error, and so is setting or deleting a
// missing one.
const (
	AddService        Op = "add-service"
	SetService        Op = "set-service" // keeps the destinations
	DeleteService     Op = "delete-service"
	AddDestination    Op = "add-destination"
	SetDestination    Op = "set-destination"
	DeleteDestination Op = "delete-destination"
	SetSync           Op = "set-sync"
	SetTimeouts       Op = "set-timeouts"
	SetVIPs           Op = "set-vips"
	SetChecks         Op = "set-checks" // replaces all definitions
	SetGroups         Op = "set-groups" // replaces all groups

	SetPersistentClients Op = "set-persistent-clients"
)

// Change is one edit of a table. The same type is used for edits by users, log entries, the
// reconciler's plan and requests to the kernel.
type Change struct {
	Op          Op             `json:"op"`
	Key         ServiceKey     `json:"key,omitzero"`          // every operation on services and destinations
	Service     *Service       `json:"service,omitempty"`     // AddService, SetService: without destinations, Service.Key == Key
	Destination *Destination   `json:"destination,omitempty"` // AddDestination, SetDestination
	Address     netip.AddrPort `json:"address,omitzero"`      // DeleteDestination
	Sync        *Sync          `json:"sync,omitempty"`        // SetSync
	Timeouts    *Timeouts      `json:"timeouts,omitempty"`    // SetTimeouts
	VIPs        *VIPs          `json:"vips,omitempty"`        // SetVIPs
	Checks      *Checks        `json:"checks,omitempty"`      // SetChecks
	Groups      *Groups        `json:"groups,omitempty"`      // SetGroups

	PersistentClients PersistentClients `json:"persistent_clients,omitempty"`
}

// Target returns the address of the destination that c changes, or false if c does not change
// a destination.
func (c Change) Target() (netip.AddrPort, bool) {
	switch c.Op {
	case AddDestination, SetDestination:
		if c.Destination != nil {
			return c.Destination.Addr, true
		}
	case DeleteDestination:
		return c.Address, true
	}
	return netip.AddrPort{}, false
}

// String names the operation and its object.
func (c Change) String() string {
	switch c.Op {
	case SetSync, SetTimeouts, SetVIPs, SetChecks, SetGroups, SetPersistentClients:
		return string(c.Op)
	}
	s := string(c.Op) + " " + c.Key.String()
	if addr, ok := c.Target(); ok {
		s += " " + addr.String()
	}
	return s
}
