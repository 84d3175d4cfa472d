package api

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// HealthQuery selects services.
type HealthQuery struct {
	Service *ipvs.ServiceKey // only this service, with all its servers; nil: the servers that are not up, of all services

	// Services are several services, instead of Service.
	Services []ipvs.ServiceKey `json:",omitempty"`
	// Servers limits those to the destinations of one machine.
	Servers machine.Servers `json:",omitempty"`
}

// Has reports whether a destination in one of the services of q is asked for.
func (q HealthQuery) Has(addr netip.AddrPort) bool { return len(q.Servers) == 0 || q.Servers.Has(addr) }

// InBatches answers a query for Services with one question for each batch of them. Release 0.8.0 understands only the
// size 1, and is asked in that way if it ignores a larger question.
func (q HealthQuery) InBatches(size int, ask func(HealthQuery) (HealthReport, error)) (HealthReport, error) {
	all := HealthReport{Selected: true, Servers: []ServerHealth{}, Warnings: []string{}}
	for batch := range slices.Chunk(q.Services, size) {
		part := HealthQuery{Services: batch, Servers: q.Servers}
		if size == 1 {
			part = HealthQuery{Service: &batch[0]}
		}
		one, err := ask(part)
		switch {
		case err != nil:
			return HealthReport{}, err
		case size > 1 && !one.Selected:
			return q.InBatches(1, ask)
		}

		all.Node = one.Node
		all.Count.Services += len(batch)
		for _, s := range one.Servers {
			if q.Has(s.Address) {
				all.Count.Add(s)
				all.Servers = append(all.Servers, s)
			}
		}
		all.Warnings = append(all.Warnings, slices.DeleteFunc(one.Warnings, func(w string) bool { return slices.Contains(all.Warnings, w) })...)
	}
	return all, nil
}

// MaxUnhealthy is the maximum number of servers in a HealthReport without a service in the query.
const MaxUnhealthy = 500

// HealthReport holds the results of the health checks. They come from the active director and determine who gets
// new connections.
type HealthReport struct {
	Node     string         `json:"node"`     // the active director
	Servers  []ServerHealth `json:"servers"`  // in the order of services and addresses
	Count    HealthCount    `json:"count"`    // of all services, or of the one in the query
	Warnings []string       `json:"warnings"` // why results are missing, or do not count
	// Selected confirms that the report is for several services, or for a machine. Release 0.8.0 ignores such a query.
	Selected bool `json:"selected,omitempty"`
}

// HealthCount counts the destinations of services.
type HealthCount struct {
	Services int `json:"services"` // with checks, backups or drained servers
	Up       int `json:"up"`
	Down     int `json:"down"`
	Other    int `json:"other"` // drained, new, or without checks
	// States counts in more detail, and includes the services without checks.
	States ServerCounts `json:"states,omitzero"`
}

// Add counts a server, unless it is deleted.
func (c *HealthCount) Add(one ServerHealth) {
	if one.Deleted {
		return
	}

	c.States.Add(one.State, one.Serving)
	switch one.State {
	case ServerUp, ServerStarting:
		c.Up++
	case ServerDown:
		c.Down++
	default:
		c.Other++
	}
}

// The states of a server.
const (
	ServerUp        = "up"
	ServerDown      = "down"     // a check is failing; the server may still get connections, see Serving
	ServerStarting  = "starting" // has returned, and gets less than its weight for a while; see slow_start
	ServerNew       = "new"      // no result yet
	ServerDrained   = "drained"  // by an operator
	ServerUnchecked = "unchecked"
)

// ServerHealth is the state of one destination of a service.
type ServerHealth struct {
	Service  ipvs.ServiceKey `json:"service"`
	Address  netip.AddrPort  `json:"address"`
	Name     string          `json:"name,omitempty"` // of the destination
	State    string          `json:"state"`
	Since    time.Time       `json:"since,omitzero"` // start of the state, by the active director's clock
	Check    string          `json:"check,omitempty"`
	Reason   string          `json:"reason,omitempty"`   // for the check's latest failure
	Flapping bool            `json:"flapping,omitempty"` // has failed often, and has to pass for longer
	Backup   bool            `json:"backup,omitempty"`
	Weight   int32           `json:"weight"`  // in the table
	Serving  int32           `json:"serving"` // weight in the kernel; 0: no new connections
	ServerPhase
}

// ServerPhase says what becomes of a destination's connections.
type ServerPhase struct {
	Phase ipvs.Phase `json:"phase,omitempty"`
	// Failing means that a check fails, which the state of a drained server does not show.
	Failing bool `json:"failing,omitempty"`
	// Deleted means that the table lacks the server, which is drained until its delete_delay ends.
	Deleted bool `json:"deleted,omitempty"`
	// Deadline is when the connections of a drained server end; zero: never.
	Deadline time.Time `json:"deadline,omitzero"`
}

// Cause explains why the server is not up, as text; empty if it is up, or if there is no reason.
func (h ServerHealth) Cause() string {
	if h.State == ServerUp || h.Reason == "" {
		return ""
	}
	text := h.Check + ": " + h.Reason
	if h.Flapping {
		text += "; it fails often, so it has to pass for longer"
	}
	return text
}

// Probe asks for one probe of a real server, from the node that receives the request.
type Probe struct {
	Check      string          `json:"check"`                // the name of a check in the table
	Definition *ipvs.Check     `json:"definition,omitempty"` // used instead of the one in the table
	Address    netip.AddrPort  `json:"address"`
	Service    ipvs.ServiceKey `json:"service,omitzero"` // for a check through a service
}

// ProbeResult is the result of a Probe.
type ProbeResult struct {
	Node    string      `json:"node"` // that sent the probe
	Passing bool        `json:"passing"`
	Share   int         `json:"share,omitempty"`   // percentage of its weight that the server gets, 1 to 100
	Weight  int32       `json:"weight,omitempty"`  // that a command has reported instead of the table's
	Reason  string      `json:"reason,omitempty"`  // for a failure
	Missing bool        `json:"missing,omitempty"` // Reason is a cause on the node, and says nothing about the server
	TookMS  float64     `json:"took_ms"`
	Steps   []ProbeStep `json:"steps"`
}

// ProbeStep is a successful step of a probe.
type ProbeStep struct {
	AfterMS float64 `json:"after_ms"` // since the start of the probe
	Text    string  `json:"text"`
}
