package api

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The default and maximum number of services in a ServicesReport.
const (
	DefaultServices = 200
	MaxServices     = 2000
)

// ServicesOrder is the order of the services in a ServicesReport.
type ServicesOrder string

// The sort orders. Ties are listed in table order.
const (
	OrderTable       ServicesOrder = "table"       // by protocol, address and port
	OrderTrouble     ServicesOrder = "trouble"     // the services with faults first, and of these the ones with the smallest fraction of their servers up
	OrderConnections ServicesOrder = "connections" // most new connections per second first
	OrderBytes       ServicesOrder = "bytes"       // most bytes per second first, in both directions
)

// ServicesOrders returns all orders.
func ServicesOrders() []ServicesOrder {
	return []ServicesOrder{OrderTable, OrderTrouble, OrderConnections, OrderBytes}
}

// ServicesQuery selects virtual services. The zero value selects the first DefaultServices of the table.
type ServicesQuery struct {
	Service string        `json:"service,omitempty"` // the key or the name of one service, whose report includes its destinations; the other fields have no effect
	Match   string        `json:"match,omitempty"`   // only services with this text in their key or name, ignoring case
	Trouble bool          `json:"trouble,omitempty"` // only services with a fault
	Sort    ServicesOrder `json:"sort,omitempty"`    // empty: OrderTable
	Limit   int           `json:"limit,omitempty"`   // 1 to MaxServices; 0: DefaultServices

	// MatchServers also looks for Match in the addresses and names of the real servers.
	MatchServers bool `json:"match_servers,omitempty"`
}

// Matches reports whether s has the text of q.Match.
func (q ServicesQuery) Matches(s *ipvs.Service) bool {
	if q.Match == "" {
		return true
	}

	match := strings.ToLower(q.Match)
	has := func(address fmt.Stringer, name string) bool {
		return strings.Contains(address.String(), match) || strings.Contains(strings.ToLower(name), match)
	}
	isServer := func(d ipvs.Destination) bool { return has(d.Addr, d.Name) }
	return has(s.Key, s.Name) || q.MatchServers && slices.ContainsFunc(s.Destinations, isServer)
}

// ServicesReport lists virtual services with their health and traffic, as the active director sees them. The
// traffic of a group's services is that of all directors.
type ServicesReport struct {
	Node     string         `json:"node"`          // the active director
	Revision uint64         `json:"revision"`      // of the table
	Time     time.Time      `json:"time,omitzero"` // when the active director read the traffic counters; zero: not yet
	Total    int            `json:"total"`         // services that match the query, with or without a fault, including those beyond its limit
	Trouble  int            `json:"trouble"`       // those of Total with a fault
	Services []ServiceState `json:"services"`
	Alone    string         `json:"alone,omitempty"` // the half of a pair that serves alone; see OnAlone
	// Unknown names the directors whose share of the groups' traffic is missing, because they did not answer.
	Unknown []string `json:"unknown,omitempty"`
}

// ServiceState is the state of a virtual service. Rates are averages over the last few seconds.
type ServiceState struct {
	Service   ipvs.ServiceKey `json:"service"`
	Name      string          `json:"name"` // may be empty
	Scheduler string          `json:"scheduler"`
	Servers   int             `json:"servers"`         // destinations in the table
	Up        int             `json:"up"`              // those that get new connections and are not failing their checks
	Open      uint64          `json:"open"`            // connections; for UDP, flows that have not timed out
	States    ServerCounts    `json:"states,omitzero"` // of Servers

	ConnectionsPerSecond   uint64 `json:"connections_per_second"`
	IncomingBytesPerSecond uint64 `json:"incoming_bytes_per_second"` // from clients
	OutgoingBytesPerSecond uint64 `json:"outgoing_bytes_per_second"` // to clients; 0 with droute and tunnel, because replies bypass the director

	Fault        string             `json:"fault,omitempty"`        // why clients may fail, or what is wrong with servers; empty: nothing
	Destinations []DestinationState `json:"destinations,omitempty"` // only if the query names the service
}

// DestinationState is the state of a destination of a virtual service.
type DestinationState struct {
	Address  netip.AddrPort `json:"address"`
	Name     string         `json:"name"`            // may be empty
	State    string         `json:"state"`           // ServerUp and so on
	Reason   string         `json:"reason"`          // for a state other than ServerUp; may be empty
	Since    time.Time      `json:"since,omitzero"`  // start of the state, by the active director's clock; zero: not known
	Backup   bool           `json:"backup,omitzero"` // gets connections only if too few others are healthy
	Weight   int32          `json:"weight"`          // in the table
	Serving  int32          `json:"serving"`         // weight in the kernel; 0: no new connections
	Active   uint32         `json:"active"`          // established connections
	Inactive uint32         `json:"inactive"`        // connections in other states, such as closing ones; for UDP, all

	// PersistentClients is as in Connections.
	PersistentClients uint32 `json:"persistent_clients,omitempty"`

	ConnectionsPerSecond   uint64 `json:"connections_per_second"`
	IncomingBytesPerSecond uint64 `json:"incoming_bytes_per_second"`
	OutgoingBytesPerSecond uint64 `json:"outgoing_bytes_per_second"`
	ServerPhase

	// Totals is zero if the kernel lacks the destination, or if a director that may carry its traffic reports none.
	Totals ServerTotals `json:"totals,omitzero"`
	// LastCheck is zero without checks, and if the newest probe had no result.
	LastCheck LastCheck `json:"last_check,omitzero"`
}

// ServerTotals are the counters of a destination since it was added to the kernel of the director that serves it now.
// For an anycast group, they are the sums of all directors.
type ServerTotals struct {
	// Known tells a destination without traffic from one without counters.
	Known         bool   `json:"known"`
	Connections   uint64 `json:"connections"`
	IncomingBytes uint64 `json:"incoming_bytes"`
	OutgoingBytes uint64 `json:"outgoing_bytes"`
}

// LastCheck is the newest probe of the check that decides a destination's state. It may contradict that state, which
// changes only after several probes.
type LastCheck struct {
	Check  string `json:"check"`
	Passed bool   `json:"passed"`
	// Reason says why it failed.
	Reason string `json:"reason,omitempty"`
	// AgeMS is the time since it ended.
	AgeMS  int64   `json:"age_ms"`
	TookMS float64 `json:"took_ms"`
	// AtMost means that TookMS is an upper bound, because the answers to plain TCP checks are collected in batches.
	AtMost bool `json:"at_most,omitempty"`
}
